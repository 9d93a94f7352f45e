//! `{rate}.intervals.csv`: the timeline, with one row for each interval. Percentiles are those of
//! the interval alone, and empty if nothing was measured.

use crate::analysis::timeline::TimelineRow;
use crate::measure::Percentiles;

/// The bytes of the file, with these percentiles.
pub(crate) fn intervals_csv(percentiles: &Percentiles, rows: &[TimelineRow]) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    let header = columns(percentiles, &TimelineRow::default())
        .into_iter()
        .map(|(name, _)| name);
    // Writing to memory can't fail.
    let _ = writer.write_record(header);
    for row in rows {
        let _ = writer.write_record(
            columns(percentiles, row)
                .into_iter()
                .map(|(_, value)| value),
        );
    }
    writer.into_inner().unwrap_or_default()
}

fn columns(percentiles: &Percentiles, row: &TimelineRow) -> Vec<(String, String)> {
    let count = |name: &str, count: u64| (name.to_owned(), count.to_string());
    let bytes = |name: &str, bytes: u64| {
        (
            name.to_owned(),
            if bytes > 0 {
                bytes.to_string()
            } else {
                String::new()
            },
        )
    };
    let seconds = |name: &str, us: Option<i64>| {
        (
            name.to_owned(),
            us.map_or_else(String::new, |us| format!("{:.6}", us as f64 / 1e6)),
        )
    };
    let (latency, delay) = (row.latency.as_ref(), row.send_delay.as_ref());
    let mut columns = vec![
        (
            "time_from_start".to_owned(),
            format!("{:.6}", row.time_from_start_seconds),
        ),
        count("sent", row.sent),
        count("received", row.received),
    ];
    let chosen = percentiles.names().enumerate();
    columns.extend(
        chosen.map(|(i, name)| seconds(&name, row.percentiles_us.get(i).map(|&us| us as i64))),
    );
    columns.extend([
        seconds("max", latency.map(|latency| latency.max_us as i64)),
        count("backlog", row.backlog),
        seconds("lag", row.lag_us),
        seconds("send_delay_p50", delay.map(|delay| delay.p50_us as i64)),
        seconds("send_delay_p99", delay.map(|delay| delay.p99_us as i64)),
        seconds("send_delay_max", delay.map(|delay| delay.max_us as i64)),
        count("checkpoints", row.checkpoints),
        bytes("producer_rss_bytes", row.producer_rss_bytes),
        bytes("consumer_rss_bytes", row.consumer_rss_bytes),
    ]);
    columns
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_measured_is_empty() {
        let row = TimelineRow {
            time_from_start_seconds: 2.0,
            sent: 100,
            received: 120,
            backlog: 80,
            lag_us: Some(300_000),
            checkpoints: 1,
            producer_rss_bytes: 5_000,
            ..TimelineRow::default()
        };
        let text = String::from_utf8(intervals_csv(&Percentiles::default(), &[row])).unwrap();
        assert_eq!(
            text.lines().nth(1),
            Some("2.000000,100,120,,,,,,,80,0.300000,,,,1,5000,")
        );
    }
}
