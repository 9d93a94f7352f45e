//! This process and its machine. What differs between operating systems is in [`s3mq_system`].

pub(crate) mod first_process;
pub mod machine;
mod pauses;
pub mod signals;
mod stop_signals;
