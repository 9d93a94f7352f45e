//! Decides which fault rules fire on a request. The counters and random generators are shared by
//! all connections. The rules are independent: each counts every request that it matches, even if
//! no rule fires, and each draws once per match from a separate generator. So a rule's nth match is
//! the same request whatever the other rules do.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::bodies::Bandwidth;
use super::file::Faults;
use super::listings::Writes;
use super::rules::{Action, Bounded, Rule, Trigger};
use s3mq_clock::monotonic_ns;

/// How often a rule matched and fired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultCount {
    /// Position of the rule in the file, counted from 1.
    pub position: usize,
    /// The rule's name. An unnamed rule is called after its position, such as `rule 2`.
    pub rule: String,
    /// Which requests the rule matches, as written in the file.
    pub matcher: String,
    /// The action, as written in the file.
    pub action: &'static str,
    /// Number of requests that the rule matched.
    pub matched: u64,
    /// Number of requests on which the rule had an effect.
    pub fired: u64,
}

/// The attributes of a request that fault rules match on.
pub(super) struct RequestSummary {
    /// The HTTP method, or `LIST` for a GET of a bucket.
    pub(super) method: String,
    /// The object's key, or the prefix of a listing, or empty.
    pub(super) key: String,
}

/// The rules of a running server, with their counts.
#[derive(Debug)]
pub(crate) struct Plan {
    rules: Vec<Rule>,
    start_ns: u64,
    states: Mutex<Vec<RuleState>>,
    /// Which keys were overwritten; `None` unless a rule needs to know.
    pub(super) writes: Option<Writes>,
}

#[derive(Debug)]
struct RuleState {
    matched: u64,
    fired: u64,
    random: SmallRng,
    /// The tokens left in the token bucket that implements the trigger `above`.
    tokens: f64,
    /// When the token bucket was last refilled, as the time since the server started.
    refilled_at: Duration,
    /// For `hide`: how many reads of each key were answered as if the object didn't exist.
    hidden: HashMap<String, u64>,
    /// For `bandwidth`: the limit that all requests of the rule share.
    bandwidth: Option<Arc<Bandwidth>>,
}

/// The faults to apply to one request.
#[derive(Default)]
pub(super) struct Decision<'a> {
    pub(super) delay: Duration,
    pub(super) bandwidths: Vec<Arc<Bandwidth>>,
    /// The first rule that fired, not counting `delay` and `bandwidth` rules.
    pub(super) hit: Option<Hit<'a>>,
}

/// A rule that fires on a request.
#[derive(Clone, Copy)]
pub(super) struct Hit<'a> {
    /// The rule's index in the plan.
    index: usize,
    /// The number of requests that the rule has matched, including this request.
    pub(super) nth: u64,
    pub(super) rule: &'a Rule,
}

impl Plan {
    pub(crate) fn new(faults: Faults) -> Self {
        let mut states = Vec::new();
        let mut writes = None;
        for (index, rule) in faults.rules.iter().enumerate() {
            let seed = faults.seed.wrapping_add((index as u64) << 32);
            states.push(RuleState::new(rule, seed));
            if let Action::Omit(omission) = &rule.action
                && (omission.overwritten || omission.delay_ms.is_some())
            {
                writes = Some(Writes::default());
            }
        }
        Self {
            start_ns: monotonic_ns(),
            states: Mutex::new(states),
            writes,
            rules: faults.rules,
        }
    }

    pub(super) fn since_start(&self) -> Duration {
        Duration::from_nanos(monotonic_ns().saturating_sub(self.start_ns))
    }

