//! Workers follow each other with other options, in the middle of retries. One message is bad.

use std::collections::BTreeSet;

use super::*;

const BAD: &str = "bad.0";

#[test]
fn seeds_only_the_bad_message_becomes_a_dead_letter_and_soon() {
    for_seeds(20, async |random, bucket| {
        let operator = queue(bucket).await;
        let mut messages =
            Vec::from_iter((0..random.random_range(3..20)).map(|key| format!("{key}.0")));
        let mut open = BTreeSet::from_iter(messages.clone());
        messages.insert(random.random_range(0..messages.len()), BAD.to_owned());
        for file in messages.chunks(pick(random, &[7, 20])) {
            send(&operator, file).await;
        }
        let (kind, is_fatal) = (
            pick(random, &[Exclusive, Failover, Shared, KeyShared]),
            random.random_bool(0.4),
        );
        let (limit, start) = (
            random.random_range(0..4),
            pick(random, &[StartAt::Earliest, StartAt::Snapshot]),
        );
        // The operator sets the limit only after the first workers.
        let (unlimited, mut attempts) = (random.random_range(0..3), 0);
        for worker in 0..60 {
            let (connection, lake) = table(bucket).await;
            let mut builder = Queue::from_checked(lake)
                .subscription("s")
                .subscription_type(kind)
                .start(start)
                .nack_delay(SECOND / 10);
            if worker >= unlimited {
                builder = builder.max_redeliveries(limit);
            }
            if random.random_bool(0.3) {
                builder = builder.max_backoff(SECOND);
            }
            let (mut handler, mut has_crashed) = (builder.open().await.unwrap(), false);
            let (end, most) = (
                Instant::now() + SECOND * pick(random, &[0, 1, 3]),
                pick(random, &[1, 4, 100]),
            );
            while !has_crashed
                && let Ok(batch) = tokio::time::timeout_at(end, handler.receive_batch(most)).await
            {
                let batch = batch.unwrap();
                if texts(&batch).iter().any(|text| text == BAD) {
                    (attempts, has_crashed) = (attempts + u32::from(worker >= unlimited), is_fatal);
                    connection.freeze(if is_fatal { Frozen::Now } else { Frozen::No });
                    batch.nack();
                } else {
                    open.retain(|text| !texts(&batch).contains(text));
                    batch.ack();
                }
            }
            if has_crashed {
                drop(handler);
                sleep(4 * SECOND).await;
            } else {
                handler.close().await.unwrap();
            }
            let allowed = if is_fatal { 4 } else { limit.max(1) + 1 };
            require(
                attempts <= allowed,
                format!("{kind}, limit {limit}, fatal {is_fatal}: {attempts} attempts"),
            )?;
            if !has_crashed && operator.statistics("s").await.unwrap().backlog == 0 {
                break;
            }
        }
        let dead = read_all(operator.dead_letters().unwrap().consumer()).await;
        require(
            dead == [BAD] && open.is_empty(),
            format!("{kind}, limit {limit}: {dead:?} are dead, and {open:?} never came"),
        )
    });
}

#[test]
fn seeds_a_retry_holds_up_no_other_key() {
    for_seeds(20, async |random, bucket| {
        let queue = queue(bucket).await;
        let builder = queue
            .subscription("s")
            .subscription_type(pick(random, &[Exclusive, Shared, KeyShared]));
        let builder = builder.max_redeliveries(random.random_range(1..10));
        send(&queue, &["retry.0", "long.0"]).await;
        let mut handler = builder.clone().open().await.unwrap();
        handler.receive().await.unwrap().nack_after(8 * SECOND);
        for _ in 0..random.random_range(0..3) {
            handler.close().await.unwrap();
            handler = builder.clone().open().await.unwrap();
        }
        let _held = handler.receive().await.unwrap();
        sleep(random.random_range(SECOND..12 * SECOND)).await;
        send(&queue, &["free.0"]).await;
        for _ in 0..2 {
            handler
                .receive_timeout(10 * SECOND)
                .await
                .unwrap()
                .ok_or("a message waits for another key")?
                .ack();
        }
        Ok(())
    });
}
