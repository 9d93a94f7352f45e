//! The names of a bench's topics and groups.

use std::fmt;
use std::str::FromStr;

use crate::base::exit::Failure;

pub(super) const PREFIX: &str = "s3mq-bench-";

/// A topic and a run id. Consumers ignore the records of other runs in that topic. As text, it is
/// `TOPIC` or `TOPIC/RUN`.
#[derive(Clone, Debug)]
pub(super) struct Address {
    pub(super) topic: String,
    /// The run id. A bench picks a random id for each rate that it measures, and standalone roles
    /// use 0.
    pub(super) run: u32,
}

impl Address {
    /// Picks a new run id, and derives the topic's name from it.
    pub(super) fn in_new_topic() -> Self {
        let run = random_run();
        Self {
            topic: format!("{PREFIX}{run:08x}"),
            run,
        }
    }

    /// Picks a new run id for a topic that the user has provided.
    pub(super) fn in_existing_topic(topic: &str) -> Self {
        Self {
            topic: topic.to_owned(),
            run: random_run(),
        }
    }

    pub(super) fn belongs_to_bench(&self) -> bool {
        self.run != 0
    }

    /// The name of a subscription's consumer group. The suffix keeps us from joining another
    /// program's group and moving its offsets. The subscription's name comes first, because ACLs
    /// match prefixes.
    pub(super) fn group(&self, subscription: impl fmt::Display) -> String {
        match self.run {
            0 => format!("{subscription}-s3mq"),
            run => format!("{subscription}-{PREFIX}{run:08x}"),
        }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:08x}", self.topic, self.run)
    }
}

impl FromStr for Address {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let address = if let Some((topic, suffix)) = text.split_once('/')
            && let Some(run) = parse_run(suffix)
        {
            Self {
                topic: topic.to_owned(),
                run,
            }
        } else {
            Self {
                topic: text.to_owned(),
                run: 0,
            }
        };
        check_topic(&address.topic)?;
        Ok(address)
    }
}

fn random_run() -> u32 {
    rand::random_range(1..=u32::MAX)
}

/// Parses a run id, which is exactly eight hexadecimal digits in lower case.
fn parse_run(text: &str) -> Option<u32> {
    u32::from_str_radix(text, 16)
        .ok()
        .filter(|run| format!("{run:08x}") == text)
}

pub(super) fn is_bench_topic(name: &str) -> bool {
    name.strip_prefix(PREFIX).and_then(parse_run).is_some()
}

pub(super) fn is_bench_group(name: &str) -> bool {
    name.rsplit_once(PREFIX)
        .is_some_and(|(before, run)| before.ends_with('-') && parse_run(run).is_some())
}

pub(super) fn check_topic(name: &str) -> Result<(), Failure> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    if (1..=249).contains(&name.len()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "--kafka-topic {name:?} must be 1 to 249 letters, digits, `.`, `_` or `-`"
    )))
}
