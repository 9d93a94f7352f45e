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

/// Opens a new connection to the table `t`, with notifications.
async fn listening(bucket: &Arc<Mutex<Bucket>>) -> Lake {
    let (_connection, store) = connect(bucket, 60 * SECOND).await;
    Lake::new(&store, "t".parse().unwrap()).unwrap()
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
    let notified = run_seeded(0, commits_and_lists(Stream::Works));
    let unnotified = run_seeded(0, commits_and_lists(Stream::Silent));

    let both = format!("{notified:?} {unnotified:?}");
    assert!(notified.commits < 50, "{both}");
    assert!(unnotified.commits < 50, "{both}");
    assert!(notified.lists + 30 < unnotified.lists, "{both}");
}

#[derive(Debug)]
struct GroupCost {
    commits: u64,
    lists: usize,
}

/// What three producers need to commit 40 batches each.
async fn commits_and_lists(stream: Stream) -> GroupCost {
    let bucket = bucket(stream, 5);
    let mut producers = Vec::new();
    for _ in 0..3 {
        let options = ProducerOptions {
            group_commit: Some(INTERVAL),
            ..ProducerOptions::default()
        };
        let lake = listening(&bucket).await;
        producers.push(Producer::open(&lake, options).await.unwrap());
    }

    let mut sending = Vec::new();
    for (index, producer) in (0..).zip(producers) {
        sending.push(send_singly(producer, 40 * index..40 * (index + 1)));
    }
    let commits = join_all(sending).await.iter().sum();
    assert_eq!(bucket.lock().ledger.committed.len(), 120);

    let mut sent = Counts::default();
    sent.add(&bucket.lock().requests);
    GroupCost {
        commits,
        lists: sent.lists,
    }
}

/// Sends each message in a batch of its own, and returns how many commits the producer has made.
async fn send_singly(mut producer: Producer, numbers: Range<u64>) -> u64 {
    for number in numbers {
        let batch = Batch::from_iter([ledger::message(number)]);
        producer.append(batch).await.unwrap();
        sleep(INTERVAL).await;
    }
    producer.finish().await.unwrap().commits
}
