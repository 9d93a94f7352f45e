//! The statistics of a data file, which readers use for data skipping (Delta protocol, "Per-file
//! Statistics").
//!
//! A wrong bound hides rows, and a missing one only costs time. So a column gets bounds only if
//! every reader orders and parses both of them as we do. Booleans and bytes have only a null count;
//! lists and maps have no statistics.

use std::slice;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::*;
use arrow_array::{Array, ArrayAccessor, ArrayRef, RecordBatch};
use arrow_buffer::NullBuffer;

use crate::number::decimal_text;
use crate::schema::{Field, Kind, Schema};
use crate::time::{CivilDate, NANOS_PER_DAY};
use crate::value::Value;

/// The bounds of a string column are truncated to this many characters.
const MAX_CHARS: usize = 32;

/// The number of rows, and the bounds and null counts of some columns. Each field of a struct is a
/// column.
#[derive(Clone, Debug)]
pub struct Stats {
    schema: Schema,
    rows: u64,
    /// The statistics of each column in the schema's order, depth first; `None` for a column
    /// without statistics.
    columns: Vec<Option<ColumnStats>>,
}

#[derive(Clone, Debug)]
struct ColumnStats {
    kind: Kind,
    /// The number of nulls, including the rows in which a struct around the column is null.
    nulls: u64,
    bounds: Bounds,
}

#[derive(Clone, Debug, Default)]
enum Bounds {
    /// There is no value yet.
    #[default]
    Empty,
    Between(Bound, Bound),
    Unknown,
}

/// A minimum or a maximum. All bounds of a column have the same variant.
#[derive(Clone, Debug, PartialEq, PartialOrd)]
enum Bound {
    /// An integer, a decimal's unscaled value, or days or microseconds since 1970.
    Integer(i128),
    Float(f64),
    Text {
        text: String,
        is_shortened: bool,
    },
}

/// Which of a column's two bounds is meant.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Lower,
    Upper,
}

impl Stats {
    /// How many columns have statistics unless a table says otherwise. A list or a map counts as
    /// one.
    pub const DEFAULT_COLUMNS: usize = 32;

    /// Empty statistics for the first [`Self::DEFAULT_COLUMNS`] columns.
    pub fn new(schema: &Schema) -> Self {
        let mut seen = 0;
        Self::for_columns(schema, |_| {
            seen += 1;
            seen <= Self::DEFAULT_COLUMNS
        })
    }

    /// Empty statistics for chosen columns. `is_chosen` gets the path of each column in the
    /// schema's order, such as `["address", "zip"]`.
    pub fn for_columns(schema: &Schema, mut is_chosen: impl FnMut(&[&str]) -> bool) -> Self {
        Self {
            schema: schema.clone(),
            rows: 0,
            columns: choose(&schema.root.children, &[], &mut is_chosen),
        }
    }

    /// Updates the statistics with the rows of a batch. Panics unless the batch was built with the
    /// schema or conformed to it.
    pub fn add(&mut self, batch: &RecordBatch) {
        self.rows += batch.num_rows() as u64;
        add(
            &self.schema.root.children,
            batch.columns(),
            None,
            &mut self.columns.iter_mut(),
        );
    }

    /// The JSON for the field `stats` of a Delta `add` action.
    pub fn to_json(&self) -> String {
        let sections: [(&str, Entry); 3] = [
            ("minValues", ColumnStats::min_value),
            ("maxValues", ColumnStats::max_value),
            ("nullCount", ColumnStats::null_count),
        ];
        let mut members = vec![("numRecords".into(), Value::Integer(self.rows.into()))];
        for (name, entry) in sections {
            let mut columns = self.columns.iter();
            if let Some(section) = build_section(&self.schema.root.children, &mut columns, entry) {
                members.push((name.into(), section));
            }
        }

        let has_inexact_bounds = self
            .columns
            .iter()
            .flatten()
            .any(|column| column.bounds.are_inexact(column.kind));
        if has_inexact_bounds {
            // Without this flag, a reader may answer `max(column)` from the statistics, and return
            // a value that no row has.
            members.push(("tightBounds".into(), Value::Boolean(false)));
        }

        let mut json = Vec::new();
        Value::Struct(members).write_json(&mut json);
        String::from_utf8_lossy(&json).into_owned()
    }
}

/// The empty statistics of the fields of the struct at `parent`, depth first.
fn choose(
    fields: &[Arc<Field>],
    parent: &[&str],
    is_chosen: &mut dyn FnMut(&[&str]) -> bool,
) -> Vec<Option<ColumnStats>> {
    let mut columns = Vec::new();
    for field in fields {
        let path = [parent, &[field.name()]].concat();
        match field.kind {
            Kind::Struct => columns.extend(choose(&field.children, &path, is_chosen)),
            kind => {
                let has_stats = is_chosen(&path) && !kind.is_nested();
                columns.push(has_stats.then_some(ColumnStats {
                    kind,
                    nulls: 0,
                    bounds: Bounds::Empty,
                }));
            }
        }
    }
    columns
}

