//! What holds for the choice in drawn benches.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::bench::{Bench, Candidate, KAFKA};
use crate::base::exit::Exit;
use crate::judge::{Decision, ResultSet};
use crate::report::answer::Content;
use crate::report::page;
use crate::spec::client::Client;
use crate::spec::store::StoreKind;

const SEEDS: u64 = 150;
/// Drawing a chart takes much longer than choosing.
const SEEDS_WITH_CHARTS: u64 = 12;

fn draw(seed: u64) -> Bench {
    let random = &mut SmallRng::seed_from_u64(seed);
    let mut candidates = Vec::new();
    for client in [Client::S3mq, Client::Deltalake] {
        for interval_ms in [100, 300] {
            candidates.push(Candidate {
                client: Some(client),
                interval_ms,
                p99_ms: random.random_range(300..1_400),
                usd: 20.0 * 1.5_f64.powf(random.random_range(0.0..10.0)),
                load: None,
            });
        }
    }
    if random.random_bool(0.7) {
        let p99_ms = *[10, 10, 600, 1_050, 3_000].choose(random).unwrap();
        candidates.push(Candidate { p99_ms, ..KAFKA });
    }
    let flags = ["", "", "--retention 7d", "--subscription a"];
    Bench {
        flags: (*flags.choose(random).unwrap()).to_owned(),
        store: *[StoreKind::Aws, StoreKind::Other].choose(random).unwrap(),
        broker_usd: random
            .random_bool(0.4)
            .then(|| random.random_range(20.0..600.0)),
        candidates,
    }
}

impl Bench {
    /// The indices of the candidate to take, and of the one for the other case.
    fn picks(&self) -> Vec<usize> {
        let results = ResultSet::of(&self.experiment());
        let mut picks = Vec::new();
        for index in results.conclusion.picks() {
            let variant = &results.sweeps[index].variant;
            let mut candidates = self.candidates.iter();
            picks.extend(candidates.position(|&own| self.info(own).origin.variant == *variant));
        }
        picks
    }

    fn is_eligible(&self, candidate: Candidate) -> bool {
        let carries_topic = candidate.client != Some(Client::Deltalake) || self.flags.is_empty();
        carries_topic && candidate.p99_ms < 1_000
    }

    /// `None` for an estimate, which depends on the cluster.
    fn usd(&self, candidate: Candidate) -> Option<f64> {
        match candidate.client {
            Some(_) => Some(candidate.usd),
            None => self.broker_usd,
        }
    }
}

#[test]
fn no_run_is_taken_if_another_is_clearly_faster_and_cheaper() {
    for seed in 0..SEEDS {
        let bench = draw(seed);
        let picks = bench.picks();
        for &index in &picks {
            assert!(bench.is_eligible(bench.candidates[index]), "seed {seed}");
        }
        let Some(&taken) = picks.first() else {
            continue;
        };
        let taken = bench.candidates[taken];

        for &other in &bench.candidates {
            // The library's bill depends on how much it has slowed, so it is never clearly below
            // that of another system.
            if (other.client != Some(Client::Deltalake) || other.client == taken.client)
                && bench.is_eligible(other)
                && let (Some(usd), Some(taken_usd)) = (bench.usd(other), bench.usd(taken))
            {
                let is_better = other.p99_ms < taken.p99_ms && 1.15 * usd < taken_usd;
                assert!(!is_better, "seed {seed}: {other:?} beats {taken:?}");
            }
        }
    }
}

