//! Gives a role's settings to the builders with which users open producers and consumers.

use crate::spec::TableSpec;
use crate::spec::client::Client;
use crate::spec::options::{FormatArgs, Subscribed};
use crate::spec::settings::{ConsumerSettings, ProducerSettings};
use s3mq_queue::measure::Poll;
use s3mq_queue::{ConsumerBuilder, ProducerBuilder, Queue, SubscriptionBuilder};

pub(super) fn producer(
    queue: &Queue,
    table: &TableSpec,
    settings: &ProducerSettings,
) -> ProducerBuilder {
    let spec = &settings.spec;
    // The pattern names every option, so that the compiler asks what a new one sets.
    let FormatArgs {
        data_encoding,
        data_compression,
    } = table.format_args(&spec.topic);
    let mut builder = queue
        .producer()
        .id(settings.producer_id)
        .commit_interval(table.commit_interval.as_duration())
        .encoding(data_encoding)
        .compression(data_compression)
        .append_to_existing(settings.append_to_existing)
        .stamps(settings.anchor.clone());

    if let Some(is_on) = spec.group_commit().as_option() {
        builder = builder.group_commit(is_on);
    }
    if table.given_checkpoint_interval.is_some() || table.client() == Client::Deltalake {
        builder = builder.checkpoint_interval(table.checkpoint_interval());
    }

    if let Some(rows) = spec.rows() {
        builder = builder.schema(rows.table.schema.clone());
        if let Some(column) = &rows.table.key {
            builder = builder.key(column);
        }
        return builder;
    }
    if settings.records.is_some() {
        builder = builder.with_due_times();
    }
    builder.keys(spec.has_keys())
}

pub(super) fn consumer(
    queue: &Queue,
    table: &TableSpec,
    settings: &ConsumerSettings,
) -> ConsumerBuilder {
    let flow = &settings.flow;
    let mut builder = queue
        .consumer()
        .start(settings.start)
        // A test message's due time is in `data`, even if the table has further columns.
        .rows(false)
        .skip_change_commits(flow.skip_change_commits)
        .ignore_removes(flow.ignore_removes)
        .max_inflight_messages(flow.max_inflight_messages as usize)
        .stamps(settings.anchor.clone());
    if let Some(bytes) = flow.max_inflight_bytes {
        builder = builder.max_inflight_bytes(bytes as usize);
    }
    match table.polling() {
        Poll::Adaptive { expected } => builder.commit_interval(expected),
        Poll::Fixed { interval } => builder.poll_interval(interval),
    }
}

pub(super) fn subscription(
    builder: SubscriptionBuilder,
    subscribed: &Subscribed,
) -> SubscriptionBuilder {
    let mut builder = builder
        .subscription_type(subscribed.subscription_type)
        .ack_interval(subscribed.ack_interval)
        .nack_delay(subscribed.nack_delay)
        .max_ack_holes(subscribed.max_ack_holes)
        .max_delivery(subscribed.max_entries, subscribed.max_read_bytes);
    if let Some(lease) = subscribed.lease {
        builder = builder.lease(lease);
    }
    if let Some(timeout) = subscribed.ack_timeout {
        builder = builder.ack_timeout(timeout);
    }
    if let Some(redeliveries) = subscribed.max_redeliveries {
        builder = builder.max_redeliveries(redeliveries);
    }
    builder
}

#[cfg(test)]
mod tests {
    use s3mq_queue::SubscriptionType;
    use s3mq_queue::admin::s3::connect;
    use s3mq_queue::storage::Config;

    use super::*;
    use crate::spec::tests::info_of;

    #[s3mq_testkit::test]
    async fn the_defaults_of_a_subscription_are_those_of_the_library() {
        // No request is sent.
        let config = Config::of_server("http://127.0.0.1:1", "s3mq", "key", "secret").unwrap();
        let store = connect(config, |_| None).await.unwrap();
        let queue = Queue::at(&store, "t".parse().unwrap()).unwrap();
        let library = queue.subscription("a");
        let library = library.subscription_type(SubscriptionType::Exclusive);
        let subscribed = info_of("--subscription a").spec.subscribed().remove(0);

        let ours = subscription(library.clone(), &subscribed);

        assert_eq!(format!("{ours:?}"), format!("{library:?}"));
    }
}
