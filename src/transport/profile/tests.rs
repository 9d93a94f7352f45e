//! Profiles of topics in memory, which answer as a broker does.

use std::cell::Cell;

use toml::Table;

use super::*;

const NOW_MS: i64 = 1_800_000_000_000;
const WEEK_MS: i64 = 7 * DAY_MS;
/// The peak and the average rate of [`daily`], in messages a second.
const PEAK: f64 = 0.2;
const AVERAGE: f64 = (0.05 * 23.0 + PEAK) / 24.0;

#[derive(Clone, Default)]
struct Partition {
    held: Range<i64>,
    records: Vec<OffsetTime>,
}

struct Topic {
    metadata: TopicMetadata,
    partitions: Vec<Partition>,
    /// The record at an offset, except for its time.
    record: fn(i64) -> Record,
    has_markers: bool,
    compression: Option<&'static str>,
    may_be_read: bool,
    /// The broker finds nothing for times up to this one, as after compaction has emptied its first
    /// segment.
    unsearchable_until_ms: i64,
    groups: Groups,
    lookups: Cell<usize>,
    /// How long each read takes.
    read_ms: i64,
    /// How long all reads have taken.
    elapsed_ms: Cell<i64>,
}

impl Topic {
    /// A topic with a record for each time. The partitions get the records in turn. `configuration`
    /// overrides Kafka's defaults.
    fn new(
        partitions: usize,
        configuration: &str,
        times_ms: impl IntoIterator<Item = i64>,
    ) -> Self {
        let configuration = format!(
            "cleanup.policy=delete retention.ms={WEEK_MS} retention.bytes=-1 {configuration}"
        );
        let pairs = configuration
            .split_whitespace()
            .map(|pair| pair.split_once('=').unwrap());
        let configuration = pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        let mut logs = vec![Partition::default(); partitions];
        for (number, time_ms) in times_ms.into_iter().enumerate() {
            let log = &mut logs[number % partitions];
            log.records.push(OffsetTime {
                offset: log.held.end,
                time_ms,
            });
            log.held.end += 1;
        }
        Self {
            metadata: TopicMetadata {
                partitions,
                replicas: 3,
                configuration,
            },
            partitions: logs,
            record: |_| Record {
                value: Some(vec![b'x'; 300]),
                ..Record::default()
            },
            has_markers: false,
            compression: None,
            may_be_read: true,
            unsearchable_until_ms: -1,
            groups: Groups::default(),
            lookups: Cell::new(0),
            read_ms: 0,
            elapsed_ms: Cell::new(0),
        }
    }

    fn delete_before(&mut self, partition: usize, time_ms: i64) {
        let log = &mut self.partitions[partition];
        log.records.retain(|record| record.time_ms >= time_ms);
        log.held.start = log
            .records
            .first()
            .map_or(log.held.end, |first| first.offset);
    }

    /// The broker's answer to one look-up.
    fn look_up(&self, partition: usize, time_ms: i64) -> Option<OffsetTime> {
        self.lookups.set(self.lookups.get() + 1);
        if time_ms <= self.unsearchable_until_ms {
            return None;
        }
        let marks = &self.partitions[partition].records;
        marks.iter().find(|mark| mark.time_ms >= time_ms).copied()
    }

    fn printed(&self) -> Printed {
        Printed::new(Profile::new(self).unwrap().file("orders", None))
    }
}

impl Source for Topic {
    fn now_ms(&self) -> i64 {
        NOW_MS + self.elapsed_ms.get()
    }

    fn metadata(&self) -> &TopicMetadata {
        &self.metadata
    }

    fn offsets(&self) -> Result<Vec<Range<i64>>, Failure> {
        Ok(self.partitions.iter().map(|log| log.held.clone()).collect())
    }

    fn first_since(
        &self,
        times_ms: &[i64],
        partitions: &[usize],
    ) -> Result<Vec<Vec<Option<OffsetTime>>>, Failure> {
        let mut answers = Vec::new();
        for &time_ms in times_ms {
            let firsts = partitions
                .iter()
                .map(|&partition| self.look_up(partition, time_ms));
            answers.push(firsts.collect());
        }
        Ok(answers)
    }

