//! The options that give a bench's figures in production.

use crate::model::config::{CommitInterval, value_name};
use crate::model::result::RunInfo;
use s3mq_queue::{ConsumerOptions, DataCompression, DataEncoding, ProducerOptions};

/// A sentence with the commands and one with the calls of the library. They name the commit interval, and otherwise what
/// isn't the default.
pub(super) fn in_production(info: &RunInfo) -> Vec<String> {
    let run = &info.run;
    let (interval, duration) = match run.commit.autocommit_duration_ms {
        CommitInterval::Ms(ms) => (format!("{ms}ms"), format!("Duration::from_millis({ms})")),
        CommitInterval::Auto => ("auto".to_owned(), "Duration::ZERO".to_owned()),
    };
    let mut commands = format!("s3mq send --commit-interval {interval}");
    let mut calls = format!("queue.producer().commit_interval({duration})");
    if run.group_commit.is_on() {
        commands += " --group-commit";
        calls += ".group_commit(true)";
    }
    let (compression, encoding) = (info.message.data_compression, info.message.data_encoding);
    if compression != DataCompression::None {
        commands += &format!(" --data-compression {}", value_name(&compression));
        calls += &format!(".compression(DataCompression::{compression:?})");
    }
    if encoding != DataEncoding::Plain {
        calls += &format!(".encoding(DataEncoding::{encoding:?})");
    }
    let checkpoints = run.checkpoint.checkpoint_interval;
    if checkpoints != ProducerOptions::default().checkpoint_interval {
        calls += &format!(".checkpoint_interval({checkpoints})");
    }
    let hedging = if info.hedging { "" } else { " --no-hedging" };
    commands += hedging;
    if let Some(kept) = run.retention.retention {
        commands += &format!(", with s3mq maintain --retention {kept}s");
        calls += &format!(".retention(Duration::from_secs({}))", kept.as_f64().ceil());
    }
    if let Some(subscribed) = run.subscription.subscribed(ConsumerOptions::default()) {
        let (name, kind) = (subscribed.name, subscribed.options.subscription_type);
        commands += &format!("; s3mq receive --subscription {name} --subscription-type {kind}{hedging}");
        calls += &format!("; queue.subscription(\"{name}\").subscription_type(SubscriptionType::{kind:?})");
    }
    if !info.hedging {
        calls += "; Queue::builder(url).hedging(false)";
    }
    vec![format!("In production: {commands}."), format!("In the library: {calls}.")]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tests::info_of;

    #[test]
    fn what_a_bench_chose_itself_is_named_too() {
        let plain = [
            "In production: s3mq send --commit-interval auto.",
            "In the library: queue.producer().commit_interval(Duration::ZERO).",
        ];
        assert_eq!(in_production(&info_of("--autocommit-duration-ms auto")), plain);
        let flags = "--producers 6 --autocommit-duration-ms 500 --retention 1h --data-compression zstd --subscription a \
                     --subscription-type key_shared";
        let all = [
            "In production: s3mq send --commit-interval 500ms --group-commit --data-compression zstd, with s3mq maintain \
             --retention 3600s; s3mq receive --subscription a --subscription-type key_shared.",
            "In the library: queue.producer().commit_interval(Duration::from_millis(500)).group_commit(true)\
             .compression(DataCompression::Zstd).retention(Duration::from_secs(3600)); queue.subscription(\"a\")\
             .subscription_type(SubscriptionType::KeyShared).",
        ];
        assert_eq!(in_production(&info_of(flags)), all);
    }
}
