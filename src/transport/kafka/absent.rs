//! A stub for builds without the `kafka` feature. Creating a `Cluster` fails with an error that
//! says how to build with Kafka.

use super::Transport;
use super::delta::Table;
use crate::base::exit::Failure;
use crate::spec::info::RunInfo;
use crate::spec::kafka::{KafkaArgs, KafkaInfo};
use crate::spec::options::Cleanup;
use crate::transport::profile::Source;

/// This type has no values, so its methods can never be called.
pub(crate) enum Cluster {}

impl Cluster {
    pub(crate) fn new(_: &KafkaArgs) -> Result<Self, Failure> {
        Err(Failure::usage(
            "this s3mq was built without Kafka; build it with `--features kafka`",
        ))
    }

    pub(crate) fn of_variant(args: &KafkaArgs) -> Result<Self, Failure> {
        Self::new(args)
    }

    pub(crate) fn for_worker(args: &KafkaArgs) -> Result<Self, Failure> {
        Self::new(args)
    }

    pub(crate) fn for_child(_: &KafkaInfo) -> Result<Self, Failure> {
        Self::new(&KafkaArgs::default())
    }

    pub(crate) fn child_environment(&self) -> Vec<(String, String)> {
        match *self {}
    }

    pub(crate) fn describe(&self) -> String {
        match *self {}
    }

    pub(crate) async fn open(
        &self,
        _: &RunInfo,
        _cleanup: Cleanup,
    ) -> Result<(KafkaInfo, Box<dyn Transport>), Failure> {
        match *self {}
    }

    pub(crate) fn topic(&self, _: &str) -> Result<Table, Failure> {
        match *self {}
    }

    pub(crate) async fn inspect(&self, _: &str) -> Result<Box<dyn Source>, Failure> {
        match *self {}
    }

    pub(crate) async fn check(&self) -> Result<(), Failure> {
        match *self {}
    }

    pub(crate) async fn clean(
        &self,
        _: impl FnOnce(&[String]) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        match *self {}
    }
}
