//! The broker of `scripts/with-kafka.sh`, and commands that use it.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::executor::block_on;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::{ClientConfig, Offset, TopicPartitionList};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::harness::{S3mq, s3mq};
use crate::support::processes::wait_for;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn variable(name: &str) -> String {
    std::env::var(name).expect("run this test with scripts/with-kafka.sh")
}

pub(crate) fn file(name: &str) -> String {
    format!("{}/{name}", variable("S3MQ_TEST_KAFKA"))
}

pub(crate) fn config() -> ClientConfig {
    let mut config = ClientConfig::new();
    config
        .set("bootstrap.servers", variable("KAFKA_BOOTSTRAP"))
        .set("allow.auto.create.topics", "false");
    config
        .set("reconnect.backoff.max.ms", "200")
        .set("isolation.level", "read_uncommitted");
    config
}

pub(crate) fn kafka(arguments: &str) -> S3mq {
    at(&variable("KAFKA_BOOTSTRAP"), arguments)
}

pub(crate) fn at(bootstrap: &str, arguments: &str) -> S3mq {
    s3mq(arguments).args(["--transport", "kafka", "--kafka-bootstrap", bootstrap])
}

/// With TLS and SASL, from a file as kcat takes it.
pub(crate) fn as_user(user: &str, arguments: &str) -> S3mq {
    let command = s3mq(arguments).args(["--transport", "kafka", "--kafka-properties", "kcat.conf"]);
    let bootstrap = variable("KAFKA_SECURE_BOOTSTRAP");
    let ca = file("ca.pem");
    let text = format!(
        "# Also for kcat\nmetadata.broker.list={bootstrap}\nsecurity.protocol=SASL_SSL\nssl.ca.location={ca}\n\n\
         sasl.mechanisms=PLAIN\nsasl.username={user}\nsasl.password={user}-secret\n"
    );
    fs::write(command.path("kcat.conf"), text).unwrap();
    command
}

/// The messages that a consumer's summary has as received, lost, duplicated and out of order.
pub(crate) fn account(consumer: &Value) -> [u64; 4] {
    let streams = consumer["integrity"]["streams"].as_array().unwrap();
    ["received", "lost", "duplicated", "out_of_order"].map(|count| {
        streams
            .iter()
            .map(|stream| stream[count].as_u64().unwrap())
            .sum()
    })
}

/// The broker, for one test at a time: tests freeze it, restart it, and look at what is left on it.
pub(crate) struct Broker {
    admin: AdminClient<DefaultClientContext>,
    before: BTreeSet<String>,
    _turn: MutexGuard<'static, ()>,
}

impl Broker {
    pub(crate) fn take() -> Self {
        static TURN: Mutex<()> = Mutex::new(());
        let _turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
        let broker = Self {
            admin: config().create().unwrap(),
            before: BTreeSet::new(),
            _turn,
        };
        Self {
            before: broker.new_names(),
            ..broker
        }
    }

    /// The topics and groups that weren't there when the test began.
    pub(crate) fn new_names(&self) -> BTreeSet<String> {
        let metadata = wait_for("topics", || {
            self.admin.inner().fetch_metadata(None, TIMEOUT).ok()
        });
        let groups = wait_for("groups", || {
            self.admin.inner().fetch_group_list(None, TIMEOUT).ok()
        });
        let topics = metadata.topics().iter().map(|topic| topic.name());
        let names = topics.chain(groups.groups().iter().map(|group| group.name()));
        names
            .filter(|name| !name.starts_with("__") && !self.before.contains(*name))
            .map(str::to_owned)
            .collect()
    }

    #[track_caller]
    pub(crate) fn has_only(&self, names: &[&str]) {
        let names = names.iter().map(|name| name.to_string()).collect();
        wait_for(&format!("only {names:?} of {:?}", self.new_names()), || {
            (self.new_names() == names).then_some(())
        });
    }

    /// Returns the name, which begins with `prefix`.
    pub(crate) fn create_topic(&self, prefix: &str, partitions: i32) -> String {
        self.create_topic_with(prefix, partitions, &[])
    }

