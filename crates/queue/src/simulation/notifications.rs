//! The requests that notifications and prefetches save.

use futures::future::join_all;
use s3mq_testkit::bucket::Stream;

use super::*;

const INTERVAL: Duration = Duration::from_millis(100);

fn bucket(stream: Stream, put_ms: u64) -> Arc<Mutex<Bucket>> {
    let bucket = Arc::<Mutex<Bucket>>::default();
    bucket.lock().notifications.stream = stream;
    bucket.lock().put_delay = Duration::from_millis(put_ms);
    bucket
}

async fn listening(bucket: &Arc<Mutex<Bucket>>) -> Lake {
    Lake::new(&connect(bucket, 60 * SECOND).await.1, "t".parse().unwrap()).unwrap()
}

#[test]
fn a_file_is_fetched_before_its_commit_and_not_delivered_without_it() {
    for stream in [Stream::Works, Stream::NotOffered] {
        run_seeded(0, async {
            // Commits take long, so that a consumer has the time to fetch each file before its
            // commit.
            let bucket = bucket(stream, 30);
            // A consumer guesses names only where GETs are slow.
            bucket.lock().other_delay = Duration::from_millis(4);
            let (connection, writer) = table(&bucket).await;
            let mut producer = Producer::open(&writer, ProducerOptions::default())
                .await
                .unwrap();
            let options = ConsumerOptions {
                poll: Poll::Adaptive { expected: INTERVAL },
                ..Default::default()
            };
            let mut consumer = Consumer::open(&listening(&bucket).await, options)
                .await
                .unwrap();
            let mut ticks = tokio::time::interval(INTERVAL);
            for _ in 0..10 {
                ticks.tick().await;
                producer
                    .append(Batch::from_iter(["committed"]))
                    .await
                    .unwrap();
                consumer.next().await.unwrap();
            }
            ticks.tick().await;
            connection.freeze(Frozen::BeforeACommit);
            bucket.lock().requests.clear();
            producer
                .append(Batch::from_iter(["never committed"]))
                .await
                .unwrap();
            assert!(timeout(10 * SECOND, consumer.next()).await.is_err());

            let requests = &bucket.lock().requests;
            let mut requests = requests.iter();
            let file = requests
                .find_map(|request| request.split_once(": PUT ")?.1.split(' ').next())
                .unwrap();
            assert!(file.ends_with(".parquet"), "{file}");
            assert!(
                requests.any(|later| later.contains(&format!(": GET {file}"))),
                "{stream:?}"
            );
        });
    }
}

#[test]
fn a_leader_lists_only_if_notifications_fail() {
    let [notified, unnotified] =
        [Stream::Works, Stream::Silent].map(|stream| run_seeded(0, commits_and_lists(stream)));
    assert!(
        notified.0.max(unnotified.0) < 50 && notified.1 + 30 < unnotified.1,
        "{notified:?} {unnotified:?}"
    );
}

/// What three producers need to commit 40 batches each.
async fn commits_and_lists(stream: Stream) -> (u64, usize) {
    let (bucket, mut producers) = (bucket(stream, 5), Vec::new());
    for _ in 0..3 {
        let options = ProducerOptions {
            group_commit: Some(INTERVAL),
            ..ProducerOptions::default()
        };
        producers.push(
            Producer::open(&listening(&bucket).await, options)
                .await
                .unwrap(),
        );
    }
    let send = |(mut producer, index): (Producer, u64)| async move {
        for number in 40 * index..40 * (index + 1) {
            producer
                .append(Batch::from_iter([ledger::message(number)]))
                .await
                .unwrap();
            sleep(INTERVAL).await;
        }
        producer.finish().await.unwrap().commits
    };
    let commits = join_all(producers.into_iter().zip(0..).map(send))
        .await
        .iter()
        .sum();
    assert_eq!(bucket.lock().ledger.committed.len(), 120);
    let mut sent = Counts::default();
    sent.add(&bucket.lock().requests);
    (commits, sent.lists)
}
