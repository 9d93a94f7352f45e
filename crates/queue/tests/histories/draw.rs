//! Fills a history from a seed. Each seed first switches a subset of the features on, and then uses
//! those often. If every history had a little of everything, two given features would rarely meet.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rand::prelude::*;
use s3mq_queue::SubscriptionType::{Exclusive, Failover, KeyShared, Shared};
use s3mq_queue::{CloseReason, StartAt};
use s3mq_testkit::bucket::{Effect, Fault, Frozen, Of};

use crate::history::*;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Feature {
    GroupCommit,
    Team,
    BusyProducers,
    Distance,
    LargeMessages,
    Expiry,
    Compaction,
    OtherClient,
    Readers,
    SeveralWorkers,
    ChangingOptions,
    Outage,
    LostFile,
    DamagedCheckpoint,
    Backup,
    LowThresholds,
    Weeks,
    ListingGaps,
    FaultyMember,
}

/// The share of the histories that have each feature. A feature is rare if it is slow to simulate,
/// or if it excuses the queue from many promises.
const FEATURES: [(Feature, f64); 19] = [
    (Feature::GroupCommit, 0.4),
    (Feature::Team, 0.2),
    (Feature::BusyProducers, 0.06),
    (Feature::Distance, 0.5),
    (Feature::LargeMessages, 0.1),
    (Feature::Expiry, 0.3),
    (Feature::Compaction, 0.5),
    (Feature::OtherClient, 0.5),
    (Feature::Readers, 0.5),
    (Feature::SeveralWorkers, 0.4),
    (Feature::ChangingOptions, 0.3),
    (Feature::Outage, 0.1),
    (Feature::LostFile, 0.1),
    (Feature::DamagedCheckpoint, 0.2),
    (Feature::Backup, 0.2),
    (Feature::LowThresholds, 0.5),
    (Feature::Weeks, 0.25),
    (Feature::ListingGaps, 0.25),
    (Feature::FaultyMember, 0.5),
];

pub(crate) fn history(seed: u64) -> History {
    let mut draw = Draw::new(seed);
    let mut history = History {
        seed,
        subscription_type: draw.one_of(&[Exclusive, Failover, Shared, KeyShared]),
        start: draw.one_of(&[StartAt::Earliest, StartAt::Snapshot]),
        ignores_removes: draw.random.random_bool(0.3),
        keeps_unacknowledged: draw.random.random_bool(0.3),
        checkpoint_interval: draw.one_of(&[Some(8), Some(100), None]),
        has_low_thresholds: draw.has(Feature::LowThresholds),
        processes: draw.processes(),
        ..History::default()
    };
    if draw.has(Feature::ListingGaps) {
        history.log_listing_time = draw.time(20..200);
    }
    if draw.has(Feature::Expiry) {
        history.retention = 10 * SECOND;
    }
    if draw.has(Feature::BusyProducers) {
        history.checkpoint_interval = Some(100);
    } else if draw.has(Feature::Weeks) {
        draw.stretch_over_weeks(&mut history);
    }
    history
}

/// Producers that choose group commit by themselves. One of them has a fault, or all have the same.
pub(crate) fn faulty_team(seed: u64) -> History {
    let mut draw = Draw::new(seed);
    let mut member = Producer {
        interval: draw.one_of(&[100, 500]) * MILLISECOND,
        bursts: Bursts::Count(40),
        ..Producer::default()
    };
    member.fault = Some(draw.fault(member.interval * 30));
    let is_fault_shared = draw.random.random_bool(0.3);

    let mut processes = Vec::new();
    for _ in 0..draw.random.random_range(2..=5) {
        processes.push(Process {
            starts_at: draw.time(0..500),
            // Far from the store, the luck of the races would hide the fault's effect.
            round_trip: draw.time(1..20),
            role: Role::Producer(member.clone()),
        });
        if !is_fault_shared {
            member.fault = None;
        }
    }
    History {
        seed,
        processes,
        ..History::default()
    }
}