    pub(crate) fn create_topic_with(
        &self,
        prefix: &str,
        partitions: i32,
        config: &[(&str, &str)],
    ) -> String {
        let name = format!("{prefix}-{}", rand::random::<u32>());
        let topic = NewTopic {
            config: config.to_vec(),
            ..NewTopic::new(&name, partitions, TopicReplication::Fixed(1))
        };
        block_on(self.admin.create_topics([&topic], &AdminOptions::new()))
            .unwrap()
            .remove(0)
            .unwrap();
        // The broker learns of the topic later, and leads it later still. A batch that is sent
        // before may be overtaken.
        wait_for("the topic", || {
            self.new_names().contains(&name).then_some(())
        });
        for partition in 0..partitions {
            wait_for("a leader", || {
                self.admin
                    .inner()
                    .fetch_watermarks(&name, partition, TIMEOUT)
                    .ok()
            });
        }
        name
    }

    /// Allows `guest` these operations on a topic, and waits until the broker knows.
    pub(crate) fn grant(&self, topic: &str, operations: &[&str]) {
        let mut grant = Command::new(file("java"));
        grant.args([
            "-XX:TieredStopAtLevel=1",
            "org.apache.kafka.tools.AclCommand",
            "--add",
            "--topic",
            topic,
        ]);
        grant.args([
            "--allow-principal",
            "User:guest",
            "--bootstrap-server",
            &variable("KAFKA_BOOTSTRAP"),
        ]);
        grant.args(
            operations
                .iter()
                .flat_map(|operation| ["--operation", operation]),
        );
        assert!(grant.output().unwrap().status.success());

        let mut guest = config();
        guest
            .set("bootstrap.servers", variable("KAFKA_SECURE_BOOTSTRAP"))
            .set("ssl.ca.location", file("ca.pem"));
        guest
            .set("security.protocol", "SASL_SSL")
            .set("sasl.mechanism", "PLAIN");
        guest
            .set("sasl.username", "guest")
            .set("sasl.password", "guest-secret");
        let guest: AdminClient<DefaultClientContext> = guest.create().unwrap();
        wait_for("the permission", || {
            let metadata = guest.inner().fetch_metadata(Some(topic), TIMEOUT).ok()?;
            metadata.topics().first()?.error().is_none().then_some(())
        });
    }

    /// The end of the first partition.
    pub(crate) fn end(&self, topic: &str) -> i64 {
        wait_for("offsets", || {
            self.admin.inner().fetch_watermarks(topic, 0, TIMEOUT).ok()
        })
        .1
    }

    /// Waits until a bench is sending, and returns its topic.
    pub(crate) fn wait_for_messages(&self) -> String {
        let topic = wait_for("a topic", || {
            self.new_names()
                .into_iter()
                .find(|name| name.starts_with("s3mq-"))
        });
        wait_for("messages", || (self.end(&topic) > 100).then_some(()));
        topic
    }

    pub(crate) fn delete_records(&self, topic: &str, before: Offset) {
        let mut list = TopicPartitionList::new();
        list.add_partition_offset(topic, 0, before).unwrap();
        let deleted = block_on(self.admin.delete_records(&list, &AdminOptions::new())).unwrap();
        deleted.elements()[0].error().unwrap();
    }

    pub(crate) fn while_frozen<T>(&self, work: impl FnOnce() -> T) -> T {
        struct Thaw;
        impl Drop for Thaw {
            fn drop(&mut self) {
                signal(Signal::CONT);
            }
        }
        signal(Signal::STOP);
        let _thaw = Thaw;
        // The other threads go on until the one that takes the signal gets a processor.
        let status = format!("/proc/{}/status", pid());
        wait_for("the freeze", || {
            fs::read_to_string(&status)
                .unwrap()
                .contains("State:\tT")
                .then_some(())
        });
        work()
    }

    pub(crate) fn crash_and_restart(&self) {
        signal(Signal::KILL);
        assert!(Command::new(file("start")).status().unwrap().success());
    }
}

fn pid() -> Pid {
    Pid::from_raw(
        fs::read_to_string(file("broker.pid"))
            .unwrap()
            .trim()
            .parse()
            .unwrap(),
    )
    .unwrap()
}

fn signal(signal: Signal) {
    kill_process(pid(), signal).unwrap();
}
