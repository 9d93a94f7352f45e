use super::*;
use crate::base::measure::{Meter, Sample};

/// Writes a log of two intervals, each with half of these latencies. Returns the log, and the sum
/// of its intervals.
fn log_of(latencies_us: std::ops::Range<i64>) -> (Vec<u8>, Sample) {
    let mut meter = Meter::new(0..i64::MAX);
    let mut hlog = Hlog::new(Vec::new()).unwrap();
    let mut sum = Sample::default();
    let middle = (latencies_us.start + latencies_us.end) / 2;
    for (start_us, half) in [
        (5_000_000, latencies_us.start..middle),
        (6_000_000, middle..latencies_us.end),
    ] {
        for latency_us in half {
            meter.record(0, latency_us, 1);
            meter.record_stage(Stage::Sealed, latency_us / 2, 1);
        }
        let interval = meter.end_interval();
        hlog.write_interval(start_us, 1_000_000, &interval).unwrap();
        sum.merge(&interval);
    }
    (hlog.into_inner(), sum)
}

#[test]
fn intervals_have_their_start_and_length_in_seconds() {
    let (log, _) = log_of(1..1000);
    let text = String::from_utf8(log).unwrap();
    let lines: Vec<_> = text
        .lines()
        .filter(|line| line.starts_with("Tag=e2e"))
        .collect();
    assert!(
        lines[0].starts_with("Tag=e2e,5.000,1.000,499.000,HIST"),
        "{}",
        lines[0]
    );
    assert!(
        lines[1].starts_with("Tag=e2e,6.000,1.000,999.000,HIST"),
        "{}",
        lines[1]
    );
}

fn sum_of(logs: &[&[u8]]) -> Result<HlogSum, String> {
    let mut sum = HlogSum::default();
    for (index, log) in logs.iter().enumerate() {
        sum.add(&format!("log {index}"), log.to_vec())
            .map_err(|error| error.to_string())
            .map_err(|error| error.to_string())?;
    }
    Ok(sum)
}

#[test]
fn logs_of_two_hosts_add_up_to_one() {
    let (a, mut sum) = log_of(1..5_000);
    let (b, other) = log_of(100_000..200_000);
    sum.merge(&other);

    let tags = sum_of(&[&a, &b]).unwrap().into_latencies_by_tag();

    assert_eq!(
        tags.iter().map(|(tag, _)| tag.as_str()).collect::<Vec<_>>(),
        ["e2e", "sealed"]
    );
    for percentile in [1.0, 50.0, 99.0, 99.9] {
        assert_eq!(
            tags[0].1.percentile_us(percentile),
            sum.latencies.percentile_us(percentile)
        );
    }
    assert_eq!(tags[0].1.count(), sum.latencies.count());
}

#[test]
fn several_consumers_do_not_multiply_the_commit_count() {
    // 100 s of ten consumers, with commits every 100 ms.
    let has_upper_end = |rate: u64| {
        let run = b"#[run: {\"autocommit_duration_ms\":100,\"consumers\":10}]\n".to_vec();
        let mut meter = Meter::new(0..i64::MAX);
        let mut hlog = Hlog::new(run).unwrap();
        for second in 0..100 {
            meter.record(0, 900, 10 * rate);
            hlog.write_interval(second * 1_000_000, 1_000_000, &meter.end_interval())
                .unwrap();
        }
        let sections = sum_of(&[&hlog.into_inner()]).unwrap().sections().unwrap();
        sections.bounds([99.0], 0.95)[0].high_us.is_some()
    };

    assert!(!has_upper_end(2));
    assert!(has_upper_end(3));
}

/// A duplicate is recognized by its content, however the log is encoded.
#[test]
fn a_log_that_was_rewritten_is_the_same_log() {
    let (log, _) = log_of(1..5_000);
    let (other, _) = log_of(100_000..200_000);
    let text = String::from_utf8(log.clone()).unwrap();
    let shortened = text
        .lines()
        .filter(|line| !line.contains(",6.000,"))
        .collect::<Vec<_>>()
        .join("\n");
    for rewritten in [
        text.clone(),
        text.trim_end().to_owned(),
        text.replace('\n', "\r\n"),
        format!("# of the first host\n{text}"),
        shortened,
    ] {
        let error = sum_of(&[&log, &other, rewritten.as_bytes()]).err();
        assert!(
            error.is_some_and(|error| error.contains("log 0 and log 2 are the same log")),
            "{rewritten}"
        );
    }
}

#[test]
fn two_consumers_of_one_table_share_its_producers_stages() {
    let log = |latency_us| {
        let mut meter = Meter::new(0..i64::MAX);
        let mut hlog = Hlog::new(Vec::new()).unwrap();
        meter.record(0, latency_us, 10);
        meter.record_stage(Stage::Sealed, 700, 10);
        hlog.write_interval(5_000_000, 1_000_000, &meter.end_interval())
            .unwrap();
        hlog.into_inner()
    };

    let tags = sum_of(&[&log(900), &log(1_000)])
        .unwrap()
        .into_latencies_by_tag();

    assert_eq!(
        tags.iter()
            .map(|(_, latencies)| latencies.count())
            .collect::<Vec<_>>(),
        [20, 20]
    );
    assert!(sum_of(&[&log(900), &log(900)]).is_err());
}

#[test]
fn logs_of_the_same_time_add_up_interval_by_interval() {
    let (a, _) = log_of(1..5_000);
    let (b, _) = log_of(100_000..200_000);
    // The first log lacks the second interval.
    let cut = a
        .windows(13)
        .position(|text| text == b"Tag=e2e,6.000")
        .unwrap();

    let sum = Hlog::new(Vec::new())
        .unwrap()
        .write_sum(Some("#[run: {\"consumers\":1}]"), vec![&a[..cut], &b[..]])
        .unwrap();

    let text = String::from_utf8(sum.clone()).unwrap();
    let heads = text
        .lines()
        .filter(|line| line.starts_with("Tag="))
        .map(|line| &line[..line.find(",HIST").unwrap()]);
    let heads: Vec<_> = heads.map(|head| head.rsplit_once(',').unwrap().0).collect();
    assert_eq!(
        heads,
        [
            "Tag=e2e,5.000,1.000",
            "Tag=sealed,5.000,1.000",
            "Tag=e2e,6.000,1.000",
            "Tag=sealed,6.000,1.000"
        ]
    );
    assert_eq!(
        read_run_comment(&sum[..]).unwrap().as_deref(),
        Some("#[run: {\"consumers\":2}]")
    );

    let [of_sum, of_both] =
        [sum_of(&[&sum]), sum_of(&[&a[..cut], &b])].map(|sum| sum.unwrap().into_latencies_by_tag());
    assert_eq!(of_sum.len(), of_both.len());
    for ((tag, one), (other_tag, other)) in of_sum.iter().zip(&of_both) {
        assert_eq!(tag, other_tag);
        assert_eq!(one.histogram(), other.histogram());
    }
}

#[test]
fn other_files_are_refused() {
    for log in ["", "time_from_start,p50\n1,2\n"] {
        let error = sum_of(&[log.as_bytes()]).err();
        assert!(
            error.is_some_and(|error| error.contains("log 0 can't be read")),
            "{log}"
        );
    }
}