    fn read(
        &self,
        partition: usize,
        offsets: Range<i64>,
        limit: ReadLimit,
    ) -> Result<RecordRange, ReadError> {
        self.elapsed_ms.set(self.elapsed_ms.get() + self.read_ms);
        if !self.may_be_read {
            return Err(ReadError {
                reason: "this user may not read the topic".to_owned(),
            });
        }

        let marks = &self.partitions[partition].records;
        let first = marks.partition_point(|mark| mark.offset < offsets.start);
        let wanted = marks[first..]
            .iter()
            .take_while(|mark| mark.offset < offsets.end);

        let mut stretch = RecordRange {
            offset_count: length(&offsets),
            has_markers: self.has_markers,
            compression: self.compression,
            records: Vec::new(),
        };
        let mut bytes = 0;
        for mark in wanted {
            let record = Record {
                mark: *mark,
                ..(self.record)(mark.offset)
            };
            bytes += record.bytes();
            stretch.records.push(record);
            if stretch.records.len() >= limit.records || bytes >= limit.bytes {
                stretch.offset_count = mark.offset + 1 - offsets.start;
                break;
            }
        }
        Ok(stretch)
    }

    fn groups(&self) -> Groups {
        self.groups.clone()
    }
}

/// A profile's file, with assertions that can be chained.
struct Printed {
    /// The file's text, with its comments joined on one line.
    text: String,
    options: Table,
    warnings: String,
}

impl Printed {
    fn new(file::File { text, warnings }: file::File) -> Self {
        assert!(!text.contains("kafka-topic"), "{text}");
        Self {
            options: text.parse().unwrap(),
            text: text.replace("\n# ", " "),
            warnings: warnings.join("\n"),
        }
    }

    #[track_caller]
    fn has(&self, lines: &str) -> &Self {
        for (key, value) in lines.parse::<Table>().unwrap() {
            assert_eq!(self.options.get(&key), Some(&value), "{}", self.text);
        }
        self
    }

    #[track_caller]
    fn is_near(&self, key: &str, expected: f64, tolerance: f64) -> &Self {
        let value = self
            .options
            .get(key)
            .map_or(f64::NAN, |value| value.to_string().parse().unwrap());
        assert!(
            (value / expected - 1.0).abs() <= tolerance,
            "{key} is not {expected}: {}",
            self.text
        );
        self
    }

    #[track_caller]
    fn leaves_open(&self, keys: &str) -> &Self {
        for key in keys.split(' ') {
            assert!(!self.options.contains_key(key), "{}", self.text);
            assert!(self.text.contains(&format!(" {key} =")), "{}", self.text);
            self.warns(&format!("fill in `{key}`"));
        }
        self
    }

    #[track_caller]
    fn warns(&self, words: &str) -> &Self {
        assert!(self.warnings.contains(words), "{}", self.warnings);
        self
    }

    #[track_caller]
    fn says(&self, words: &str) -> &Self {
        assert!(self.text.contains(words), "{}", self.text);
        self
    }
}

/// The times of messages in the last `days` days: one every 20 s, and one every 5 s from 9:25 to
/// 10:25.
fn daily(days: i64) -> impl Iterator<Item = i64> {
    let peak = 9 * HOUR_MS + 25 * MINUTE_MS..10 * HOUR_MS + 25 * MINUTE_MS;
    let times_ms = (0..days * DAY_MS)
        .step_by(5000)
        .filter(move |ms| ms % 20_000 == 0 || peak.contains(&(ms % DAY_MS)));
    times_ms.map(move |ms| NOW_MS - days * DAY_MS + ms)
}

#[test]
fn a_week_gives_its_average_and_its_busiest_hour() {
    // The broker deletes whole segments, so it has more than the retention.
    let printed = Topic::new(3, "", daily(8)).printed();

    printed
        .is_near("average-rate", AVERAGE, 0.005)
        .is_near("rate", PEAK, 0.005)
        .says("in the last 7 days");
    printed.has(
        "message-size = '300B'\nretention = '7d'\n\
         kafka-partitions = 3\nkafka-replication-factor = 3",
    );
    printed.leaves_open("subscription producers slo");
    assert!(!printed.text.contains("Warning"), "{}", printed.text);
    assert!(!printed.options.contains_key("keys"), "{}", printed.text);
}

