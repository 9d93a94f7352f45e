//! Signals, resource usage and facts about the machine. Code that is specific to an operating
//! system is in [`s3mq_system`].

pub(crate) mod first_process;
pub mod machine;
mod pauses;
pub mod signals;
mod stop_signals;
