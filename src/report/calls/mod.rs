//! The calls that open a producer and a consumer with the settings of a run, so that a user can get
//! the same figures in production. The fixed programs in `examples/` show the rest.

mod deltalake;
mod library;
#[cfg(test)]
mod tests;

use crate::judge::ResultSet;
use crate::judge::lead::Theme;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::spec::client::Client;

/// The calls of one client.
pub(super) struct Calls {
    pub(super) client: Client,
    /// The name of the run whose settings they have.
    pub(super) run_name: String,
    pub(super) listings: Vec<Listing>,
    /// Sentences on what the calls leave to the user's program.
    pub(super) notes: Vec<String>,
}

/// The calls in one language.
pub(super) struct Listing {
    pub(super) language: &'static str,
    pub(super) code: String,
}

/// A run that passes, and its sweep.
#[derive(Clone, Copy)]
struct Pass<'a> {
    sweep: &'a Sweep,
    run: &'a Run,
}

impl Calls {
    /// The calls of each client that has a passing run. After a loss there are none, because no
    /// settings can then be recommended.
    pub(super) fn of_each_client(results: &ResultSet) -> Vec<Self> {
        let mut all = Vec::new();
        for client in [Client::S3mq, Client::Deltalake] {
            if let Some(pass) = pass_to_show(results, client) {
                all.extend(Self::new(pass, &results.sweeps));
            }
        }
        all
    }

    /// Returns `None` for a run on Kafka, and for a stored run of several tables, which no client
    /// offers.
    fn new(pass: Pass, sweeps: &[Sweep]) -> Option<Self> {
        let info = &pass.run.info;
        let table = info.spec.table()?;
        if info.spec.topic.tables > 1 {
            return None;
        }
        let client = table.client();
        let (listings, notes) = match client {
            Client::S3mq => (library::listings(info, table), library::notes(&info.spec)),
            Client::Deltalake => (
                vec![deltalake::listing(&info.spec, table)],
                deltalake::notes(&info.spec, table),
            ),
        };
        Some(Self {
            client,
            run_name: pass.sweep.name_of_run(sweeps, pass.run.rate()),
            listings,
            notes,
        })
    }
}

/// The run of `client` that the answer takes, or else its cheapest pass.
fn pass_to_show(results: &ResultSet, client: Client) -> Option<Pass<'_>> {
    let conclusion = &results.conclusion;
    let lead = conclusion.lead?;
    if lead.theme == Theme::Loss || !conclusion.lost_runs.is_empty() {
        return None;
    }

    let mut passes = Vec::new();
    for sweep in &results.sweeps {
        for run in sweep.runs() {
            if run.info.spec.client() == Some(client) && run.assessment.passes() {
                passes.push(Pass { sweep, run });
            }
        }
    }
    // A lower rate is always cheaper, so only the passes of one rate are compared: the answer's
    // rate, or else the client's highest.
    let rates = passes.iter().map(|pass| pass.run.rate());
    let rate = rates.max_by_key(|&rate| (rate == lead.rate, rate))?;
    passes.retain(|pass| pass.run.rate() == rate);

    let mut taken = conclusion.picks();
    if lead.theme == Theme::Usual {
        taken.push(lead.sweep);
    }
    for index in taken {
        let sweep = &results.sweeps[index];
        if let Some(pass) = passes.iter().find(|pass| std::ptr::eq(pass.sweep, sweep)) {
            return Some(*pass);
        }
    }
    let usd = |pass: &Pass| pass.run.cost.ranked_usd();
    passes.into_iter().min_by(|a, b| usd(a).total_cmp(&usd(b)))
}