    /// Counts a request for every rule that matches it, and decides what happens to it.
    pub(super) fn decide(&self, summary: &RequestSummary) -> Decision<'_> {
        let since_start = self.since_start();
        let mut decision = Decision::default();
        let mut states = self.states.lock();
        for (index, (rule, state)) in self.rules.iter().zip(states.iter_mut()).enumerate() {
            if !rule.matches(&summary.method, &summary.key, since_start) {
                continue;
            }
            state.matched += 1;
            let is_due = state.is_due(&rule.when, since_start) && state.fired < rule.times;
            if !is_due || state.has_hidden_enough(&rule.action, &summary.key) {
                continue;
            }
            let hit = Hit {
                index,
                nth: state.matched,
                rule,
            };
            match &rule.action {
                Action::Delay { delay_ms } => decision.delay += Duration::from_millis(delay_ms.0),
                Action::Bandwidth { .. } => decision.bandwidths.extend(state.bandwidth.clone()),
                _ if decision.hit.is_some() => continue,
                _ => decision.hit = Some(hit),
            }
            state.fired += 1;
            if let Action::Hide { .. } = rule.action {
                *state.hidden.entry(summary.key.clone()).or_default() += 1;
            }
            // An action that modifies the response may turn out to have no effect, so `inject` logs
            // it once the response is known.
            if !rule.action.changes_answer() {
                self.log(hit, summary);
            }
        }
        decision
    }

    /// Reverts the counters of a rule that fired without effect, because the response had nothing
    /// to hide, omit, slow down or cut.
    pub(super) fn undo_hit(&self, hit: Hit<'_>, summary: &RequestSummary) {
        let state = &mut self.states.lock()[hit.index];
        state.fired -= 1;
        if let Some(reads) = state.hidden.get_mut(&summary.key) {
            *reads -= 1;
            if *reads == 0 {
                state.hidden.remove(&summary.key);
            }
        }
    }

    pub(crate) fn counts(&self) -> Vec<FaultCount> {
        let states = self.states.lock();
        let mut counts = Vec::new();
        for (index, (rule, state)) in self.rules.iter().zip(states.iter()).enumerate() {
            counts.push(FaultCount {
                position: index + 1,
                rule: rule.name.clone(),
                matcher: rule.matcher.clone(),
                action: rule.kind,
                matched: state.matched,
                fired: state.fired,
            });
        }
        counts
    }

    /// Logs that a rule had an effect.
    pub(super) fn log(&self, hit: Hit<'_>, summary: &RequestSummary) {
        tracing::info!(
            rule = ?hit.rule.name,
            action = hit.rule.kind,
            nth = hit.nth,
            method = %summary.method,
            key = ?summary.key,
            "fault"
        );
    }
}

impl RuleState {
    fn new(rule: &Rule, seed: u64) -> Self {
        let bandwidth = match rule.action {
            Action::Bandwidth {
                bytes_per_second: Bounded(speed),
            } => Some(Arc::new(Bandwidth::new(speed))),
            _ => None,
        };
        Self {
            matched: 0,
            fired: 0,
            random: SmallRng::seed_from_u64(seed),
            tokens: f64::INFINITY,
            refilled_at: Duration::ZERO,
            hidden: HashMap::new(),
            bandwidth,
        }
    }

    /// Whether a rule fires on the match that was just counted.
    fn is_due(&mut self, when: &Trigger, since_start: Duration) -> bool {
        match when {
            Trigger::Always => true,
            Trigger::Nth(nth) => nth.contains(&Bounded(self.matched)),
            Trigger::Every(every) => self.matched.is_multiple_of(every.0),
            Trigger::Probability(probability) => self.random.random_bool(*probability),
            Trigger::Above(per_second) => !self.take_token(per_second.0 as f64, since_start),
        }
    }

    /// Refills the token bucket and takes a token. Returns false if there is none.
    fn take_token(&mut self, per_second: f64, since_start: Duration) -> bool {
        let gained = since_start.saturating_sub(self.refilled_at).as_secs_f64() * per_second;
        self.tokens = (self.tokens + gained).min(per_second);
        self.refilled_at = since_start;
        if self.tokens < 1.0 {
            return false;
        }
        self.tokens -= 1.0;
        true
    }

    /// Whether a `hide` rule has used up its `reads` for `key`; false for any other action.
    fn has_hidden_enough(&self, action: &Action, key: &str) -> bool {
        match action {
            Action::Hide {
                reads: Bounded(reads),
            } => self.hidden.get(key).is_some_and(|hidden| hidden >= reads),
            _ => false,
        }
    }
}
