//! `{rate}.intervals.csv`: the timeline, with one row for each interval. Percentiles are those of
//! the interval alone, and empty if nothing was measured.

use crate::base::measure::Percentiles;
use crate::results::timeline::TimelineRow;

/// The bytes of the file, with these percentiles.
pub(crate) fn intervals_csv(percentiles: &Percentiles, rows: &[TimelineRow]) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    let header = cells(percentiles, &TimelineRow::default());
    // Writing to memory can't fail.
    let _ = writer.write_record(header.iter().map(|cell| &cell.column));
    for row in rows {
        let cells = cells(percentiles, row);
        let _ = writer.write_record(cells.iter().map(|cell| &cell.text));
    }
    writer.into_inner().unwrap_or_default()
}

/// A value with the name of its column, so that the header and the rows can't get out of step.
struct Cell {
    column: String,
    text: String,
}

impl Cell {
    fn new(column: &str, text: impl ToString) -> Self {
        Self {
            column: column.to_owned(),
            text: text.to_string(),
        }
    }

    fn empty(column: &str) -> Self {
        Self::new(column, "")
    }

    fn seconds(column: &str, seconds: f64) -> Self {
        Self::new(column, format!("{seconds:.6}"))
    }

    /// A time that is given in microseconds and written in seconds.
    fn from_us(column: &str, us: Option<i64>) -> Self {
        match us {
            Some(us) => Self::seconds(column, us as f64 / 1e6),
            None => Self::empty(column),
        }
    }

    /// An amount of memory. The cell is empty for 0 bytes, which stands for unknown.
    fn memory(column: &str, bytes: u64) -> Self {
        if bytes > 0 {
            Self::new(column, bytes)
        } else {
            Self::empty(column)
        }
    }
}

fn cells(percentiles: &Percentiles, row: &TimelineRow) -> Vec<Cell> {
    let mut cells = vec![
        Cell::seconds("time_from_start", row.time_from_start_seconds),
        Cell::new("sent", row.sent),
        Cell::new("received", row.received),
    ];
    for (index, name) in percentiles.names().enumerate() {
        let us = row.percentiles_us.get(index).map(|&us| us as i64);
        cells.push(Cell::from_us(&name, us));
    }

    let latency = row.latency.as_ref();
    let delay = row.send_delay.as_ref();
    cells.extend([
        Cell::from_us("max", latency.map(|latency| latency.max_us as i64)),
        Cell::new("backlog", row.backlog),
        Cell::from_us("lag", row.lag_us),
        Cell::from_us("send_delay_p50", delay.map(|delay| delay.p50_us as i64)),
        Cell::from_us("send_delay_p99", delay.map(|delay| delay.p99_us as i64)),
        Cell::from_us("send_delay_max", delay.map(|delay| delay.max_us as i64)),
        Cell::new("checkpoints", row.checkpoints),
        Cell::memory("producer_rss_bytes", row.producer_rss_bytes),
        Cell::memory("consumer_rss_bytes", row.consumer_rss_bytes),
        Cell::new("mean_backlog", format!("{:.2}", row.mean_backlog)),
        Cell::new("overdue", row.overdue),
    ]);
    cells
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
            mean_backlog: 45.5,
            overdue: 7,
            lag_us: Some(300_000),
            checkpoints: 1,
            producer_rss_bytes: 5_000,
            ..TimelineRow::default()
        };
        let text = String::from_utf8(intervals_csv(&Percentiles::default(), &[row])).unwrap();
        assert_eq!(
            text.lines().nth(1),
            Some("2.000000,100,120,,,,,,,80,0.300000,,,,1,5000,,45.50,7")
        );
    }
}
