//! Fault rules: which requests a rule matches, when it fires, and what it does.

use std::time::Duration;

use http::StatusCode;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::pattern::Pattern;
use crate::refusal::Refusal;

/// One `[[rule]]`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Rule {
    pub(super) name: String,
    /// The action's name in the file.
    pub(super) kind: &'static str,
    /// Which requests the rule matches, as written in the file.
    pub(super) matcher: String,
    /// The methods that the rule matches; `None` if any method matches.
    pub(super) methods: Option<Vec<String>>,
    pub(super) key: Option<Pattern>,
    /// The rule is active during `after..until`, measured from the server's start.
    pub(super) after: Duration,
    pub(super) until: Duration,
    pub(super) when: Trigger,
    /// The maximum number of requests on which the rule fires.
    pub(super) times: u64,
    pub(super) action: Action,
}

impl Rule {
    pub(super) fn weakens_conditions(&self) -> bool {
        matches!(
            self.action,
            Action::IgnoreCondition {} | Action::RacyCondition { .. }
        )
    }

    /// Whether the rule matches a request that comes `since_start` after the server's start.
    pub(super) fn matches(&self, method: &str, key: &str, since_start: Duration) -> bool {
        if let Some(methods) = &self.methods
            && !methods.iter().any(|name| name == method)
        {
            return false;
        }
        let is_active = (self.after..self.until).contains(&since_start);
        is_active && self.key.as_ref().is_none_or(|pattern| pattern.matches(key))
    }
}

/// Selects the matching requests on which a rule fires.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Trigger {
    Always,
    /// On the matches with these numbers, counted from 1.
    Nth(Vec<Count>),
    Every(Count),
    Probability(f64),
    /// On the matches that exceed this rate limit, in requests per second.
    Above(Count),
}

/// The fault that a rule injects. The variants and fields are named as in the fault file.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum Action {
    Delay {
        delay_ms: Bounded<1, MAX_DELAY_MS>,
    },
    Bandwidth {
        bytes_per_second: Bounded<1, MAX_BYTES>,
    },
    #[serde(deserialize_with = "refusal")]
    Status(Refusal),
    Reset {},
    ApplyThenReset {},
    #[serde(deserialize_with = "refusal")]
    ApplyThenStatus(Refusal),
    Truncate {
        bytes: Bounded<0, MAX_BYTES>,
    },
    Corrupt {
        offset: Bounded<0, MAX_BYTES>,
    },
    SlowBody {
        bytes_per_second: Bounded<1, MAX_BYTES>,
    },
    Stall {
        seconds: Option<f64>,
    },
    IgnoreCondition {},
    Hide {
        reads: Bounded<1, MAX_BYTES>,
    },
    Omit(Omission),
    RacyCondition {
        delay_ms: Bounded<1, MAX_DELAY_MS>,
    },
}

impl Action {
    /// Whether the action modifies the store's response. Such an action has no effect on some
    /// responses, such as a body that is too short to truncate.
    pub(super) fn changes_answer(&self) -> bool {
        matches!(
            self,
            Self::Truncate { .. }
                | Self::Corrupt { .. }
                | Self::SlowBody { .. }
                | Self::Hide { .. }
                | Self::Omit(_)
        )
    }
}

/// Which keys a listing leaves out.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Omission {
    /// Only keys that match this pattern are left out.
    pub(super) listed: Option<Pattern>,
    /// Whether to leave out only keys whose last PUT replaced an object.
    #[serde(default)]
    pub(super) overwritten: bool,
    /// How long the listing takes. Only the keys that are written meanwhile are left out.
    pub(super) delay_ms: Option<Bounded<1, MAX_DELAY_MS>>,
    /// The maximum number of keys to omit from one listing.
    pub(super) keys: Option<Bounded<1, 1_000>>,
}

/// An integer in `MIN..=MAX`, which is checked when it is deserialized.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(try_from = "u64")]
pub(super) struct Bounded<const MIN: u64, const MAX: u64>(pub(super) u64);