/// Updates the statistics in `columns` with the arrays of a struct's fields. `parent` is the
/// struct's null bitmap.
fn add(
    fields: &[Arc<Field>],
    arrays: &[ArrayRef],
    parent: Option<&NullBuffer>,
    columns: &mut slice::IterMut<'_, Option<ColumnStats>>,
) {
    for (field, array) in fields.iter().zip(arrays) {
        let present = NullBuffer::union(parent, array.logical_nulls().as_ref());
        match field.kind {
            Kind::Struct => add(
                &field.children,
                array.as_struct().columns(),
                present.as_ref(),
                columns,
            ),
            kind => {
                let Some(Some(column)) = columns.next() else {
                    continue;
                };
                let nulls = present.as_ref().map_or(0, NullBuffer::null_count) as u64;
                column.merge(nulls, Bounds::new(kind, array, present.as_ref()));
            }
        }
    }
}

/// A function that gives a column's value in one section of the statistics, such as `minValues`.
type Entry = fn(&ColumnStats) -> Option<Value<'_>>;

/// Builds one section of the statistics, such as `minValues`, by calling `entry` for each field of
/// a struct; `None` if the section would be empty.
fn build_section<'a>(
    fields: &'a [Arc<Field>],
    columns: &mut slice::Iter<'a, Option<ColumnStats>>,
    entry: Entry,
) -> Option<Value<'a>> {
    let mut entries = Vec::new();
    for field in fields {
        let value = match field.kind {
            Kind::Struct => build_section(&field.children, columns, entry),
            _ => columns.next().and_then(Option::as_ref).and_then(entry),
        };
        if let Some(value) = value {
            entries.push((field.physical_name.as_str().into(), value));
        }
    }
    (!entries.is_empty()).then_some(Value::Struct(entries))
}

impl ColumnStats {
    fn min_value(&self) -> Option<Value<'_>> {
        let (min, _) = self.bounds.spelled(self.kind)?;
        Some(min)
    }

    fn max_value(&self) -> Option<Value<'_>> {
        let (_, max) = self.bounds.spelled(self.kind)?;
        Some(max)
    }

    fn null_count(&self) -> Option<Value<'_>> {
        Some(Value::Integer(self.nulls.into()))
    }

    fn merge(&mut self, nulls: u64, bounds: Bounds) {
        self.nulls += nulls;
        self.bounds = match (std::mem::take(&mut self.bounds), bounds) {
            (Bounds::Empty, bounds) | (bounds, Bounds::Empty) => bounds,
            (Bounds::Between(min, max), Bounds::Between(low, high)) => Bounds::Between(
                if low < min { low } else { min },
                if high > max { high } else { max },
            ),
            _ => Bounds::Unknown,
        };
    }
}

impl Bounds {
    fn new(kind: Kind, array: &dyn Array, present: Option<&NullBuffer>) -> Self {
        fn integers<T: ArrowPrimitiveType<Native: Into<i128>>>(
            array: &dyn Array,
            present: Option<&NullBuffer>,
        ) -> Bounds {
            Bounds::scan(array.as_primitive::<T>(), present, |min, max| {
                Some((Bound::Integer(min.into()), Bound::Integer(max.into())))
            })
        }
        // A float's bound is widened to a double, so that readers get the same value whether they
        // parse it as a float or as a double.
        fn floats<T: ArrowPrimitiveType<Native: Into<f64>>>(
            array: &dyn Array,
            present: Option<&NullBuffer>,
        ) -> Bounds {
            Bounds::scan(array.as_primitive::<T>(), present, |min, max| {
                Some((Bound::Float(min.into()), Bound::Float(max.into())))
            })
        }
        match kind {
            Kind::Byte => integers::<Int8Type>(array, present),
            Kind::Short => integers::<Int16Type>(array, present),
            Kind::Integer => integers::<Int32Type>(array, present),
            Kind::Long => integers::<Int64Type>(array, present),
            Kind::Decimal { .. } => integers::<Decimal128Type>(array, present),
            Kind::Date => integers::<Date32Type>(array, present),
            Kind::Timestamp | Kind::TimestampNtz => {
                integers::<TimestampMicrosecondType>(array, present)
            }
            Kind::Float => floats::<Float32Type>(array, present),
            Kind::Double => floats::<Float64Type>(array, present),
            Kind::String => Self::scan(array.as_string::<i32>(), present, |min, max| {
                let lower = Bound::of_text(min.chars().take(MAX_CHARS).collect(), min);
                let upper = Bound::of_text(truncated_upper_bound(max)?, max);
                Some((lower, upper))
            }),
            _ => Self::Unknown,
        }
    }

