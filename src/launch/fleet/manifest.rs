//! The object that says who leads a run, and which phase the run is in. Only the leader writes it.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use super::run::{MANIFEST, Run};
use super::{HeartbeatMonitor, POLL, pause};
use crate::exit::Failure;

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
    /// The number of the latest roll call.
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
pub(super) async fn is_over(run: &Run) -> bool {
    match run.read::<Manifest>(MANIFEST).await {
        Ok(Some(manifest)) => manifest.phase == Phase::Ended,
        Ok(None) | Err(_) => false,
    }
}

/// Fails if the run's leader is alive. Unless the run has ended, this watches the manifest for as
/// long as a host may be silent.
pub(super) async fn refuse_live(run: &Run) -> Result<(), Failure> {
    // The monitor always gets the same beat, and so serves only as a timeout. The loop itself
    // detects a heartbeat, as any change of the manifest's body.
    const SAME_BEAT: u64 = 0;
    let mut heartbeat = HeartbeatMonitor::default();
    let mut first_body = None;
    while let Some(body) = run.get(MANIFEST).await? {
        let manifest: Value = serde_json::from_slice(&body).unwrap_or_default();
        if manifest["phase"] == "ended" || heartbeat.has_stopped(SAME_BEAT) {
            break;
        }
        let first_body = first_body.get_or_insert_with(|| body.clone());
        if *first_body != body {
            let leader = manifest["leader"].as_str().unwrap_or_default();
            return Err(Failure::runtime(format!(
                "{run} is still in progress; wait, or stop its leader {leader}"
            )));
        }
        pause(POLL).await;
    }
    Ok(())
}
