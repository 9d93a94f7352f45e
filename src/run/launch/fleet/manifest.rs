//! The object that says who leads a run, and which phase the run is in. Only the leader writes it.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use super::run::{MANIFEST, RunPrefix};
use super::{POLL, SILENCE, pause};
use crate::base::exit::Failure;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// The leader's build of s3mq. Every build must be able to read this field.
    pub(super) build: String,
    /// A random id, by which the leader recognises its own manifest.
    pub(super) id: Uuid,
    /// The leader's name, for error messages.
    pub(super) leader: String,
    /// The leader's heartbeat, which counts its writes of the manifest.
    pub(super) beat: u64,
    /// The number of the latest roll call, by which the leader asks which workers are still alive.
    #[serde(default)]
    pub(super) call: u64,
    pub(super) phase: Phase,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// The leader waits for workers.
    Gathering,
    /// The leader has chosen the workers with these ids.
    Running(Vec<Uuid>),
    Ended,
}

/// Whether the manifest can be read, and says that the run has ended.
pub(super) async fn is_over(run: &RunPrefix) -> bool {
    match run.read::<Manifest>(MANIFEST).await {
        Ok(Some(manifest)) => manifest.phase == Phase::Ended,
        Ok(None) | Err(_) => false,
    }
}

/// Fails if the run's leader is alive. A live leader changes the manifest with each heartbeat, so
/// this watches the manifest for changes during the heartbeat timeout, [`SILENCE`].
pub(super) async fn refuse_live(run: &RunPrefix) -> Result<(), Failure> {
    let Some(first) = read_unless_ended(run).await? else {
        return Ok(());
    };

    // Count polls instead of elapsed time, so that an outage of the store doesn't make the leader
    // look dead.
    let mut polls = 1;
    while POLL * polls < SILENCE {
        pause(POLL).await;
        polls += 1;
        let Some(current) = read_unless_ended(run).await? else {
            return Ok(());
        };
        if current != first {
            let leader = current["leader"].as_str().unwrap_or_default();
            return Err(Failure::runtime(format!(
                "{run} is still in progress; wait, or stop its leader {leader}"
            )));
        }
    }
    Ok(())
}

/// Reads the manifest; `None` if there is none, or if the run has ended. The manifest stays
/// untyped, because another build may have written it.
async fn read_unless_ended(run: &RunPrefix) -> Result<Option<Value>, Failure> {
    let Some(body) = run.get(MANIFEST).await? else {
        return Ok(None);
    };
    let manifest: Value = serde_json::from_slice(&body).unwrap_or_default();
    if manifest["phase"] == "ended" {
        return Ok(None);
    }
    Ok(Some(manifest))
}
