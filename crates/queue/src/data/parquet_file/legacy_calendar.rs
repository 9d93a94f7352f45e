//! Converts the dates and times of files in Spark's legacy calendar, which Spark 2 writes, and
//! later versions on request.
//!
//! The legacy calendar is Julian before 1582-10-15, so a placeholder such as 0001-01-01 would come
//! two days early. Times before 1900 also depend on Java's history of the writer's time zone. We
//! don't have that history, so such times are refused unless the zone is UTC.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::{Date32Type, Int64Type};
use arrow_array::{Array, ArrayRef, RecordBatch, make_array};
use arrow_cast::cast;
use arrow_schema::{DataType, TimeUnit};
use parquet::arrow::ProjectionMask;
use parquet::basic::Type;
use parquet::file::metadata::FileMetaData;

use super::SchemaMismatch;

/// 1582-10-15 and 1900-01-01, in days since 1970.
const FIRST_GREGORIAN_DAY: i64 = -141_427;
const FIRST_DAY_OF_1900: i64 = -25_567;

/// Which of a file's columns use Spark's legacy calendar, according to its footer.
pub(super) struct LegacyCalendar {
    /// Whether dates and 64-bit times are in the legacy calendar.
    has_dates: bool,
    /// For each leaf column that is read, whether it has INT96 times in the legacy calendar.
    int96_leaves: Vec<bool>,
    is_utc: bool,
}

impl LegacyCalendar {
    /// `None` unless the file has the legacy calendar, by the rules of Spark's own reader.
    pub(super) fn of(file: &FileMetaData, columns: &ProjectionMask) -> Option<Self> {
        let version = spark_property(file, "version")?;
        let has_dates = version < "3.0.0" || spark_property(file, "legacyDateTime").is_some();
        let has_int96 = version < "3.1.0" || spark_property(file, "legacyINT96").is_some();
        if !has_dates && !has_int96 {
            return None;
        }

        let mut int96_leaves = Vec::new();
        for (index, leaf) in file.schema_descr().columns().iter().enumerate() {
            if columns.leaf_included(index) {
                int96_leaves.push(has_int96 && leaf.physical_type() == Type::INT96);
            }
        }
        let is_utc = matches!(
            spark_property(file, "timeZone"),
            Some("UTC" | "Etc/UTC" | "GMT" | "Etc/GMT" | "Z" | "+00:00")
        );
        Some(Self {
            has_dates,
            int96_leaves,
            is_utc,
        })
    }

    /// Converts the dates and times of decoded rows to the proleptic Gregorian calendar.
    pub(super) fn convert(&self, rows: &RecordBatch) -> Result<RecordBatch, SchemaMismatch> {
        if rows.num_columns() == 0 {
            return Ok(rows.clone());
        }
        let mut int96_leaves = self.int96_leaves.iter().copied();
        let mut columns = Vec::new();
        for column in rows.columns() {
            columns.push(self.convert_array(column, &mut int96_leaves)?);
        }
        Ok(RecordBatch::try_new(rows.schema(), columns)?)
    }

    /// Converts one column, and takes an item from `int96_leaves` for each of its leaves.
    fn convert_array(
        &self,
        array: &ArrayRef,
        int96_leaves: &mut impl Iterator<Item = bool>,
    ) -> Result<ArrayRef, SchemaMismatch> {
        if array.data_type().is_nested() {
            let data = array.to_data();
            let mut children = Vec::new();
            for child in data.child_data() {
                let converted = self.convert_array(&make_array(child.clone()), int96_leaves)?;
                children.push(converted.to_data());
            }
            let converted = data.into_builder().child_data(children).build()?;
            return Ok(make_array(converted));
        }
        let is_int96 = int96_leaves.next() == Some(true);
        match array.data_type() {
            DataType::Date32 if self.has_dates => {
                let convert = |day: i32| day.saturating_add(shift_days(day.into()) as i32);
                let days = array.as_primitive::<Date32Type>();
                Ok(Arc::new(days.unary::<_, Date32Type>(convert)))
            }
            // A `timestamp_ntz` is never in the legacy calendar.
            DataType::Timestamp(unit, zone) if is_int96 || (self.has_dates && zone.is_some()) => {
                self.convert_times(array, *unit)
            }
            _ => Ok(array.clone()),
        }
    }

    fn convert_times(&self, array: &ArrayRef, unit: TimeUnit) -> Result<ArrayRef, SchemaMismatch> {
        let units_per_day = match unit {
            TimeUnit::Millisecond => 86_400_000,
            TimeUnit::Microsecond => 86_400_000_000,
            // Spark writes no other unit.
            _ => return Ok(array.clone()),
        };
        let times = cast(array, &DataType::Int64)?;
        let times = times.as_primitive::<Int64Type>();
        let start_of_1900 = FIRST_DAY_OF_1900 * units_per_day;
        if !self.is_utc && times.iter().flatten().any(|time| time < start_of_1900) {
            let problem = "it has a time before 1900 in Spark's legacy calendar, which s3mq \
                converts only if the writer's time zone is UTC; Spark can rewrite it with the \
                rebase mode CORRECTED";
            return Err(SchemaMismatch(problem.to_owned()));
        }
        let converted = times.unary::<_, Int64Type>(|time| {
            let day = time.div_euclid(units_per_day);
            time.saturating_add(shift_days(day) * units_per_day)
        });
        Ok(cast(&converted, array.data_type())?)
    }
}

/// How many days to add to a day of the legacy calendar to get the Gregorian day with the same
/// year, month and day.
fn shift_days(day: i64) -> i64 {
    /// The Julian 0000-03-01. Years count from March here, so that each ends with its leap day.
    const YEAR_ZERO: i64 = -719_470;
    if day >= FIRST_GREGORIAN_DAY {
        return 0;
    }
    let year = (4 * (day - YEAR_ZERO) + 3).div_euclid(4 * 365 + 1);
    2 - year.div_euclid(100) + year.div_euclid(400)
}

/// The value of `org.apache.spark.{name}` in a footer. A key without a value has an empty text.
fn spark_property<'a>(file: &'a FileMetaData, name: &str) -> Option<&'a str> {
    let mut pairs = file.key_value_metadata()?.iter();
    let pair = pairs.find(|pair| pair.key.strip_prefix("org.apache.spark.") == Some(name))?;
    Some(pair.value.as_deref().unwrap_or_default())
}
