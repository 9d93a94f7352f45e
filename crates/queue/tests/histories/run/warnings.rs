//! Records the queue's warnings, and the panics of its background tasks, which tokio would hide.

use std::cell::RefCell;
use std::fmt::Debug;
use std::panic;
use std::sync::{Arc, Once};

use parking_lot::Mutex;
use s3mq_testkit::bucket::Bucket;
use tracing::field::Field;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::record::{Record, Warning};

thread_local! {
    /// The bucket of the history that this thread runs.
    static BUCKET: RefCell<Option<Arc<Mutex<Bucket<Record>>>>> = const { RefCell::new(None) };
}

/// Ends the recording when it is dropped.
pub(super) struct Recording;

pub(super) fn record_in(bucket: &Arc<Mutex<Bucket<Record>>>) -> Recording {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(install_hooks);
    BUCKET.set(Some(bucket.clone()));
    Recording
}

impl Drop for Recording {
    fn drop(&mut self) {
        BUCKET.take();
    }
}

fn install_hooks() {
    let subscriber = tracing_subscriber::registry().with(LevelFilter::WARN);
    tracing::subscriber::set_global_default(subscriber.with(Warnings)).unwrap();

    let print_panic = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        print_panic(panic);
        with_record(|record| record.errors.push(panic.to_string()));
    }));
}

fn with_record(change: impl FnOnce(&mut Record)) {
    if let Some(bucket) = BUCKET.with_borrow(Clone::clone) {
        let mut bucket = bucket.try_lock().expect("the recording itself has failed");
        change(&mut bucket.ledger);
    }
}

struct Warnings;

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if !event.metadata().target().starts_with("s3mq") {
            return;
        }
        let mut text = String::new();
        event.record(&mut |_: &Field, value: &dyn Debug| text += &format!("{value:?}"));
        with_record(|record| {
            let at = record.note(format!("warning: {text}"));
            record.warnings.push(Warning { at, text });
        });
    }
}