#[test]
fn a_candidate_is_never_taken_for_being_slower_or_dearer_or_doing_less() {
    for seed in 0..SEEDS {
        let bench = draw(seed);
        let Some(&taken) = bench.picks().first() else {
            continue;
        };
        let random = &mut SmallRng::seed_from_u64(seed);
        let index = random.random_range(0..bench.candidates.len());
        if index == taken {
            continue;
        }
        let factor = random.random_range(1.01..2.0);

        let mut slower = bench.clone();
        slower.candidates[index].p99_ms = (factor * bench.candidates[index].p99_ms as f64) as u64;
        let mut dearer = bench.clone();
        match bench.candidates[index].client {
            Some(_) => dearer.candidates[index].usd *= factor,
            None => dearer.broker_usd = bench.broker_usd.map(|usd| usd * factor),
        }
        let mut worse = vec![slower, dearer];
        if bench.candidates[index].client == Some(Client::Deltalake) {
            worse.push(Bench {
                flags: "--subscription a".to_owned(),
                ..bench
            });
        }

        for changed in worse {
            assert_ne!(changed.picks().first(), Some(&index), "seed {seed}");
        }
    }
}

#[test]
fn the_headline_the_table_and_the_json_agree() {
    for seed in 0..SEEDS {
        let results = ResultSet::of(&draw(seed).experiment());
        let answer = results.answer().unwrap();
        let json = &results.conclusion.choice.as_ref().unwrap().to_json()["choice"];
        let headline = answer.headline().to_lowercase();
        let objective = answer.table.position(Content::Objective).unwrap();

        let mut picks = vec![&json["take"], &json["otherwise"]];
        picks.retain(|pick| !pick.is_null());
        let named: Vec<_> = headline.split("take ").skip(1).collect();
        assert_eq!(named.len(), picks.len(), "seed {seed}: {answer}");
        assert_eq!(json["condition"].is_null(), picks.len() < 2, "seed {seed}");
        for (row, pick) in picks.iter().enumerate() {
            let candidate = pick["candidate"].as_str().unwrap();
            let cells = &answer.table.rows[row];
            assert!(named[row].starts_with(candidate), "seed {seed}: {answer}");
            assert!(
                cells[0].to_lowercase().starts_with(candidate),
                "seed {seed}"
            );
            assert_ne!(cells[objective], "missed", "seed {seed}");
        }
        if let Some(usd) = json["take"]["usd_per_month"][0].as_f64() {
            let amount = crate::base::amounts::dollars(usd);
            assert!(named[0].contains(&amount), "seed {seed}: {answer}");
            assert!(
                answer.table.rows[0].concat().contains(&amount),
                "seed {seed}"
            );
        }
        let first_line = headline.lines().next().unwrap();
        let is_decided = first_line.starts_with("take ");
        assert_eq!(json["is_decided"], is_decided, "seed {seed}: {answer}");
        assert!(is_decided || answer.mark() != '✓', "seed {seed}: {answer}");
    }
}

#[test]
fn the_chart_marks_every_candidate_that_met_the_objective() {
    for seed in 0..SEEDS_WITH_CHARTS {
        let mut bench = draw(seed);
        // With a given price, Kafka has one point as the others do.
        bench.broker_usd.get_or_insert(100.0);
        let results = ResultSet::of(&bench.experiment());

        let chart = page::picture(&results, &results.answer().unwrap()).unwrap();

        let decisions = results
            .sweeps
            .iter()
            .map(|sweep| sweep.first().assessment.decision());
        let met = decisions.filter(|&decision| decision == Decision::Met);
        assert_eq!(
            chart.matches("pin chosen").count(),
            met.count(),
            "seed {seed}"
        );
        let picks = results.conclusion.picks();
        assert_eq!(chart.contains(">take<"), !picks.is_empty(), "seed {seed}");
        let headline = results.answer().unwrap().headline().to_owned();
        assert_eq!(
            chart.contains(">otherwise<"),
            headline.contains("Otherwise take"),
            "seed {seed}"
        );
    }
}

#[test]
fn the_exit_code_says_whether_the_store_carried_the_topic_and_passed() {
    for seed in 0..SEEDS {
        let bench = draw(seed);

        let exit = bench.outcome().err().map(|failure| failure.exit);

        let mut on_store = bench.candidates.iter().filter(|own| own.client.is_some());
        let is_enough = on_store.any(|&candidate| bench.is_eligible(candidate));
        let expected = (!is_enough).then_some(Exit::AssertionFailed);
        assert_eq!(exit, expected, "seed {seed}");
    }
}
