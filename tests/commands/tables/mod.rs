//! Tables that other programs write, read or share with s3mq.

mod damaged_state;
mod other_clients;
mod ownership;
mod reading;
mod rows;
mod snippets;
