//! Words the choice among clients and Kafka: which of them meet the objective, and which to take.

use super::Body;
use super::money::CostFinding;
use super::table::candidate_cost;
use super::wording::verb;
use crate::base::amounts::listed;
use crate::cost::Cheaper;
use crate::judge::assessment::Decision;
use crate::judge::choice::{Choice, Pick, Reason};
use crate::judge::contest::Contest;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::report::answer::marks::marked_latency;
use crate::spec::variant::distinct;

impl Body {
    /// Makes the candidate to take the second sentence of the headline.
    pub(super) fn add_pick(&mut self, choice: &Choice, sweeps: &[Sweep]) {
        let Some(pick) = choice.pick else {
            return;
        };
        let sweep = &sweeps[pick.sweep];
        let Some(run) = sweep.run_at(choice.rate) else {
            return;
        };

        let mut clause = String::new();
        if sweep.rates.len() > 1 {
            clause += &format!("at {}/s, ", choice.rate.grouped());
        }
        if run.assessment.decision() != Decision::Met {
            clause += "if that holds, ";
        }
        clause += &format!("take {}{}", sweep.name, reason(pick, choice, sweeps));
        let mut figures = Vec::new();
        figures.extend(marked_latency(run, 99.0).map(|p99| format!("its p99 is {p99}")));
        figures.extend(candidate_cost(run).map(|cost| format!("a month costs {cost}")));
        if !figures.is_empty() {
            clause += &format!(": {}", figures.join(", and "));
        }
        self.facts.insert(0, clause);
    }
}

/// The words that follow the name of the candidate to take.
fn reason(pick: Pick, choice: &Choice, sweeps: &[Sweep]) -> String {
    let words = match pick.reason {
        Reason::Alone => ", since no other candidate passes",
        Reason::Cost(cheaper) => {
            let ours = &sweeps[choice.candidates[0]];
            let run = ours.run_at(choice.rate);
            let finding = run.and_then(|run| CostFinding::of_run(run, ours));
            return finding.map_or(String::new(), |finding| cost_reason(cheaper, &finding));
        }
        Reason::Faster => ", since it is faster and the costs don't decide",
        Reason::NoBroker => ", since Kafka is neither clearly faster nor clearly cheaper",
        Reason::WholeWorkload => ", since deltalake can't run the whole workload",
        Reason::SteadyCost => ", since deltalake isn't clearly faster and has no steady cost",
    };
    words.to_owned()
}

fn cost_reason(cheaper: Cheaper, finding: &CostFinding) -> String {
    let rival = finding.rival();
    match cheaper {
        Cheaper::Store => format!(
            ", since it costs less than {rival}{}",
            finding.zone_reservation()
        ),
        Cheaper::Kafka if finding.costs.kafka.given_usd.is_some() => {
            ", since it costs less".to_owned()
        }
        // An estimate leaves out the machines, so it wins only where they exist anyway.
        Cheaper::Kafka => " if you run it anyway, since it then costs less".to_owned(),
        Cheaper::DependsOnShare => format!(
            " if the topic would take over {} of the store's machines, since it then costs less",
            finding.break_even_share()
        ),
        Cheaper::DependsOnCluster | Cheaper::TooClose => {
            format!(" if you run {rival} anyway, since it then costs less")
        }
    }
}

