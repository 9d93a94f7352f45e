//! Says which parts of a run's description count when runs are compared.

use crate::base::measure::Percentiles;
use crate::base::units::Seconds;
use crate::spec::info::{Deadlines, RunInfo, RunOrigin};
use crate::spec::kafka::STICKY_MS;
use crate::spec::options::defaults;
use crate::spec::workload::Padding;
use crate::spec::{GroupCommit, RunSpec};

/// What a comparison of settings covers.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Scope {
    /// What all rates of a sweep share, even those of a resumed sweep.
    Sweep,
    /// What has an effect on the figures.
    Figures,
    /// Like `Figures`, with the user's tags.
    FiguresAndTags,
}

impl Scope {
    /// Gives each setting that doesn't count a fixed value, so that no two runs differ in it. A new
    /// setting counts unless it is named here.
    pub(super) fn narrow(self, info: &mut RunInfo) {
        blank_what_never_counts(info);
        if self == Self::Figures {
            info.tags.clear();
        }
        if self == Self::Sweep {
            // An error may advise raising a deadline and resuming.
            info.deadlines = Deadlines {
                requests: defaults(),
                drain_timeout_seconds: Seconds::MAX,
            };
            // The measured time follows from other settings, which users know better.
            info.spec.timing.measured_seconds = 0.0;
        } else {
            // These change what is reported, but none of the figures.
            info.pricing.broker_usd_per_month = None;
            info.spec.timing.percentiles = Percentiles::default();
        }
    }
}

fn blank_what_never_counts(info: &mut RunInfo) {
    info.origin = RunOrigin::default();
    info.compression = Default::default();
    info.price_basis = Default::default();
    info.goals = Default::default();

    // The padding changes a figure only if it is compressed.
    if !info.is_compressed() {
        info.spec.topic.message.payload = Padding::Random;
    }
    // If the producers are too few to form a group, the default is the same as `Off`.
    if !info.spec.expects_group_commit()
        && let Some(queue) = info.spec.queue_mut()
    {
        queue.group_commit = GroupCommit::Off;
    }
    if let Some(kafka) = info.spec.kafka_mut() {
        kafka.librdkafka_version.clear();
        // s3mq derives this property from `linger.ms`, and older builds didn't record it.
        kafka.settings.remove(STICKY_MS);
        // The client's settings have the codec, and older builds recorded it nowhere else.
        info.spec.topic.compression = Default::default();
    }

    let environment = &mut info.environment;
    environment.store_traits.is_on_loopback = false;
    // The rules of faults count, but their source doesn't. The oldest results have no rules.
    if let Some(faults) = &mut environment.faults {
        let source = format!(", faults injected: {}", faults.file);
        environment.store = environment.store.replace(&source, "");
        faults.file.clear();
        environment.delays.clear();
    }
}

/// Blanks the settings that a client fixes, or for which each client has its own default.
pub(super) fn blank_defaults_of_client(spec: &mut RunSpec) {
    if let Some(table) = spec.table_mut() {
        table.given_checkpoint_interval = Some(0);
        table.poll_interval_ms = 0.0;
    }
    if let Some(queue) = spec.queue_mut() {
        queue.notifications = false;
        queue.hedging = false;
    }
}
