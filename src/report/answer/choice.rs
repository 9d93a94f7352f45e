//! Words the choice among clients and Kafka: which to take, and which of them meet the objective.

use super::Body;
use super::explain::Focus;
use super::money::rows::bill_remark;
use super::money::{CostFinding, obstacle_clause};
use super::variants::clauses::sustained_clause;
use super::wording::verb;
use crate::base::amounts::{dollars_between, listed};
use crate::cost::{Condition, Pick, Recommendation};
use crate::judge::assessment::Decision;
use crate::judge::choice::Choice;
use crate::judge::result_set::ResultSet;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::judge::variants::is_store_beside_kafka;
use crate::spec::setting::Setting;
use crate::spec::variant::distinct;

const BY_SPEED: &str = "where the costs don't decide, the lower p99 does";

impl Body {
    /// `on_store` is the store's best run at the rate of the choice.
    pub(super) fn of_choice(choice: &Choice, on_store: Focus, results: &ResultSet) -> Option<Self> {
        let sweeps = &results.sweeps;
        let words = ChoiceWords { choice, sweeps };
        let mut body;
        if is_store_beside_kafka(sweeps) {
            body = Self::beside_kafka(on_store, &sweeps[1])?;
            body.findings.costs = None;
            // With several rates, that verdict says up to which one each side passes.
            if !words.has_several_rates() {
                body.verdict = words.standings(results);
            }
        } else {
            body = Self::of_each_variant(&on_store, sweeps, &results.conclusion.contests);
            body.verdict = words.standings(results);
            if words.has_several_rates() {
                body.facts.push(sustained_clause(sweeps));
            }
        }
        body.recommendation = words.recommendation();

        let findings = &mut body.findings;
        if let Some(obstacle) = choice.obstacle {
            findings.conditions.add(obstacle_clause(obstacle));
        }
        if let Some(recommendation) = &choice.recommendation {
            if recommendation
                .picks()
                .any(|pick| pick.is_by_speed && pick.usd.is_some())
            {
                findings.conditions.add(BY_SPEED);
            }
            for note in notes_on_conditions(recommendation) {
                findings.conditions.add(note);
            }
        }
        Some(body)
    }
}

/// A note for each condition that the headline has no room for. Those on the store have notes of
/// their own.
pub(super) fn notes_on_conditions(recommendation: &Recommendation) -> Vec<String> {
    let mut notes = Vec::new();
    let fallback = recommendation.fallback.as_ref();
    let named = fallback.and_then(|fallback| fallback.cluster);
    for &condition in &recommendation.other_conditions {
        if condition != Condition::PricedStoreMeetsObjective && Some(condition) != named {
            let clause = if_clause(condition);
            notes.push(format!("the choice also depends on whether {clause}"));
        }
    }
    notes
}

/// A condition as a clause that follows "if".
pub(super) fn if_clause(condition: Condition) -> &'static str {
    match condition {
        Condition::NeedsTheMachines => "the topic needs the store's machines for itself",
        Condition::RunsTunedCluster => "you already run a tuned cluster",
        Condition::RunsCluster => "you already run a cluster",
        Condition::PricedStoreMeetsObjective => "the priced store meets the objective too",
        Condition::KeptForAMonth => "you keep messages for a month",
        Condition::Uncompressed => "your messages stay uncompressed",
    }
}

/// The words that begin the sentence on the case in which a condition doesn't hold.
pub(super) fn otherwise(condition: Condition) -> &'static str {
    match condition {
        Condition::KeptForAMonth => "with --retention 7d,",
        Condition::Uncompressed => "with --data-compression zstd,",
        _ => "otherwise",
    }
}

struct ChoiceWords<'a> {
    choice: &'a Choice,
    sweeps: &'a [Sweep],
}