/// Says which clients meet the objective: `on MinIO, s3mq meets p99 < 1 s at 500 messages/s, and
/// deltalake misses it`. Returns `None` unless both clients have run the rate.
pub(super) fn clients_clause(
    choice: &Choice,
    sweeps: &[Sweep],
    contests: &[Contest],
) -> Option<String> {
    let mut runs = candidate_runs(choice, sweeps);
    runs.retain(|run| run.measured.has_store());
    runs.sort_by_key(|run| !run.assessment.passes());
    let [first, second] = runs[..] else {
        return None;
    };

    let rate = choice.rate.grouped();
    let objective = match first.objective_name() {
        Some(name)
            if !runs
                .iter()
                .any(|run| run.assessment.fails_despite_objective()) =>
        {
            name
        }
        _ => "the objective".to_owned(),
    };
    let goal = format!("{objective} at {rate} messages/s");
    let store = first.name();
    let names: Vec<_> = runs
        .iter()
        .map(|run| run.measured.client.to_string())
        .collect();
    let mut clause = if distinct(runs.iter().map(|run| outcome(run))).len() == 1 {
        format!(
            "on {store}, {} {} {goal}",
            listed(&names),
            plural_outcome(first)
        )
    } else {
        format!(
            "on {store}, {} {} {goal}, and {} {} it",
            names[0],
            outcome(first),
            names[1],
            outcome(second)
        )
    };

    let mut failed = contests.iter().filter(|contest| contest.winner.is_none());
    if let Some(contest) = failed.find(|contest| contest.rate != choice.rate) {
        clause += &format!("; neither passes at {}", contest.rate.grouped());
    }
    Some(clause)
}

/// Says whether Kafka meets the objective; `None` if it hasn't run the rate.
pub(super) fn kafka_clause(choice: &Choice, sweeps: &[Sweep]) -> Option<String> {
    let runs = candidate_runs(choice, sweeps);
    let kafka = runs.iter().find(|run| !run.measured.has_store())?;
    let mut clause = format!("Kafka {} the objective", outcome(kafka));
    if sweeps.iter().any(|sweep| sweep.rates.len() > 1) {
        clause += &format!(" at {}", choice.rate.grouped());
    }
    Some(clause)
}

fn candidate_runs<'a>(choice: &Choice, sweeps: &'a [Sweep]) -> Vec<&'a Run> {
    let candidates = choice.candidates.iter();
    candidates
        .filter_map(|&index| sweeps[index].run_at(choice.rate))
        .collect()
}

fn infinitive(run: &Run) -> &'static str {
    if run.assessment.passes() {
        "meet"
    } else {
        "miss"
    }
}

/// What a run does to its objective: `meets`, `misses`, `may meet` or `may miss`.
fn outcome(run: &Run) -> String {
    verb(infinitive(run), run.assessment.decision())
}

