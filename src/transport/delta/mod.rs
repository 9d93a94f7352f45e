//! Delta Lake tables on an S3 store.

mod backlog;
mod builders;
mod consumer;
mod delivery;
pub(crate) mod floor;
mod handlers;
mod link;
mod preload;
mod queue_errors;
mod receiver;
mod sender;
mod steady;
mod store_errors;
mod subscriber;
mod table;
mod tables;
mod test_messages;
mod upkeep;

pub(crate) use preload::Preload;
pub(crate) use store_errors::{connect_offering_creation, connect_store};
pub(crate) use table::{Table, table_of};
pub(crate) use tables::{Tables, fault_counts};
