//! The answer of a plan.

use std::time::Duration;

use super::caveat::Caveat;
use super::findings::Findings;
use super::table::{Row, estimate_cell};
use super::{Answer, Table};
use crate::analysis::figure::{dollars, dollars_between, latency};
use crate::analysis::plan::{Plan, RatePlan};
use crate::analysis::workload::Workload;
use crate::analysis::{Assertion, Decision, Stored};
use crate::model::units::Rate;
use crate::model::variant::{COMMIT_INTERVAL, varied_names};

const ONLY_CALCULATED: &str = "this is a calculation; `s3mq bench` measures it";

/// Whether a plan can meet a limit. The variants are ordered from the worst news to the best.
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

impl Reach {
    fn depends_on_rate(self) -> bool {
        matches!(self, Self::TooExpensive | Self::DependsOnPolls)
    }

    fn decision(self) -> Decision {
        match self {
            Self::TooExpensive | Self::TooSlow => Decision::Missed,
            Self::DependsOnPolls | Self::Unknown => Decision::Undecided,
            Self::Within => Decision::Met,
        }
    }
}

/// What a plan predicts for one limit of the objective.
struct Forecast<'a> {
    limit: &'a Assertion,
    /// The worst prediction for this limit among the planned rates.
    reach: Reach,
    /// The first rate to which that worst prediction applies.
    rate: Rate,
}

impl Answer {
    /// The answer for the plans of a bench's variants. It names the most expensive variant and the
    /// cheapest.
    pub(crate) fn from_plans(plans: &[Plan], objective: &[Assertion]) -> Option<Self> {
        let mut by_expense: Vec<_> = plans.iter().collect();
        by_expense.sort_by(|a, b| b.expense().total_cmp(&a.expense()));
        let [most, .., least] = by_expense[..] else {
            return plans.first()?.answer(objective);
        };
        let highest = least.rates.last()?;
        let rate = highest.rate.grouped();
        let mut most_name = most.variant.to_string();
        if most.variant.has_only(COMMIT_INTERVAL) {
            most_name.insert_str(0, "a commit interval of ");
        }
        let verdict = if least.shows_dollars {
            format!(
                "on {}, {rate} messages/s would cost {} a month with {most_name}, and {} with {}",
                least.prices,
                monthly_cost(most.rates.last()?),
                monthly_cost(highest),
                least.variant
            )
        } else {
            format!(
                "{rate} messages/s would take {} requests a second with {most_name}, and {} with {}",
                requests_per_second(most.rates.last()?),
                requests_per_second(highest),
                least.variant
            )
        };

        // The answer gives figures without judging them, because each variant has its own forecast.
        let decision = None;
        Some(Self {
            table: table_of(plans),
            findings: findings_of_variants(plans, objective)?,
            ..Self::new(decision, &verdict, highest.rate)
        })
    }
}

/// A row for each rate and each variant, lowest rate first.
fn table_of(plans: &[Plan]) -> Table {
    let names = varied_names(plans.iter().map(|plan| &plan.variant));
    let mut rows = Vec::new();
    for plan in plans {
        for rate in &plan.rates {
            rows.push((rate.rate, plan.answer_row(&names, rate)));
        }
    }
    rows.sort_by_key(|(rate, _)| *rate);
    Table::new(rows.into_iter().map(|(_, row)| row).collect())
}

