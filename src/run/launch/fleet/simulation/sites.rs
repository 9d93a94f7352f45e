//! Fleets whose hosts have drawn distances, loads and clocks.

use std::sync::atomic::Ordering::Relaxed;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::hello;
use super::world::{PUT_MS, Site, World};
use crate::fixtures::{answer_of, info_with_objective, sweep_of};
use crate::judge::Kind;
use crate::results::fleet::Side;
use crate::results::result::StepReport;

#[derive(Clone, Copy, Debug)]
struct Fleet {
    seed: u64,
    locks_keys: bool,
    leader: Site,
    producer: Site,
    consumer: Site,
}

impl Fleet {
    fn draw(seed: u64) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        Self {
            seed,
            locks_keys: random.random(),
            leader: draw_site(&mut random, 400),
            producer: draw_site(&mut random, 20),
            consumer: draw_site(&mut random, 20),
        }
    }

    async fn run(self) -> Vec<StepReport> {
        let world = World::new();
        world.locks_keys.store(self.locks_keys, Relaxed);
        let _consumer = world.worker_at(self.consumer, hello("reader", Some(Side::Consumer)));
        let _producer = world.worker_at(self.producer, hello("writer", Some(Side::Producer)));
        let outcome = world.leader_at(self.leader, 2, "").ends_within(600).await;
        assert_eq!(outcome.error, "", "{self:?}");
        outcome.steps
    }

    fn check_clocks(self, step: &StepReport) {
        let fleet = step.fleet.as_ref().unwrap();
        let mut errors_us = Vec::new();
        let mut distances_ms = 0;
        for (host, site) in fleet.hosts.iter().zip([self.consumer, self.producer]) {
            for bounds in [host.offset_before, host.offset_after] {
                let range = bounds.min_us..=bounds.max_us;
                assert!(range.contains(&site.ahead_us), "{bounds:?} in {self:?}");
            }
            errors_us.push(host.offset_us - site.ahead_us);
            distances_ms += site.outward_ms + site.back_ms;
        }

        let uncertainty_us = fleet.uncertainty_us;
        assert!(
            errors_us[0].abs_diff(errors_us[1]) <= uncertainty_us,
            "{self:?}"
        );
        // A bound lies within a write and a read of each worker. A LIST is as slow as a PUT here.
        let workers_us = 1_000 * (4 * PUT_MS + 2 * distances_ms);
        assert!(
            uncertainty_us <= workers_us,
            "{uncertainty_us} us in {self:?}"
        );
    }

    fn check_best_case(self, step: &StepReport) {
        let expected_us =
            self.producer.round_trips().producer_us + self.consumer.round_trips().consumer_us;
        assert_eq!(step.round_trips_us, Some(expected_us), "{self:?}");
    }

    fn check_warning(self, step: &StepReport) {
        let sweep = sweep_of("", [step], &info_with_objective(&[]));
        let caveats = answer_of(Kind::Sweep, vec![sweep])
            .sentences()
            .caveats
            .concat();
        for (name, site) in [("reader", self.consumer), ("writer", self.producer)] {
            let is_overloaded = site.busy_share == 1.0;
            assert_eq!(
                caveats.contains(name),
                is_overloaded,
                "{caveats} in {self:?}"
            );
        }
    }
}

fn draw_site(random: &mut SmallRng, max_one_way_ms: u64) -> Site {
    let max_skew_us = if random.random() { 2_000_000 } else { 0 };
    Site {
        ahead_us: random.random_range(-max_skew_us..=max_skew_us),
        outward_ms: random.random_range(0..=max_one_way_ms),
        back_ms: random.random_range(0..=max_one_way_ms),
        busy_share: if random.random() { 1.0 } else { 0.2 },
    }
}

#[test]
fn seeds_a_fleet_is_judged_by_its_workers() {
    for seed in s3mq_testkit::seeds(0..8) {
        let fleet = Fleet::draw(seed);

        let steps = s3mq_testkit::run_seeded(fleet.seed, fleet.run());

        assert_eq!(steps.len(), 2);
        for step in &steps {
            fleet.check_clocks(step);
            fleet.check_best_case(step);
            fleet.check_warning(step);
        }
    }
}
