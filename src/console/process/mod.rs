//! How this process is stopped, and how it starts its children.

pub(crate) mod child;
pub(crate) mod first_process;
pub mod signals;
mod stop_signals;