/// The assumptions of the plans, and what each variant means for the objective, worst news first.
fn findings_of_variants(plans: &[Plan], objective: &[Assertion]) -> Option<Findings> {
    let mut all_assumptions = Vec::new();
    for plan in plans {
        all_assumptions.push(plan.cost_assumptions(plan.rates.last()?));
    }
    let mut assumptions = all_assumptions.pop()?;
    if all_assumptions.iter().any(|other| *other != assumptions) {
        assumptions = format!("with {}, {assumptions}", plans.last()?.variant);
    }
    let mut findings = Findings {
        assumptions: Some(assumptions),
        ..Findings::default()
    };
    let workloads: Vec<_> = plans.iter().map(|plan| &plan.workload).collect();
    findings.conditions.add(Workload::in_words(&workloads));
    findings.conditions.add(ONLY_CALCULATED);

    let mut forecasts = Vec::new();
    for plan in plans {
        for forecast in plan.forecasts(objective) {
            forecasts.push((plan, forecast));
        }
    }
    forecasts.sort_by_key(|(_, forecast)| forecast.reach);
    for (plan, forecast) in forecasts {
        let name = plan.variant.to_string();
        findings
            .reasons
            .add_about(Some(name.as_str()), plan.forecast_in_words(&forecast));
    }
    for plan in plans {
        let name = plan.variant.to_string();
        if let Some(caveat) = plan.crowded_table() {
            findings.caveats.add_about(Some(name.as_str()), caveat);
        }
        findings.sides.push(name);
    }

    // The short answer has room for one break-even, which is that of the cheapest variant.
    let mut by_expense: Vec<_> = plans.iter().collect();
    by_expense.sort_by(|a, b| a.expense().total_cmp(&b.expense()));
    for plan in by_expense {
        if let Some(break_even) = plan.break_even {
            let name = plan.variant.to_string();
            findings
                .break_even
                .add_about(Some(name.as_str()), break_even.to_string());
        }
    }
    Some(findings)
}

impl Plan {
    /// Says what the highest rate would cost, and what is known about the objective before anything
    /// is measured. Returns `None` if the plan has no rates.
    pub(crate) fn answer(&self, objective: &[Assertion]) -> Option<Answer> {
        let highest = self.rates.last()?;
        let forecasts = self.forecasts(objective);

        let worst = forecasts.first();
        let decision = worst.map(|forecast| forecast.reach.decision());
        let verdict = self.verdict(highest, worst);
        Some(Answer {
            table: table_of(std::slice::from_ref(self)),
            findings: self.findings(highest, &forecasts),
            ..Answer::new(decision, &verdict, highest.rate)
        })
    }

