//! The answer of a plan.

use std::time::Duration;

use super::table::ESTIMATE;
use super::{Answer, Table};
use crate::analysis::figure::{dollars, dollars_between, latency};
use crate::analysis::plan::{Plan, RatePlan};
use crate::analysis::workload::Workload;
use crate::analysis::{Assertion, Decision};

/// What a plan can tell of a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
enum Reach {
    #[strum(to_string = "is out of reach")]
    TooExpensive,
    #[strum(to_string = "needs a shorter commit interval; choose it with `s3mq tune`")]
    TooSlow,
    #[strum(to_string = "depends on how often consumers poll")]
    DependsOnPolls,
    #[strum(to_string = "takes a bench to judge")]
    Unknown,
    #[strum(to_string = "is within reach")]
    Within,
}

impl Plan {
    /// What the highest rate would cost, and what can be said of an objective before anything is
    /// measured.
    pub(crate) fn answer(&self, objective: &[Assertion]) -> Option<Answer> {
        let (highest, commit_seconds) = (self.rates.last()?, self.commit_seconds);
        let mut reaches = Vec::new();
        for one in objective.iter().filter(|&one| *one != Assertion::SUSTAINED) {
            let plans = self
                .rates
                .iter()
                .filter(|plan| one.applies_to(Some(plan.rate)));
            reaches.extend(
                plans
                    .map(|plan| (self.reach(one, plan), one, plan.rate))
                    .min_by_key(|found| found.0),
            );
        }
        reaches.sort_by_key(|found| found.0);
        let decision = reaches.first().map(|found| match found.0 {
            Reach::TooExpensive | Reach::TooSlow => Decision::Missed,
            Reach::DependsOnPolls | Reach::Unknown => Decision::Undecided,
            Reach::Within => Decision::Met,
        });
        let usd = |plan: &RatePlan| dollars_between(plan.bill.map(|bill| bill.usd_per_month));
        let objective = match decision.zip(reaches.first()) {
            Some((Decision::Met, _)) => "the objective is within reach: ".to_owned(),
            Some((Decision::Missed, (_, limit, _))) => format!("these options miss {limit:#}: "),
            _ => String::new(),
        };
        let verdict = format!(
            "{objective}{} messages/s would cost {} a month on {}; p99 is {} plus the store's latency",
            highest.rate.grouped(),
            usd(highest),
            self.prices,
            latency(0.99 * commit_seconds)
        );
        let requests = |plan: &RatePlan| {
            let [least, most] = plan.per_second.map(|load| load.requests());
            format!("{least:.0}-{:.0}", most.ceil())
        };
        let row = |plan: &RatePlan| {
            let estimate = || format!("{} {ESTIMATE}", dollars(plan.kafka.usd_per_month()));
            let cells = [
                ("rate/s", plan.rate.grouped()),
                ("requests/s", requests(plan)),
                ("objects", (plan.stored + plan.checkpoints).count()),
                ("stored", (plan.stored + plan.checkpoints).size()),
                ("a month", usd(plan)),
                ("on Kafka", self.broker_usd.map_or_else(estimate, dollars)),
            ];
            cells.map(|(name, cell)| (name.to_owned(), cell)).to_vec()
        };
        let mut answer = Answer::new(decision, &verdict, highest.rate);
        answer.table = Table::new(self.rates.iter().map(row).collect());
        let found = &mut answer.findings;
        found.conditions.add(Workload::in_words(&[&self.workload]));
        found
            .conditions
            .add("this is a calculation; `s3mq bench` measures it");
        let (topic, messages, bytes) = (&self.kafka, highest.messages, highest.file_bytes);
        found.assumptions = Some(match self.broker_usd {
            Some(_) => {
                format!(
                    "messages are {}",
                    topic.storage_assumptions(messages, bytes, self.retention_seconds)
                )
            }
            None => format!(
                "Kafka's estimate: {}",
                topic.main_assumptions(messages, bytes)
            ),
        });
        found.saving = highest.saving;
        for (reach, limit, rate) in reaches {
            let is_of_rate = self.rates.len() > 1
                && matches!(reach, Reach::TooExpensive | Reach::DependsOnPolls);
            let subject = is_of_rate.then(|| format!("From {}/s on", rate.grouped()));
            found
                .reasons
                .about(&subject, [format!("{limit:#} {reach}")]);
        }
        Some(answer)
    }

    fn reach(&self, limit: &Assertion, plan: &RatePlan) -> Reach {
        match (limit.max_usd(), plan.bill.map(|bill| bill.usd_per_month)) {
            (Some(limit), [low, _]) if low > limit => Reach::TooExpensive,
            (Some(limit), [_, high]) if high > limit => Reach::DependsOnPolls,
            (Some(_), _) => Reach::Within,
            _ if limit.is_below_commit_wait(Duration::from_secs_f64(self.commit_seconds)) => {
                Reach::TooSlow
            }
            _ => Reach::Unknown,
        }
    }
}