impl<const MIN: u64, const MAX: u64> TryFrom<u64> for Bounded<MIN, MAX> {
    type Error = String;

    fn try_from(number: u64) -> Result<Self, String> {
        if !(MIN..=MAX).contains(&number) {
            return Err(format!("must be a whole number from {MIN} to {MAX}"));
        }
        Ok(Self(number))
    }
}

pub(super) type Count = Bounded<1, { u64::MAX }>;

/// The methods that a rule can name. `LIST` is a GET of a bucket, and `GET` is a GET of an object.
pub(super) const METHODS: [&str; 6] = ["GET", "HEAD", "PUT", "POST", "DELETE", "LIST"];

/// An action's name in the file, and the methods that the action supports.
#[derive(Clone, Copy)]
pub(super) struct ActionKind {
    pub(super) name: &'static str,
    pub(super) methods: &'static [&'static str],
}

impl ActionKind {
    const fn new(name: &'static str, methods: &'static [&'static str]) -> Self {
        Self { name, methods }
    }
}

pub(super) const ACTIONS: [ActionKind; 14] = [
    ActionKind::new("delay", &METHODS),
    ActionKind::new("bandwidth", &METHODS),
    ActionKind::new("status", &METHODS),
    ActionKind::new("reset", &METHODS),
    ActionKind::new("apply-then-reset", &METHODS),
    ActionKind::new("apply-then-status", &METHODS),
    ActionKind::new("truncate", &["GET", "LIST"]),
    ActionKind::new("corrupt", &["GET"]),
    ActionKind::new("slow-body", &["GET", "LIST"]),
    ActionKind::new("stall", &METHODS),
    ActionKind::new("ignore-condition", &["PUT", "POST", "DELETE"]),
    ActionKind::new("hide", &["GET", "HEAD"]),
    ActionKind::new("omit", &["LIST"]),
    ActionKind::new("racy-condition", &["PUT"]),
];

/// The longest delay. After a longer delay, every client would have given up.
const MAX_DELAY_MS: u64 = 600_000;

const MAX_BYTES: u64 = 1 << 40;

/// All actions, methods and names of values that a rule can have.
#[cfg(test)]
pub(super) fn words() -> impl Iterator<Item = &'static str> {
    let values = [
        "delay_ms",
        "bytes_per_second",
        "status",
        "code",
        "bytes",
        "seconds",
        "reads",
        "offset",
        "listed",
        "overwritten",
        "keys",
    ];
    let actions = ACTIONS.map(|kind| kind.name);
    actions.into_iter().chain(METHODS).chain(values)
}

/// The message in every error answer that a rule gives.
pub(super) const MESSAGE: &str = "A fault rule answers this.";

/// Reads `status` and `code` of a rule.
fn refusal<'de, D: Deserializer<'de>>(values: D) -> Result<Refusal, D::Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Values {
        status: Bounded<200, 599>,
        code: Option<String>,
    }
    let Values {
        status: Bounded(status),
        code,
    } = Values::deserialize(values)?;
    let status = StatusCode::from_u16(status as u16).map_err(D::Error::custom)?;
    if code.as_deref().is_some_and(|code| !is_valid_code(code)) {
        return Err(D::Error::custom(
            "`code` must be 1 to 64 letters, digits, dots and dashes",
        ));
    }
    Ok(Refusal {
        status,
        code: code.unwrap_or_else(|| usual_code(status).to_owned()),
        message: MESSAGE,
    })
}

/// Whether an error code is short and needs no escaping in XML.
fn is_valid_code(code: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=64).contains(&code.len()) && code.bytes().all(is_plain)
}

/// The code that S3 usually sends with a status.
fn usual_code(status: StatusCode) -> &'static str {
    match status.as_u16() {
        400 => "InvalidRequest",
        403 => "AccessDenied",
        404 => "NoSuchKey",
        409 => "ConditionalRequestConflict",
        412 => "PreconditionFailed",
        429 => "TooManyRequests",
        500 => "InternalError",
        501 => "NotImplemented",
        503 => "SlowDown",
        _ => "FaultRule",
    }
}