/// Workers whose leases grow between rare messages. They freeze and end around the second message,
/// which shortens the leases again, or at any renewal before it.
pub(crate) fn resting_workers(seed: u64) -> History {
    let mut draw = Draw::new(seed);
    let rest = draw.time(35_000..500_000);
    let mut troubles = BTreeMap::new();
    // A worker delivers a refused message again from its memory, without a request.
    let trouble = Trouble {
        answer: Answer::NackAfter(draw.time(1_000..25_000)),
        times: 1,
    };
    troubles.insert(draw.random.random_range(3..9), trouble);
    let producer = Producer {
        interval: 100 * MILLISECOND,
        silence: rest,
        bursts: Bursts::Count(2),
        messages_per_burst: 3,
        keys: 3,
        troubles,
        ..Producer::default()
    };

    let mut roles = vec![Role::Producer(producer)];
    for _ in 0..draw.random.random_range(2..=3) {
        let first = draw.resting_worker(rest);
        roles.push(Role::Workers(vec![first, Worker::default()]));
    }
    let mut processes = Vec::new();
    for role in roles {
        processes.push(Process {
            starts_at: draw.time(0..500),
            round_trip: draw.time(1..100),
            role,
        });
    }
    History {
        seed,
        subscription_type: draw.one_of(&[Exclusive, Failover, Failover, Shared, KeyShared]),
        processes,
        ..History::default()
    }
}

struct Draw {
    random: SmallRng,
    features: Vec<Feature>,
    /// The ways in which this history's handlers fail.
    answers: Vec<Answer>,
    /// The ways in which this history's processes end.
    endings: Vec<Ending>,
}

impl Draw {
    fn new(seed: u64) -> Self {
        let mut draw = Self {
            random: SmallRng::seed_from_u64(seed),
            features: Vec::new(),
            answers: Vec::new(),
            endings: Vec::new(),
        };
        for (feature, share) in FEATURES {
            if draw.random.random_bool(share) {
                draw.features.push(feature);
            }
        }

        let handling = draw.time(100..4_000);
        draw.answers = draw.some_of(&[
            Answer::Nack,
            Answer::NackAfter(handling),
            Answer::NackAfter(25 * SECOND),
            Answer::NackRow,
            Answer::BuryRow,
            Answer::SlowAck(handling),
            Answer::SlowAck(20 * SECOND),
            Answer::SlowNack(handling),
            Answer::Drop,
            Answer::Crash,
        ]);

        let closing = draw.time(0..20).mul_f64(draw.one_of(&[1.0, 30.0]));
        draw.endings = draw.some_of(&[
            Ending::Close(CloseReason::Finished),
            Ending::Close(CloseReason::Interrupted),
            Ending::Close(CloseReason::Failed),
        ]);
        if draw.random.random_bool(0.4) {
            let abrupt = [
                Ending::Exit,
                Ending::Kill,
                Ending::KillWhileClosing(closing),
            ];
            let abrupt = draw.some_of(&abrupt);
            draw.endings.extend(abrupt);
        }
        draw
    }

    fn processes(&mut self) -> Vec<Process> {
        let mut roles = Vec::new();
        for _ in 0..self.random.random_range(1..=5) {
            roles.push(Role::Producer(self.producer()));
        }
        for _ in 0..self.count(Feature::BusyProducers, 2) {
            roles.push(Role::Producer(self.busy_producer()));
        }

        let options = self.worker_options();
        for _ in 0..1 + self.count(Feature::SeveralWorkers, 2) {
            let lives = 0..self.random.random_range(1..=6);
            roles.push(Role::Workers(lives.map(|_| self.worker(options)).collect()));
        }
        for _ in 0..self.count(Feature::Readers, 2) {
            let start = self.one_of(&[StartAt::Earliest, StartAt::Snapshot, StartAt::Version(0)]);
            roles.push(Role::Reader(start));
        }

        for _ in 0..self.count(Feature::Expiry, 4) + self.count(Feature::Compaction, 2) {
            roles.push(Role::Maintainer(self.maintainer()));
        }
        let operations = self.some_of(&[
            Operation::Append,
            Operation::Delete,
            Operation::DeleteAndRestore,
            Operation::CleanLog,
        ]);
        for _ in 0..self.count(Feature::OtherClient, 4) {
            roles.push(Role::OtherClient(self.one_of(&operations)));
        }

        for _ in 0..self.count(Feature::Outage, 2) {
            roles.push(Role::Outage(self.time(500..6_000)));
        }
        if self.has(Feature::LostFile) {
            roles.push(Role::LostFile);
        }
        if self.has(Feature::DamagedCheckpoint) {
            roles.push(Role::DamagedCheckpoint);
        }
        if self.has(Feature::Backup) {
            roles.push(Role::Backup(Backup {
                pause: self.time(1..500),
                follows_the_manual: self.random.random_bool(0.3),
            }));
        }

        let mut processes: Vec<_> = roles.into_iter().map(|role| self.process(role)).collect();
        if self.has(Feature::Team) {
            self.add_team(&mut processes);
        }
        processes.sort_by_key(|process| process.starts_at);
        processes
    }

