//! Why a command failed, and its exit code.

use crate::base::exit::Exit;
pub use crate::base::exit::Failure;
use crate::run::bench::BenchError;
use s3mq_server::ServerError;

impl From<ServerError> for Failure {
    fn from(error: ServerError) -> Self {
        Self::runtime(error.to_string())
    }
}

impl From<BenchError> for Failure {
    fn from(error: BenchError) -> Self {
        let exit = match error {
            BenchError::Failed(failure) => return failure,
            _ if error.is_interruption() => Exit::Interrupted,
            BenchError::AfterLoss { .. } => Exit::Failed,
            _ if error.loss().is_some() => Exit::Lossy,
            _ => Exit::Failed,
        };
        Self {
            exit,
            message: error.to_string(),
        }
    }
}