#[test]
fn one_busy_hour_is_found_among_daily_plateaus_at_any_minute() {
    for minute in [0, 7, 30] {
        let busiest = 50 * HOUR_MS + minute * MINUTE_MS..51 * HOUR_MS + minute * MINUTE_MS;
        let pause_ms = |ms: &i64| match ms % DAY_MS / HOUR_MS {
            _ if busiest.contains(ms) => 12_000,
            9..18 => 15_000,
            _ => 60_000,
        };
        let times_ms = (0..WEEK_MS)
            .step_by(3000)
            .filter(|ms| ms % pause_ms(ms) == 0);
        Topic::new(1, "", times_ms.map(|ms| NOW_MS - WEEK_MS + ms))
            .printed()
            .is_near("rate", 1.0 / 12.0, 0.05);
    }
}

#[test]
fn the_search_of_a_long_and_wide_topic_is_bounded() {
    let topic = Topic::new(
        200,
        "retention.ms=-1",
        (1..=4000)
            .rev()
            .map(|number| NOW_MS - number * 10 * MINUTE_MS),
    );
    topic.printed().is_near("average-rate", 1.0 / 600.0, 0.01);
    assert!(
        topic.lookups.get() <= peak::SEARCH_LOOKUPS + 20 * 200,
        "{}",
        topic.lookups.get()
    );
}

#[test]
fn a_young_topic_is_averaged_over_its_life() {
    for configuration in ["", "retention.ms=-1"] {
        let printed = Topic::new(2, configuration, daily(2)).printed();
        printed
            .is_near("average-rate", AVERAGE, 0.005)
            .is_near("rate", PEAK, 0.005)
            .says("last 2 days");
    }
    let ten_minutes = (0..6000).map(|number| NOW_MS - 600_000 + 100 * number);
    let printed = Topic::new(2, "", ten_minutes).printed();
    printed
        .has("rate = 10.0\naverage-rate = 10.0")
        .says("busiest minute")
        .warns("may lack the daily peak");
    Topic::new(2, "", [NOW_MS])
        .printed()
        .has("rate = 1.0\naverage-rate = 1.0");
}

#[test]
fn the_peak_is_counted_on_held_out_partitions() {
    let mut topic = Topic::new(240, "", daily(2));
    topic.partitions.resize(300, Partition::default());
    topic.metadata.partitions = 300;
    topic
        .printed()
        .is_near("rate", PEAK, 0.1)
        .is_near("average-rate", AVERAGE, 0.005);
}

#[test]
fn a_limit_of_bytes_shortens_the_window_and_the_retention() {
    let mut topic = Topic::new(2, "retention.bytes=1000000", daily(7));
    topic.delete_before(0, NOW_MS - 2 * DAY_MS);
    topic.delete_before(1, NOW_MS - 3 * DAY_MS);
    topic
        .printed()
        .is_near("average-rate", AVERAGE, 0.005)
        .has("retention = '2d'")
        .says("no limit by size");
}

#[test]
fn idle_days_count_if_only_age_removes_records() {
    let mut topic = Topic::new(1, "", daily(8));
    topic.delete_before(0, NOW_MS - 5 * DAY_MS);
    topic
        .printed()
        .is_near("average-rate", AVERAGE * 5.0 / 7.0, 0.005)
        .warns("deleted by hand, write 0.056");
}

#[test]
fn without_recent_records_the_rates_are_left_open() {
    let empty = Topic::new(3, "", []).printed();
    empty
        .leaves_open("rate average-rate message-size keys")
        .says("is empty")
        .has("retention = '7d'");
    let old = Topic::new(1, "retention.ms=-1", daily(1).map(|ms| ms - 40 * DAY_MS)).printed();
    old.leaves_open("rate average-rate retention")
        .says("in the last 30 days")
        .has("message-size = '300B'");
    Topic::new(1, "", [-1; 500])
        .printed()
        .leaves_open("rate average-rate")
        .says("no timestamps");
}