impl<'a> ChoiceWords<'a> {
    fn run(&self, index: usize) -> Option<&'a Run> {
        self.sweeps[index].run_at(self.choice.rate)
    }

    fn has_several_rates(&self) -> bool {
        self.sweeps.iter().any(|sweep| sweep.rates.len() > 1)
    }

    /// The clauses that open the headline.
    fn recommendation(&self) -> Vec<String> {
        let mut opening = String::new();
        if self.has_several_rates() {
            opening = format!("at {}/s, ", self.choice.rate.grouped());
        }
        let mut clauses = Vec::new();
        if let Some(reason) = self.choice.undecided_reason {
            if let Some(rival) = self.choice.rival {
                let name = &self.sweeps[rival].name;
                let claim = format!("{opening}{name} would be the choice if it met the objective");
                return vec![reason.qualify(&claim)];
            }
            clauses.push(format!("undecided, since {}", reason.clause()));
            opening += "by these figures, ";
        }

        if let Some(Recommendation { take, fallback, .. }) = &self.choice.recommendation {
            let condition = fallback.as_ref().map(|fallback| fallback.condition);
            let taken = self.pick(take, condition, " a month");
            clauses.extend(taken.map(|clause| opening + &clause));
            if let Some(fallback) = fallback {
                let opening = otherwise(fallback.condition);
                let taken = self.pick(&fallback.pick, fallback.cluster, "");
                clauses.extend(taken.map(|clause| format!("{opening} {clause}")));
            }
        }
        clauses
    }

    /// `take Kafka if you already run a cluster: $43 to $228 a month`.
    fn pick(&self, pick: &Pick, condition: Option<Condition>, unit: &str) -> Option<String> {
        let run = self.run(pick.id)?;
        let is_about_priced_store = condition == Some(Condition::PricedStoreMeetsObjective);

        let mut name = self.sweeps[pick.id].name.clone();
        if let Some(client) = run.measured.client {
            let mut system = client.to_string();
            if is_about_priced_store || !run.is_measured_elsewhere() {
                system += &format!(" on {}", run.priced_store());
            }
            let settings = run
                .info
                .origin
                .variant
                .without(Setting::Client)
                .without(Setting::Transport);
            name = settings.qualify(&system);
        }
        let mut clause = format!("take {name}");
        if let Some(condition) = condition {
            clause += &format!(" if {}", self.condition(condition, run));
        }

        let Some(usd) = pick.usd else {
            if pick.is_by_speed {
                clause += ", since it is faster and the costs can't be compared";
            }
            return Some(clause);
        };
        let mut mark = "";
        let mut remark = String::new();
        if run.measured.has_store() {
            mark = run.cost.mark();
            remark += run.cost.pace();
            if !is_about_priced_store {
                remark += &bill_remark(run);
            }
        } else if run.info.pricing.broker_usd_per_month.is_none()
            && !condition.is_some_and(Condition::is_about_cluster)
        {
            remark += " + machines";
        }
        let amount = dollars_between(usd.lowest, usd.highest);
        Some(format!("{clause}: {mark}{amount}{unit}{remark}"))
    }

    /// Like [`if_clause`], with what is known about the `taken` run and its store.
    fn condition(&self, condition: Condition, taken: &Run) -> String {
        if condition == Condition::PricedStoreMeetsObjective {
            return format!("{} meets the objective too", taken.priced_store());
        }
        if condition == Condition::NeedsTheMachines
            && let Some(&on_store) = self.choice.picks().last()
            && let Some(run) = self.run(on_store)
            && let Some(finding) = CostFinding::of_run(run, &self.sweeps[on_store])
            && finding.costs.break_even_share().is_some()
        {
            let share = finding.break_even_share();
            return format!("the topic would take over {share} of the store's machines");
        }
        if_clause(condition).to_owned()
    }

    /// Says which systems meet the objective: `Kafka meets p99 < 1 s at 500 messages/s, and s3mq
    /// misses it`.
    fn standings(&self, results: &ResultSet) -> String {
        let best = self.best_of_each_system();
        if let [(only, _)] = best[..] {
            return only.verdict();
        }

        let mut runs = best.iter().map(|&(_, run)| run);
        let mut objective = runs.clone().find_map(Run::objective_name);
        if runs.any(|run| run.assessment.fails_despite_objective()) {
            objective = None;
        }
        let objective = objective.as_deref().unwrap_or("the objective");
        let mut goal = format!("{objective} at {} messages/s", self.choice.rate.grouped());

        let mut parts = Vec::new();
        for alike in best.chunk_by(|(_, a), (_, b)| standing(a) == standing(b)) {
            let names: Vec<_> = alike.iter().map(|(_, run)| run.system()).collect();
            let outcome = outcome(alike[0].1, names.len());
            parts.push(format!("{} {outcome} {goal}", listed(&names)));
            goal = "it".to_owned();
        }
        let mut clause = parts.join(", and ");

        let mut contests = results.conclusion.contests.iter();
        if let Some(failed) =
            contests.find(|other| other.winner().is_none() && other.rate != self.choice.rate)
        {
            let fails = verb("fail", failed.decision);
            clause += &format!("; the store {fails} at {}", failed.rate.grouped());
        }
        clause
    }

    /// The best run of each system that carries the topic, the best of all first.
    fn best_of_each_system(&self) -> Vec<(&'a Sweep, &'a Run)> {
        let mut runs = Vec::new();
        for sweep in self.sweeps.iter().filter(|sweep| sweep.carries_topic()) {
            runs.extend(sweep.run_at(self.choice.rate).map(|run| (sweep, run)));
        }
        runs.sort_by_key(|(_, run)| std::cmp::Reverse(standing(run)));

        let mut best = Vec::new();
        for system in distinct(runs.iter().map(|(_, run)| run.system())) {
            best.extend(runs.iter().find(|(_, run)| run.system() == system));
        }
        best
    }
}

/// A key that is higher for the run that has done better against its objective.
fn standing(run: &Run) -> (bool, Decision) {
    (run.assessment.passes(), run.assessment.decision())
}

/// What this many systems do to the objective if they did as `run`: `meets`, `miss` or `may meet`.
fn outcome(run: &Run, systems: usize) -> String {
    let (passes, decision) = standing(run);
    let infinitive = if passes { "meet" } else { "miss" };
    if systems > 1 && decision != Decision::Undecided {
        return infinitive.to_owned();
    }
    verb(infinitive, decision)
}