    /// The forecast for each limit of the objective, worst first.
    fn forecasts<'a>(&self, objective: &'a [Assertion]) -> Vec<Forecast<'a>> {
        let mut forecasts: Vec<_> = objective
            .iter()
            .filter(|&limit| *limit != Assertion::SUSTAINED)
            .filter_map(|limit| self.forecast(limit))
            .collect();
        forecasts.sort_by_key(|forecast| forecast.reach);
        forecasts
    }

    /// The forecast for a limit; `None` if the limit applies to none of the rates.
    fn forecast<'a>(&self, limit: &'a Assertion) -> Option<Forecast<'a>> {
        self.rates
            .iter()
            .filter(|plan| limit.applies_to(plan.rate))
            .map(|plan| Forecast {
                limit,
                reach: self.reach(limit, plan),
                rate: plan.rate,
            })
            .min_by_key(|forecast| forecast.reach)
    }

    fn reach(&self, limit: &Assertion, plan: &RatePlan) -> Reach {
        let [least, most] = plan.bill;
        match limit.max_usd() {
            Some(max_usd) if least.usd_per_month > max_usd => Reach::TooExpensive,
            Some(max_usd) if most.usd_per_month > max_usd => Reach::DependsOnPolls,
            Some(_) => Reach::Within,
            None => {
                let commit_interval = Duration::from_secs_f64(self.commit_seconds);
                if limit.is_below_commit_wait(commit_interval) {
                    Reach::TooSlow
                } else {
                    Reach::Unknown
                }
            }
        }
    }

    /// The clause for the headline. If the plan can tell whether the objective is met, the clause
    /// states that first.
    fn verdict(&self, highest: &RatePlan, worst: Option<&Forecast>) -> String {
        let needs = if self.shows_dollars {
            format!("cost {} a month on {}", monthly_cost(highest), self.prices)
        } else {
            format!("take {} requests a second", requests_per_second(highest))
        };
        let mut prediction = format!("{} messages/s would {needs}", highest.rate.grouped());
        if highest.crowded_table.is_none() {
            let wait = latency(0.99 * self.commit_seconds);
            prediction += &format!("; p99 is {wait} plus the store's latency");
        }
        let Some(worst) = worst else {
            return prediction;
        };
        match worst.reach.decision() {
            Decision::Met => format!("the objective is within reach: {prediction}"),
            Decision::Missed => format!("these options miss {:#}: {prediction}", worst.limit),
            Decision::Undecided => prediction,
        }
    }

    /// The most that the highest rate needs, in the terms of the answer: dollars or requests.
    fn expense(&self) -> f64 {
        let Some(highest) = self.rates.last() else {
            return 0.0;
        };
        let [_, bill] = highest.bill;
        let [_, load] = highest.per_second;
        if self.shows_dollars {
            bill.usd_per_month
        } else {
            load.requests()
        }
    }

    fn answer_row(&self, varied_names: &[&str], plan: &RatePlan) -> Row {
        let stored = plan.stored + plan.checkpoints;
        let kafka_cost = match self.broker_usd {
            Some(usd) => dollars(usd),
            None => estimate_cell(plan.kafka.usd_per_month()),
        };

        let mut row = Row::default();
        row.push_variant(varied_names, &self.variant);
        row.push("rate/s", plan.rate.grouped());
        row.push("requests/s", requests_per_second(plan));
        row.push("objects", stored.count());
        row.push("stored", stored.size());
        if self.shows_dollars {
            row.push("a month", monthly_cost(plan));
            row.push("on Kafka", kafka_cost);
        }
        row
    }

    fn findings(&self, highest: &RatePlan, forecasts: &[Forecast]) -> Findings {
        let mut findings = Findings {
            assumptions: Some(self.cost_assumptions(highest)),
            ..Findings::default()
        };
        if self.shows_dollars {
            findings.saving = highest.saving;
        }
        if let Some(break_even) = self.break_even {
            findings.break_even.add(break_even.to_string());
        }
        findings
            .conditions
            .add(Workload::in_words(&[&self.workload]));
        findings.conditions.add(ONLY_CALCULATED);

        if let Some(caveat) = self.crowded_table() {
            findings.caveats.add(caveat);
        }
        for forecast in forecasts {
            findings.reasons.add(self.forecast_in_words(forecast));
        }
        findings
    }

    fn forecast_in_words(&self, forecast: &Forecast) -> String {
        let Forecast { limit, reach, rate } = forecast;
        if reach.depends_on_rate() && self.rates.len() > 1 {
            return format!("{limit:#} {reach} from {}/s on", rate.grouped());
        }
        format!("{limit:#} {reach}")
    }

    fn crowded_table(&self) -> Option<Caveat> {
        self.rates.last()?.crowded_table.map(Caveat::CrowdedTable)
    }

    /// The assumptions behind the costs or the stored amounts in the table, as a clause.
    fn cost_assumptions(&self, plan: &RatePlan) -> String {
        if !self.shows_dollars {
            let period = Stored::retention_phrase(self.retention_seconds);
            return format!("the stored amounts are those {period}");
        }
        let topic = &self.kafka;
        if self.broker_usd.is_some() {
            let storage =
                topic.storage_assumptions(plan.messages, plan.file_bytes, self.retention_seconds);
            format!("messages are {storage}")
        } else {
            let assumptions = topic.main_assumptions(plan.messages, plan.file_bytes);
            format!("Kafka's estimate: {assumptions}")
        }
    }
}

/// The range of a rate's bill: `$79 to $100`.
fn monthly_cost(plan: &RatePlan) -> String {
    let [least, most] = &plan.bill;
    dollars_between(least.usd_per_month, most.usd_per_month)
}

/// The range of a rate's requests a second: `4-11`.
fn requests_per_second(plan: &RatePlan) -> String {
    let [least, most] = plan.per_second;
    format!("{:.0}-{:.0}", least.requests(), most.requests().ceil())
}