    /// Spreads the processes over three busy minutes, with idle hours or days between them. Rounds
    /// go on until all messages must have left the store.
    fn stretch_over_weeks(&mut self, history: &mut History) {
        history.retention = self.one_of(&[6 * HOUR, 2 * DAY, 7 * DAY]);
        history.deleted_file_retention = self.one_of(&[HOUR, DAY, DAY]);
        history.has_low_thresholds = true;
        let pause = (history.retention / 7).max(6 * HOUR);
        let idle = self.one_of(&[HOUR, pause, 2 * pause, history.retention + pause]);

        let steady = Producer {
            interval: 50 * MILLISECOND,
            bursts: Bursts::Count(self.one_of(&[10, 60, 60, 60, 400])),
            ..Producer::default()
        };
        history.processes.push(self.process(Role::Producer(steady)));
        for process in &mut history.processes {
            process.starts_at += idle * self.random.random_range(0..3);
        }

        for _ in 0..self.random.random_range(0..3) {
            let quiet = Producer {
                group_commit: self.group_commit(1.0),
                silence: idle,
                bursts: Bursts::Count(3),
                ..Producer::default()
            };
            history.processes.push(self.process(Role::Producer(quiet)));
        }

        let length = 2 * idle + history.retention + history.deleted_file_retention + DAY;
        let rounds = length.div_duration_f64(pause) as u32 + 6;
        history
            .processes
            .push(self.process(Role::Cron(Cron { pause, rounds })));
    }

    fn process(&mut self, role: Role) -> Process {
        // A busy producer's commits take most of the time of a simulation, so its history is short.
        let length_ms = if self.has(Feature::BusyProducers) {
            6_000
        } else {
            20_000
        };
        let starts_at = match role {
            Role::Maintainer(_) | Role::Reader(_) | Role::DamagedCheckpoint => {
                self.time(0..2 * length_ms)
            }
            _ => self.time(0..length_ms),
        };
        let mut round_trip = self.time(1..10);
        if self.has(Feature::Distance) && self.random.random() {
            round_trip = self.time(10..201);
        }
        Process {
            starts_at,
            round_trip,
            role,
        }
    }

    fn producer(&mut self) -> Producer {
        let bursts = self.one_of(&[1, 2, 4, 8]);
        let messages_per_burst = self.one_of(&[1, 3, 20]);
        let messages = bursts * messages_per_burst;

        let mut troubles = BTreeMap::new();
        for _ in 0..self.random.random_range(0..3) {
            let trouble = Trouble {
                answer: self.one_of(&self.answers.clone()),
                times: self.one_of(&[1, 2, 1_000]),
            };
            troubles.insert(self.random.random_range(0..messages), trouble);
        }
        let has_large = self.has(Feature::LargeMessages) && self.random.random();
        Producer {
            group_commit: self.group_commit(0.8),
            runs_retention: self.has(Feature::Expiry) && self.random.random(),
            interval: self.one_of(&[100, 500, 2_000]) * MILLISECOND,
            silence: Duration::ZERO,
            bursts: Bursts::Count(bursts),
            messages_per_burst,
            keys: self.one_of(&[0, 1, 3, 7]),
            large_from: has_large.then(|| self.random.random_range(0..messages)),
            troubles,
            fault: None,
            ending: self.one_of(&self.endings.clone()),
        }
    }

    /// With the feature, group commit is turned on with this `chance`, and otherwise off. Without the
    /// feature, the producer chooses.
    fn group_commit(&mut self, chance: f64) -> Option<bool> {
        if !self.has(Feature::GroupCommit) {
            return None;
        }
        Some(self.random.random_bool(chance))
    }