#[test]
fn records_that_are_stamped_ahead_move_no_rate() {
    // A stray is a partition, the index of a record in it, and how far that record is ahead.
    let check = |mut topic: Topic, strays: &[(usize, usize, i64)]| {
        for (partition, at, ms) in strays {
            topic.partitions[*partition].records[*at].time_ms += ms;
        }
        let printed = topic.printed();
        printed
            .is_near("rate", PEAK, 0.08)
            .is_near("average-rate", AVERAGE, 0.01)
            .warns("stamped ahead");
    };
    let days = |partitions| Topic::new(partitions, "", daily(3));

    check(days(1), &[(0, 5000, DAY_MS)]);
    check(days(1), &[(0, 5000, 400 * DAY_MS)]);
    check(days(1), &[(0, 0, 400 * DAY_MS)]);
    // The stray comes just before the peak, which would get the hidden records too.
    check(days(1), &[(0, 1545, 50 * MINUTE_MS)]);
    check(
        days(1),
        &[
            (0, 100, DAY_MS),
            (0, 101, DAY_MS),
            (0, 3000, 9 * DAY_MS),
            (0, 9000, 400 * DAY_MS),
        ],
    );
    check(days(10), &[(9, 448, 12 * HOUR_MS)]);
    check(
        Topic::new(1, "retention.ms=86400000", daily(3)),
        &[(0, 0, 400 * DAY_MS)],
    );
}

#[test]
fn timestamps_that_are_often_wrong_leave_the_rates_open() {
    Topic::new(1, "", daily(1).map(|ms| ms * 1000))
        .printed()
        .leaves_open("rate average-rate");
    let ahead = daily(3).enumerate().map(|(number, ms)| {
        if number % 500 == 0 {
            ms + 2 * HOUR_MS
        } else {
            ms
        }
    });
    Topic::new(1, "", ahead)
        .printed()
        .leaves_open("rate")
        .warns("out of order");
}

#[test]
fn a_few_old_records_do_not_lengthen_a_young_topics_life() {
    let six_hours = || (0..21_600).map(|second| NOW_MS - 6 * HOUR_MS + 1000 * second);
    for (partitions, old) in [
        (1, &[1][..]),
        (1, &[NOW_MS - 5 * DAY_MS; 20]),
        (6, &[1, NOW_MS - DAY_MS]),
    ] {
        let mut topic = Topic::new(partitions, "", old.iter().copied().chain(six_hours()));
        topic
            .printed()
            .is_near("average-rate", 1.0, 0.01)
            .warns("long before the rest");
        // The broker soon deletes a segment that is so old.
        topic.delete_before(0, NOW_MS - 6 * HOUR_MS);
        topic.printed().is_near("average-rate", 1.0, 0.01);
    }
}

#[test]
fn late_records_count_when_they_arrive() {
    let late = daily(3).enumerate().map(|(number, ms)| {
        if number % 10 == 9 {
            ms - 5 * DAY_MS
        } else {
            ms
        }
    });
    Topic::new(1, "", late)
        .printed()
        .is_near("rate", PEAK, 0.01)
        .is_near("average-rate", AVERAGE, 0.005);
}

#[test]
fn transaction_markers_are_no_messages() {
    let mut topic = Topic {
        has_markers: true,
        ..Topic::new(2, "", daily(3))
    };
    for log in &mut topic.partitions {
        for record in &mut log.records {
            record.offset += record.offset / 2;
        }
        log.held.end += log.held.end / 2;
    }
    topic
        .printed()
        .is_near("average-rate", AVERAGE, 0.01)
        .is_near("rate", PEAK, 0.01)
        .says("in transactions");
}

#[test]
fn what_compaction_has_removed_counts_and_makes_no_peak() {
    // One old record is left, or none.
    for (is_known, kept_offset) in [(true, 0), (true, -1), (false, 0)] {
        let mut topic = Topic::new(1, "cleanup.policy=compact", daily(5));
        topic.partitions[0]
            .records
            .retain(|one| one.offset == kept_offset || one.time_ms >= NOW_MS - DAY_MS);
        topic.metadata.configuration.retain(|_, _| is_known);
        let printed = topic.printed();
        printed
            .is_near("average-rate", AVERAGE, 0.005)
            .is_near("rate", PEAK, 0.005)
            .leaves_open("retention");
        printed.says(if is_known {
            "the topic is compacted"
        } else {
            "seems to be compacted"
        });
    }
}