/// Like [`outcome`], for several runs that did as this one.
fn plural_outcome(run: &Run) -> String {
    match run.assessment.decision() {
        Decision::Undecided => outcome(run),
        Decision::Met | Decision::Missed => infinitive(run).to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use crate::fixtures::{answer_of, costing, sweep_of, with_p99};
    use crate::judge::result_set::Kind;
    use crate::judge::sweep::Sweep;
    use crate::report::answer::Answer;
    use crate::spec::client::Client;
    use crate::spec::store::StoreKind;
    use crate::spec::tests::info_of;
    use crate::spec::variant::VariedOption;
    use crate::spec::{Target, TransportKind};

    /// A bench of the candidates against `p99<1s`. The times are their p99s.
    #[derive(Clone, Copy)]
    struct Bench {
        ours_ms: u64,
        library_ms: u64,
        /// `None` if Kafka doesn't run.
        kafka_ms: Option<u64>,
        store: StoreKind,
        store_usd: f64,
        machines_hour: f64,
        flags: &'static str,
    }

    /// All pass on S3. The store costs $100, and Kafka $400.
    const USUAL: Bench = Bench {
        ours_ms: 500,
        library_ms: 700,
        kafka_ms: Some(10),
        store: StoreKind::Aws,
        store_usd: 100.0,
        machines_hour: 0.0,
        flags: "",
    };

    impl Bench {
        /// The sweep of a client, or else of Kafka.
        fn sweep(self, client: Option<Client>, p99_ms: u64) -> Sweep {
            let flags = format!("--client {} {}", client.unwrap_or_default(), self.flags);
            let mut info = info_of(flags.trim());
            info.goals.objective = vec!["sustained".to_owned(), "p99<1s".to_owned()];
            info.environment.store_traits.kind = self.store;
            info.price_basis.priced_store = Some(StoreKind::Aws);
            info.price_basis.region = Some("us-east-1".to_owned());
            info.pricing.prices.machines_hour = self.machines_hour;
            info.pricing.broker_usd_per_month = Some(400.0);

            let mut step = costing(self.store_usd);
            let latencies = with_p99(p99_ms * 9 / 10, p99_ms, Some(p99_ms * 11 / 10));
            step.consumer = latencies.consumer;
            step.confidence_intervals = latencies.confidence_intervals;
            step.client = client.unwrap_or_default();
            let Some(client) = client else {
                info.spec.target = Target::Kafka(Default::default());
                info.origin.variant.options = vec![VariedOption::transport(TransportKind::Kafka)];
                step.transport = TransportKind::Kafka;
                return sweep_of("Kafka", [&step], &info);
            };
            info.origin.variant.options = vec![VariedOption::client(client)];
            sweep_of(&client.to_string(), [&step], &info)
        }

        fn answer(self) -> Answer {
            let mut sweeps = vec![
                self.sweep(Some(Client::S3mq), self.ours_ms),
                self.sweep(Some(Client::Deltalake), self.library_ms),
            ];
            sweeps.extend(self.kafka_ms.map(|ms| self.sweep(None, ms)));
            answer_of(Kind::Variants, sweeps)
        }
    }

    fn assert_takes(bench: Bench, mark: char, words: &str) {
        let answer = bench.answer();
        assert!(answer.headline().contains(words), "{answer}");
        assert_eq!(answer.mark(), mark, "{answer}");
    }

    #[test]
    fn the_cheaper_of_the_store_and_kafka_is_taken() {
        let ours = "Take s3mq, since it costs less than Kafka: its p99 is 500 ms, and a month \
                    costs $100";
        assert_takes(USUAL, '✓', ours);

        let dearer = Bench {
            store_usd: 900.0,
            ..USUAL
        };
        let kafka = "Take Kafka, since it costs less: its p99 is 10 ms, and a month costs $400.";
        assert_takes(dearer, '✓', kafka);
    }

    #[test]
    fn the_price_of_another_store_decides_nothing() {
        let on_minio = Bench {
            store: StoreKind::Other,
            ..USUAL
        };

        assert_takes(on_minio, '✓', "Take Kafka, since it is faster");
        let answer = on_minio.answer();
        let row = answer.table.rows[0].concat();
        assert!(row.contains("$100 if on S3 Standard"), "{row}");
        assert!(answer.to_string().contains("--store-model s3-standard"));

        let slow_kafka = Bench {
            kafka_ms: Some(480),
            ..on_minio
        };
        assert_takes(slow_kafka, '✓', "Take s3mq, since Kafka is neither");
    }

    #[test]
    fn beside_own_machines_kafkas_row_says_that_it_has_only_a_share() {
        let own_machines = Bench {
            machines_hour: 1.0,
            ..USUAL
        };

        let row = own_machines.answer().table.rows[2].concat();
        assert!(row.contains("$400 for the topic's share"), "{row}");
    }

    #[test]
    fn either_client_is_enough_for_the_mark() {
        let only_library = Bench {
            ours_ms: 2_000,
            kafka_ms: None,
            ..USUAL
        };
        assert_takes(only_library, '✓', "s3mq misses it. Take deltalake");

        let only_kafka = Bench {
            ours_ms: 2_000,
            library_ms: 2_000,
            ..USUAL
        };
        assert_takes(only_kafka, '✗', "Take Kafka, since no other");

        let none = Bench {
            kafka_ms: Some(2_000),
            ..only_kafka
        };
        assert!(!none.answer().headline().contains("Take"));
    }

    #[test]
    fn a_faster_library_is_taken_only_if_it_has_run_the_whole_workload() {
        let faster = Bench {
            library_ms: 200,
            kafka_ms: None,
            ..USUAL
        };
        assert_takes(faster, '✓', "Take deltalake, since it is faster");

        let with_retention = Bench {
            flags: "--retention 7d",
            ..faster
        };
        assert_takes(with_retention, '✓', "Take s3mq, since deltalake can't run");

        let as_fast = Bench {
            library_ms: 480,
            ..faster
        };
        assert_takes(as_fast, '✓', "Take s3mq, since deltalake isn't clearly");
    }
}