    /// Producers that send in every interval, so that those without an option join a group. They
    /// begin at about the same time, and end one after another.
    fn add_team(&mut self, processes: &mut Vec<Process>) {
        let interval = self.one_of(&[100, 100, 500]) * MILLISECOND;
        let starts_at = self.time(0..6_000);
        let mut fault = None;
        if self.has(Feature::FaultyMember) {
            fault = Some(self.fault(interval * 15));
        }
        for _ in 0..self.random.random_range(2..=5) {
            let member = Producer {
                group_commit: self.one_of(&[None, None, None, None, Some(false), Some(true)]),
                interval,
                bursts: Bursts::Count(self.one_of(&[8, 15, 25])),
                keys: self.one_of(&[0, 3]),
                fault: fault.take(),
                ending: self.one_of(&self.endings.clone()),
                ..Producer::default()
            };
            let mut process = self.process(Role::Producer(member));
            process.starts_at = starts_at + self.time(0..500);
            processes.push(process);
        }
    }

    fn fault(&mut self, latest_begin: Duration) -> PassingFault {
        let delay = self.time(500..15_000);
        let fault = Fault {
            requests: self.one_of(&[Of::Listings, Of::Reads, Of::Commits, Of::WritesOfDataFiles]),
            effect: self.one_of(&[Effect::Unavailable, Effect::Denied, Effect::Delayed(delay)]),
        };
        PassingFault {
            fault,
            begins_after: latest_begin.mul_f64(self.random.random()),
            length: self.time(500..15_000),
        }
    }

    fn busy_producer(&mut self) -> Producer {
        Producer {
            group_commit: self.group_commit(0.5),
            interval: self.one_of(&[20, 50, 100, 100]) * MILLISECOND,
            bursts: Bursts::WhileOthersWrite,
            ..Producer::default()
        }
    }

    fn worker_options(&mut self) -> Worker {
        let limit = self.random.random_range(0..5);
        Worker {
            ends_on_failure: self.random.random_bool(0.3),
            max_batch: self.one_of(&[1, 4, 100]),
            max_redeliveries: self.one_of(&[None, Some(limit), Some(limit)]),
            max_backoff: self.one_of(&[None, Some(4 * SECOND)]),
            ack_timeout: self.one_of(&[None, Some(SECOND)]),
            ..Worker::default()
        }
    }

    fn worker(&mut self, mut options: Worker) -> Worker {
        if self.has(Feature::ChangingOptions) {
            options = self.worker_options();
        }
        let longest_ms = self.one_of(&[1_000, 4_000, 4_000, 30_000]);
        Worker {
            lifetime: self.time(0..longest_ms),
            ending: self.one_of(&self.endings.clone()),
            ..options
        }
    }

    fn resting_worker(&mut self, rest: Duration) -> Worker {
        let freeze = Freeze {
            point: self.one_of(&[
                Frozen::Now,
                Frozen::BeforeAPut,
                Frozen::AfterAPut,
                Frozen::AfterAPut,
            ]),
            begins_after: self.moment_of_a_change(rest),
            length: self.time(500..60_000),
        };
        let mut lifetime = rest + 70 * SECOND;
        if self.random.random_bool(0.3) {
            lifetime = self.moment_of_a_change(rest);
        }
        Worker {
            lifetime,
            freeze: self.random.random_bool(0.6).then_some(freeze),
            ending: self.one_of(&[Ending::Kill, Ending::Close(CloseReason::Finished)]),
            ..Worker::default()
        }
    }

    /// A time at which a lease grows, or at which the message after the `rest` shortens it.
    fn moment_of_a_change(&mut self, rest: Duration) -> Duration {
        if self.random.random_bool(0.3) {
            return self.time(30_000..rest.as_millis() as u64);
        }
        rest - SECOND + self.time(0..3_500)
    }

    fn maintainer(&mut self) -> Maintainer {
        let mut maintainer = Maintainer::default();
        if self.has(Feature::Compaction) {
            maintainer.merges = Some(self.one_of(&[2, 4, 7]));
        }
        if self.one_of(&self.endings.clone()) == Ending::Kill {
            maintainer.killed_after = Some(self.time(0..500));
        }
        maintainer
    }

    fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// How many processes use a feature: none if it is off, and otherwise from one to `max`.
    fn count(&mut self, feature: Feature, max: usize) -> usize {
        if self.has(feature) {
            self.random.random_range(1..=max)
        } else {
            0
        }
    }

    fn time(&mut self, ms: Range<u64>) -> Duration {
        Duration::from_millis(self.random.random_range(ms))
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.random).unwrap()
    }

    /// One to three of the choices.
    fn some_of<T: Copy>(&mut self, choices: &[T]) -> Vec<T> {
        let count = self.random.random_range(1..=3);
        let chosen = choices.sample(&mut self.random, count);
        chosen.copied().collect()
    }
}