#[test]
fn a_compacted_topic_has_rates_although_the_broker_finds_nothing_in_it() {
    for (partitions, unsearchable_until_ms) in [(1, NOW_MS), (1, NOW_MS - 2 * DAY_MS), (12, NOW_MS)]
    {
        let mut topic = Topic {
            unsearchable_until_ms,
            ..Topic::new(partitions, "cleanup.policy=compact", daily(5))
        };
        for log in &mut topic.partitions {
            log.records.retain(|one| one.time_ms >= NOW_MS - DAY_MS);
        }
        let printed = topic.printed();
        printed
            .is_near("average-rate", AVERAGE, 0.05)
            .is_near("rate", PEAK, 0.25)
            .warns("can't find old records");
    }
}

#[test]
fn many_partitions_that_the_broker_cannot_search_share_a_deadline() {
    let times_ms = (0..40_000).rev().map(|number| NOW_MS - 2000 * number);
    let topic = Topic {
        unsearchable_until_ms: NOW_MS,
        read_ms: 100,
        ..Topic::new(200, "cleanup.policy=compact", times_ms)
    };
    topic
        .printed()
        .is_near("average-rate", 0.5, 0.05)
        .warns("partitions were not read in time");
    assert!(
        topic.elapsed_ms.get() <= 40_000,
        "{}",
        topic.elapsed_ms.get()
    );
}

#[test]
fn forbidden_reads_leave_their_options_unset() {
    let mut topic = Topic {
        may_be_read: false,
        ..Topic::new(2, "", daily(2))
    };
    topic.metadata.configuration.clear();
    let printed = topic.printed();
    printed
        .leaves_open("message-size keys compression-ratio retention subscription")
        .says("may not read")
        .says("DescribeConfigs");
    printed.is_near("rate", PEAK, 0.005);
}

#[test]
fn keys_are_counted_or_estimated() {
    fn keyed(key: u64) -> Record {
        Record {
            key: Some(key.to_string().into()),
            value: Some(vec![0; 5]),
            ..Record::default()
        }
    }

    fn drawn(offset: i64) -> u64 {
        use rand::{RngExt, SeedableRng};
        rand::rngs::SmallRng::seed_from_u64(offset as u64).random()
    }

    let profile_of = |record| {
        Topic {
            record,
            ..Topic::new(1, "", daily(7))
        }
        .printed()
    };

    let few = profile_of(|offset| keyed(drawn(offset) % 50));
    few.has("keys = 50\nmessage-size = '17B'");
    assert!(!few.options.contains_key("key-distribution"));

    profile_of(|offset| keyed(drawn(offset) % 20_000))
        .is_near("keys", 20_000.0, 0.1)
        .says("estimate");

    // A bench's key has two of these 36 bytes.
    let long = |offset| Record {
        key: Some(format!("{:036}", offset % 50).into()),
        value: Some(vec![0; 100]),
        ..Record::default()
    };
    profile_of(long).has("keys = 50\nmessage-size = '134B'");

    profile_of(|offset| keyed(1000 / (1 + drawn(offset) % 1000))).has("key-distribution = 'zipf'");
}

#[test]
fn the_sample_is_bounded_and_spread_over_the_topic() {
    let record = |offset| Record {
        value: Some(vec![0; if offset < 17_010 { 100 } else { 300 }]),
        ..Record::default()
    };
    let profile = Profile::new(&Topic {
        record,
        ..Topic::new(1, "", daily(7))
    })
    .unwrap();
    assert_eq!(profile.sample.records.len(), 20_000);
    Printed::new(profile.file("orders", None)).has("message-size = '200B'");

    let record = |_| Record {
        value: Some(vec![0; 1 << 20]),
        ..Record::default()
    };
    let large = Profile::new(&Topic {
        record,
        ..Topic::new(1, "", daily(1))
    })
    .unwrap();
    assert_eq!(large.sample.records.len(), sample::MAX_BYTES >> 20);
}

