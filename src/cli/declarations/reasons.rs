//! Why a command may ignore an option: it searches for that setting itself, or the option can't
//! affect its result. Each reason is a clause that follows "since".

pub(super) const SEARCHES_RATE: &str = "capacity searches for the rate";
pub(super) const SEARCHES_INTERVAL: &str = "tune searches for the commit interval";
pub(super) const SEARCHES_GROUP_COMMIT: &str = "tune tries both with and without group commit";
pub(super) const CHOOSES_DURATION: &str = "capacity chooses the length of its confirming runs";

pub(super) const ONE_RATE: &str = "tune requires one --rate, which replaces a list or a range";
pub(super) const ONLY_DELTA: &str = "only the store has a commit interval to tune";
pub(super) const ONLY_A_BENCH: &str = "only a bench takes it";
pub(super) const ONLY_A_SEARCH: &str = "it limits only the search of another command";
pub(super) const ONLY_OUTPUT: &str = "it changes only what another command prints or draws";
pub(super) const SWITCHED_OFF: &str = "it is switched off";
pub(super) const EACH_AXIS: &str = "each varied setting must have a value or a reason of its own";

pub(super) const STORES_NOTHING: &str = "a plan stores no results";
pub(super) const RUNS_NOTHING: &str = "a plan is about a month, however a bench would be run";
pub(super) const SENDS_NOTHING: &str = "a plan contacts no store and no cluster";
pub(super) const WITHIN_CONSUMER: &str = "what happens within a consumer takes no request";

pub(super) const NO_FAULTS: &str = "a plan assumes that no request is slow or fails";
pub(super) const HANDLED_ONCE: &str = "a plan assumes that every message is handled once";
pub(super) const OWN_PRICES: &str = "a plan takes its prices from --prices, in whichever region";
pub(super) const ONLY_GIVEN_LINGER: &str = "a plan takes linger.ms only from --kafka-config";

/// The reasons that are limits of a plan: the real bill may depend on such an option.
pub(crate) const LIMITS_OF_A_PLAN: [&str; 4] =
    [NO_FAULTS, HANDLED_ONCE, OWN_PRICES, ONLY_GIVEN_LINGER];
