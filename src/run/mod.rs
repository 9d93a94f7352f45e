//! Makes runs: `bench` chooses and supervises them, `launch` starts their processes, and `roles` is
//! what those processes do.

pub(crate) mod bench;
pub(crate) mod launch;
pub(crate) mod roles;