#[test]
fn saved_payloads_replace_the_size_and_bring_the_compression() {
    let record = |offset| Record {
        value: (offset > 0).then(|| b"a\nb".to_vec()),
        key: Some(vec![0xff]),
        headers: b"trace1234".to_vec(),
        ..Record::default()
    };
    let profile = Profile::new(&Topic {
        record,
        compression: Some("gzip"),
        ..Topic::new(1, "", [NOW_MS; 2])
    })
    .unwrap();
    assert_eq!(profile.payloads().unwrap(), b"\0\0\0\0\0\0\0\x03a\nb");

    let saved = Printed::new(profile.file("orders", Some("it's.bin".as_ref())));
    saved.has(
        "payload-file = \"it's.bin\"\ndata-compression = 'zstd'\nkafka-config = \
         ['compression.type=gzip']",
    );
    saved
        .says("50 % of the sampled records are tombstones")
        .says("have headers")
        .says("binary keys");

    let unsaved = Printed::new(profile.file("orders", None));
    unsaved
        .has("data-compression = 'zstd'\nkafka-config = ['compression.type=gzip']")
        .warns("the sample is small");

    assert!(!saved.options.contains_key("message-size"));
    assert!(!saved.options.contains_key("compression-ratio"));
}

#[test]
fn the_compression_ratio_is_that_of_whole_records_with_the_topics_codec() {
    /// A record of 400 bytes. The 100 bytes of its key are hexadecimal digits: 4 bits each to zstd,
    /// and 8 to lz4.
    fn record(offset: i64) -> Record {
        use rand::{RngExt, SeedableRng};
        let mut random = rand::rngs::SmallRng::seed_from_u64(offset as u64);
        let key = (0..100)
            .map(|_| b"0123456789abcdef"[random.random_range(0..16)])
            .collect();
        Record {
            key: Some(key),
            value: Some(vec![b'x'; 300]),
            ..Record::default()
        }
    }

    for (compression, ratio) in [(Some("zstd"), 7.3), (Some("snappy"), 3.8), (None, 7.3)] {
        let printed = Topic {
            record,
            compression,
            ..Topic::new(1, "", daily(1))
        }
        .printed();

        printed.is_near("compression-ratio", ratio, 0.1);
        assert_eq!(
            printed.options.contains_key("data-compression"),
            compression.is_some()
        );
    }
}

#[test]
fn groups_that_have_stopped_reading_are_not_billed() {
    let mut topic = Topic::new(2, "", daily(7));
    let end = topic.partitions[0].held.end;
    let days_ago = |days: i64| end - days * end / 7;
    for (name, members, offsets) in [
        ("behind", 1, [1, 1]),
        ("nightly", 0, [days_ago(1), days_ago(1)]),
        ("one-partition", 0, [end, 1]),
        ("abandoned", 0, [days_ago(3), days_ago(5)]),
        ("console-consumer-7", 0, [end, end]),
    ] {
        topic.groups.by_name.insert(
            name.to_owned(),
            Group {
                members,
                offsets: (0..).zip(offsets).collect(),
            },
        );
    }
    let printed = topic.printed();
    printed.has("subscription = ['behind', 'nightly', 'one-partition']");
    printed
        .warns("left out: abandoned, console-consumer-7")
        .warns("may have read lately: nightly, one-partition");
}

#[test]
fn a_nightly_job_is_billed_although_the_topic_keeps_only_a_day() {
    let mut topic = Topic::new(1, &format!("retention.ms={DAY_MS}"), daily(4));
    topic.delete_before(0, NOW_MS - DAY_MS);
    let oldest = topic.partitions[0].held.start;
    for (name, offset) in [
        ("due", oldest),
        ("nightly", oldest + 500),
        ("abandoned", oldest - 500),
    ] {
        topic.groups.by_name.insert(
            name.to_owned(),
            Group {
                members: 0,
                offsets: [(0, offset)].into(),
            },
        );
    }
    let printed = topic.printed();
    printed
        .has("subscription = ['due', 'nightly']")
        .warns("left out: abandoned")
        .warns("lately: due, nightly");
}