    /// Finds the array's minimum and maximum, and converts them with the callback `bounds`.
    fn scan<T: PartialOrd + Copy>(
        array: impl ArrayAccessor<Item = T>,
        present: Option<&NullBuffer>,
        bounds: impl FnOnce(T, T) -> Option<(Bound, Bound)>,
    ) -> Self {
        let rows =
            (0..array.len()).filter(|row| present.is_none_or(|present| present.is_valid(*row)));
        let mut values = rows.map(|row| array.value(row)).peekable();
        let Some(first) = values.peek().copied() else {
            return Self::Empty;
        };
        let mut min = first;
        let mut max = first;
        for value in values {
            match value.partial_cmp(&min) {
                // The value is NaN. Readers disagree on how NaN sorts, so no bound is safe.
                None => return Self::Unknown,
                Some(std::cmp::Ordering::Less) => min = value,
                Some(_) if value > max => max = value,
                Some(_) => {}
            }
        }
        match bounds(min, max) {
            Some((min, max)) => Self::Between(min, max),
            None => Self::Unknown,
        }
    }

    /// Whether a bound is inexact once written: a truncated string, a rounded timestamp, or a zero
    /// whose sign may have changed.
    fn are_inexact(&self, kind: Kind) -> bool {
        let Self::Between(min, max) = self else {
            return false;
        };
        [min, max].into_iter().any(|bound| match bound {
            Bound::Text { is_shortened, .. } => *is_shortened,
            Bound::Float(float) => *float == 0.0,
            Bound::Integer(micros) => {
                matches!(kind, Kind::Timestamp | Kind::TimestampNtz) && micros % 1000 != 0
            }
        })
    }

    /// The lower and upper bounds as they are written to the log; `None` unless all readers can
    /// parse both.
    fn spelled(&self, kind: Kind) -> Option<(Value<'_>, Value<'_>)> {
        let Self::Between(min, max) = self else {
            return None;
        };
        Some((
            min.spelled(kind, Side::Lower)?,
            max.spelled(kind, Side::Upper)?,
        ))
    }
}

impl Bound {
    /// Creates a string bound. `value` is the exact minimum or maximum, and `text` is its possibly
    /// truncated form.
    fn of_text(text: String, value: &str) -> Self {
        let is_shortened = text != value;
        Self::Text { text, is_shortened }
    }

    /// The value to write for this bound; `None` if some reader couldn't parse it.
    fn spelled(&self, kind: Kind, side: Side) -> Option<Value<'_>> {
        let is_upper = side == Side::Upper;
        // Years outside 1 to 9999 have no spelling that all readers parse.
        let is_usual = |days: i128| (1..=9999).contains(&CivilDate::from_days(days as i64).year);
        match (self, kind) {
            (Self::Text { text, .. }, _) => Some(Value::Text(text.into())),
            // Some readers sort -0.0 before 0.0, so a bound of zero must include both.
            (Self::Float(0.0), _) => Some(Value::Double(if is_upper { 0.0 } else { -0.0 })),
            (Self::Float(float), _) => float.is_finite().then_some(Value::Double(*float)),
            (Self::Integer(digits), Kind::Decimal { scale, .. }) => {
                Some(Value::Number(decimal_text(digits, scale as i8).into()))
            }
            (Self::Integer(days), Kind::Date) => {
                is_usual(*days).then_some(Value::Date { days: *days as i32 })
            }
            // Delta's statistics have only milliseconds. The lower bound is rounded down and the
            // upper bound up, so that they hold even for a reader that takes them as exact.
            (Self::Integer(micros), Kind::Timestamp | Kind::TimestampNtz) => {
                let round_up = if is_upper { 999 } else { 0 };
                let millis = (micros + round_up).div_euclid(1000);
                let nanos = millis * 1_000_000;
                let time = if kind == Kind::Timestamp {
                    Value::Timestamp { nanos }
                } else {
                    Value::TimestampNtz { nanos }
                };
                is_usual(nanos.div_euclid(NANOS_PER_DAY)).then_some(time)
            }
            (Self::Integer(integer), _) => Some(Value::Integer(*integer)),
        }
    }
}

/// Returns an upper bound for `text` that has at most [`MAX_CHARS`] characters.
fn truncated_upper_bound(text: &str) -> Option<String> {
    let Some((end, _)) = text.char_indices().nth(MAX_CHARS) else {
        return Some(text.to_owned());
    };
    // Increment the prefix's last character that isn't `char::MAX`, and drop the rest. Stepping
    // through a `char` range skips the surrogates.
    for (at, last) in text[..end].char_indices().rev() {
        if let Some(successor) = (last..=char::MAX).nth(1) {
            return Some(format!("{}{successor}", &text[..at]));
        }
    }
    None
}
