//! Resource usage and facts about the machine. Code that is specific to an operating system is in
//! [`s3mq_system`].

pub(crate) mod machine;
mod pauses;