/// Fills in `value` for each key that is left open, and uncomments the options that depend on those
/// keys.
fn filled_in(text: &str, value: impl Fn(&str) -> String) -> String {
    let mut filled = String::new();
    for line in text.lines() {
        let comment = line.strip_prefix("# ").unwrap_or_default();
        let line = match comment.split_once(" =") {
            Some((key, "")) => format!("{key} = {}\n", value(key)),
            Some((key, given)) if !key.contains(' ') => format!("{key} ={given}\n"),
            _ => format!("{line}\n"),
        };
        filled.push_str(&line);
    }
    filled
}

#[test]
fn a_file_that_is_filled_in_makes_a_valid_bench() {
    let unreadable = Topic {
        may_be_read: false,
        ..Topic::new(1, "retention.ms=-1", [])
    };
    let mut memberless = Topic::new(1, "", daily(1));
    memberless.groups.by_name = ["a", "b", "c"]
        .map(|name| (name.to_owned(), Group::default()))
        .into();

    for (topic, consumers, producers) in [(unreadable, 28, 8), (memberless, 18, 10)] {
        let file = Profile::new(&topic).unwrap().file("orders", None);
        let filled = filled_in(&file.text, |key| match key {
            "subscription" => "['a', 'b']".to_owned(),
            "consumers" => consumers.to_string(),
            "producers" => producers.to_string(),
            "retention" => "'100s'".to_owned(),
            _ => "100".to_owned(),
        });

        let mut flags = String::new();
        for (key, value) in filled.parse::<Table>().unwrap() {
            let values = value.as_array().cloned().unwrap_or(vec![value]);
            if !["rate", "average-rate", "slo"].contains(&key.as_str()) && !key.starts_with("kafka")
            {
                flags.extend(
                    values
                        .iter()
                        .map(|value| format!(" --{key} {}", value.to_string().replace('"', ""))),
                );
            }
        }

        let run = crate::spec::tests::info_of(&flags).spec;
        assert_eq!(
            run.check_processes(crate::spec::options::MAX_LOCAL_PROCESSES),
            Ok(())
        );
        assert!(flags.contains("--lease-seconds 45"), "{flags}");
    }
}

#[test]
fn groups_become_subscriptions_that_one_machine_can_run() {
    let with = |members: &[(&str, usize)]| {
        let group = |members: usize| Group {
            members,
            ..Group::default()
        };
        let by_name = members
            .iter()
            .map(|(name, members)| ((*name).to_owned(), group(*members)))
            .collect();
        Topic {
            groups: Groups {
                by_name,
                problem: None,
            },
            ..Topic::new(1, "", [])
        }
        .printed()
    };

    with(&[("audit", 0), ("billing", 3)])
        .has("subscription = ['billing', 'audit']\nconsumers = 3\nsubscription-type = 'shared'")
        .has("lease-seconds = 45\nack-interval-ms = 5000")
        .warns("may have read lately: audit")
        .warns("write their mean, 2");

    // These options need a subscription.
    with(&[]).leaves_open("subscription");
    assert!(!with(&[]).options.contains_key("lease-seconds"));

    with(&[("a b", 40), ("a/b", 1), (".x\nrate = 5", 1)])
        .has("subscription = ['a_b', '_x_rate___5', 'a_b-2']\nconsumers = 18")
        .says("a b (40)")
        .leaves_open("rate");

    let names = Vec::from_iter((0..70).map(|number| number.to_string()));
    with(&Vec::from_iter(names.iter().map(|name| (name.as_str(), 1)))).warns("the last 14 groups");
}

#[test]
fn a_retention_that_a_bench_refuses_is_left_open() {
    for (ms, words) in [
        (1000, "the topic's retention is 1s"),
        (3650 * DAY_MS, "is 3650d"),
        (i64::MAX, "the topic's retention is"),
    ] {
        Topic::new(1, &format!("retention.ms={ms}"), [])
            .printed()
            .leaves_open("retention")
            .says(words);
    }
}
