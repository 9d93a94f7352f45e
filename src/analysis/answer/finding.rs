//! What an answer can say besides its verdict, and the words for each.

use std::fmt;

use strum::{Display, EnumDiscriminants, EnumMessage};

use super::money::Costs;
use super::sentence;
use crate::analysis::blame::Blame;
use crate::analysis::doubt::Doubt;
use crate::analysis::{Assertion, Saving};

/// In the order of what they change for the reader, each as a clause. A caveat may begin with a `message`, its gist, to which
/// a crowded answer cuts it. Figures are held as they are shown, so that findings that read the same are equal.
#[derive(Clone, Debug, PartialEq, Display, EnumDiscriminants, EnumMessage)]
#[strum_discriminants(name(Topic), derive(PartialOrd, Ord), vis(pub(super)))]
pub(super) enum Kind {
    // Caveats, which are always said.
    #[strum(transparent)]
    Loss(String),
    #[strum(message = "the run is too short", to_string = " {0}")]
    Doubt(Doubt),
    #[strum(message = "the capacity is unconfirmed", to_string = ": no longer run has confirmed it")]
    Unconfirmed,
    #[strum(
        message = "other programs overloaded this machine",
        to_string = "{including}, taking {percent:.0} % of its CPU; repeat the run"
    )]
    BusyMachine { percent: f64, including: &'static str },
    #[strum(message = "this machine may be the limit", to_string = ": {0}")]
    Harness(String),
    #[strum(message = "the cluster may not be the limit", to_string = ": {0}")]
    KafkaLimit(String),
    #[strum(message = "not all of the latency is the cluster's", to_string = ": {0}")]
    KafkaDelay(String),
    #[strum(message = "this is a simulation", to_string = ": the embedded store with modelled times")]
    Simulation,
    #[strum(
        message = "this is a test server",
        to_string = ": the figures are those of this machine, not of S3 or MinIO"
    )]
    TestServer,
    #[strum(to_string = "faults were injected")]
    Faults,
    #[strum(to_string = "this is a calculation; `s3mq bench` measures it")]
    Calculation,

    // Remarks.
    #[strum(transparent)]
    Failure(String),
    #[strum(to_string = "{0:#} {1}")]
    Reach(Assertion, Reach),
    #[strum(to_string = "{0} may be cheaper, but its run was too short for a steady cost; raise --duration")]
    MayBeCheaper(String),
    #[strum(to_string = "{0} is cheaper, and may meet the objective in a longer run")]
    CheaperUndecided(String),
    /// Why a capacity is only a lower bound.
    #[strum(to_string = "it may be higher: {0}")]
    AtLeast(&'static str),
    #[strum(to_string = "however, {0} messages/s pass")]
    HigherRatePasses(String),
    #[strum(transparent)]
    Obstacle(String),
    #[strum(transparent)]
    Costs(Costs),
    #[strum(transparent)]
    Saving(Saving),
    #[strum(transparent)]
    CompressesTooWell(String),
    #[strum(
        to_string = "only the client of {0} compresses: see --data-compression and --kafka-config compression.type"
    )]
    OneSideCompresses(&'static str),
    #[strum(transparent)]
    Blame(Blame),
    #[strum(to_string = "{heading}: {store} acknowledges what is stored and committed; Kafka has {kafka}")]
    Durability { heading: &'static str, store: &'static str, kafka: String },
    #[strum(to_string = "`s3mq tune` tries other commit intervals")]
    TryTune,
    #[strum(transparent)]
    Comparison(String),
    #[strum(to_string = "single runs vary: `s3mq compare` tests a difference, from five runs a side")]
    SingleRuns,
    #[strum(
        to_string = "of the cost, {0} is for calls to KMS. With aws:kms, AWS_SSE_BUCKET_KEY_ENABLED=true saves most of \
                         them; aws:kms:dsse can't have a bucket key"
    )]
    Kms(String),
    #[strum(
        to_string = "latency didn't count, since no objective was given: add one, such as --slo 'p99<1s'"
    )]
    NoObjective,

    // Details, which are left to the report.
    #[strum(to_string = "a run of {0:.0} s has confirmed it")]
    Confirmed(f64),
    #[strum(transparent)]
    Verdict(String),
    #[strum(to_string = "the figures are those of the worst run, {0}")]
    WorstRun(String),
    #[strum(to_string = "the figures are those of {rate} messages/s and a commit interval of {interval}")]
    Figures { rate: String, interval: String },
    #[strum(to_string = "in p{0}, {1} and {2} may differ only by noise: their confidence intervals overlap")]
    Noise(f64, String, String),
    #[strum(to_string = "{0} is both faster and cheaper")]
    DominatedBy(String),
    #[strum(
        to_string = "this rate is below --average-rate {0}, so storage and cost are those of the rate itself"
    )]
    BelowAverage(String),
    #[strum(
        to_string = "the average rate commits at another pace, so its requests are a rough estimate: a bench at {0} \
                         messages/s measures them"
    )]
    OtherPace(String),
    #[strum(to_string = "durability: {0}")]
    KafkaDurability(String),
    #[strum(transparent)]
    Assumptions(String),
}

/// What a plan can tell of a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Display)]
pub(super) enum Reach {
    #[strum(to_string = "is out of reach")]
    TooExpensive,
    #[strum(to_string = "leaves the store too little time at this commit interval; `s3mq tune` finds one")]
    TooSlow,
    #[strum(to_string = "depends on how often consumers poll")]
    DependsOnPolls,
    #[strum(to_string = "takes a bench to judge")]
    Unknown,
    #[strum(to_string = "is within reach")]
    Within,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Weight {
    Caveat,
    Remark,
    Detail,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Finding {
    /// The sides or rates that it is about; none if it is about the whole answer.
    pub(super) subjects: Vec<String>,
    pub(super) kind: Kind,
    pub(super) weight: Weight,
}

impl Finding {
    pub(super) fn new(subject: Option<String>, kind: Kind) -> Self {
        let weight = match Topic::from(&kind) {
            topic if topic < Topic::Failure => Weight::Caveat,
            topic if topic < Topic::Confirmed => Weight::Remark,
            _ => Weight::Detail,
        };
        Self { subjects: Vec::from_iter(subject), kind, weight }
    }

    /// Leaves it to the report, if it `is_minor` here.
    pub(super) fn minor_if(self, is_minor: bool) -> Self {
        if is_minor { Self { weight: Weight::Detail, ..self } } else { self }
    }

    pub(super) fn topic(&self) -> Topic {
        Topic::from(&self.kind)
    }
}

/// A sentence; with `{:#}`, only its gist.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clause = match self.kind.get_message() {
            Some(gist) if f.alternate() => gist.to_owned(),
            gist => format!("{}{}", gist.unwrap_or_default(), self.kind),
        };
        let clause = clause.trim_end_matches('.');
        match &self.subjects[..] {
            [] => f.write_str(&sentence(clause)),
            [first, _, _, ..] => write!(f, "{first} and {} more: {clause}.", self.subjects.len() - 1),
            few => write!(f, "{}: {clause}.", few.join(" and ")),
        }
    }
}
