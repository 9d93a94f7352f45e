//! The columns of a message, and how to find them in a data file.

use std::borrow::Cow;

use parquet::schema::types::TypePtr;
use s3mq_rows::Schema;

/// The message.
pub(crate) const DATA: &str = "data";
/// The id of the message's producer.
pub(crate) const PRODUCER: &str = "producer";
/// The message's number within the producer's epoch.
pub(crate) const SEQ: &str = "seq";
/// The message's key.
pub(crate) const KEY: &str = "key";
/// When the message was due, in Unix microseconds.
pub(crate) const DUE_US: &str = "due_us";
/// Pathway's change column. A row with a negative value is a retraction.
pub(crate) const DIFF: &str = "diff";

pub(crate) const SUBSCRIPTION: &str = "subscription";
pub(crate) const ORIGIN_VERSION: &str = "origin_version";
pub(crate) const ORIGIN_FILE: &str = "origin_file";
pub(crate) const ORIGIN_MESSAGE: &str = "origin_message";
pub(crate) const DELIVERIES: &str = "deliveries";
pub(crate) const REASON: &str = "reason";

/// The names and types of the extra columns of a dead-letter table.
pub(crate) const DEAD_LETTER: [(&str, &str); 6] = [
    (SUBSCRIPTION, "string"),
    (ORIGIN_VERSION, "long"),
    (ORIGIN_FILE, "integer"),
    (ORIGIN_MESSAGE, "long"),
    (DELIVERIES, "integer"),
    (REASON, "string"),
];

/// A column that a table has only if it was requested when the table was created. Such a table also
/// accepts messages without a value for the column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum OptionalColumn {
    /// `key: string`, the key of each message
    Key,
    /// `due_us: long`, when each message was due, in Unix microseconds
    #[cfg_attr(feature = "clap", value(alias = "due_us"))]
    DueUs,
}

impl OptionalColumn {
    /// The column's name and type (Delta protocol, "Primitive Types").
    pub(crate) fn described(self) -> (&'static str, &'static str) {
        match self {
            Self::Key => (KEY, "string"),
            Self::DueUs => (DUE_US, "long"),
        }
    }
}

/// How the columns of a table's data files map to messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    Bytes(ByteLayout),
    Rows(RowLayout),
}

/// The columns of a table whose messages are bytes; `None` for a column that the table lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ByteLayout {
    pub data: Physical,
    pub seq: Option<Physical>,
    pub key: Option<Physical>,
    pub due_us: Option<Physical>,
    pub diff: Option<Physical>,
    /// Whether the table has the columns of [`DEAD_LETTER`].
    pub has_dead_letters: bool,
    /// The names of the table's other columns, which aren't delivered with a message of bytes.
    pub left_out: Vec<String>,
}

/// The columns of a table whose messages are rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RowLayout {
    pub schema: Schema,
    /// The index of the column with the keys.
    pub key: Option<usize>,
}

/// A data file's partition values, by the physical name of each partition column.
pub(crate) type PartitionValues = Vec<(String, Option<String>)>;

impl From<RowLayout> for Layout {
    fn from(rows: RowLayout) -> Self {
        Self::Rows(rows)
    }
}

impl ByteLayout {
    /// The layout of the files of bytes that s3mq writes.
    pub(crate) const OURS: Self = Self {
        data: Physical::named(DATA),
        seq: Some(Physical::named(SEQ)),
        key: Some(Physical::named(KEY)),
        due_us: Some(Physical::named(DUE_US)),
        diff: None,
        has_dead_letters: false,
        left_out: Vec::new(),
    };
}

impl Layout {
    pub(crate) const OURS: Self = Self::Bytes(ByteLayout::OURS);

    /// The layout of the rows; `None` if the messages are bytes.
    pub(crate) fn rows(&self) -> Option<&RowLayout> {
        match self {
            Self::Bytes(_) => None,
            Self::Rows(rows) => Some(rows),
        }
    }

    pub(crate) fn without_keys(self) -> Self {
        match self {
            Self::Bytes(bytes) => Self::Bytes(ByteLayout { key: None, ..bytes }),
            Self::Rows(rows) => Self::Rows(RowLayout { key: None, ..rows }),
        }
    }
}

/// How data files identify a column (Delta protocol, "Column Mapping").
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Physical {
    pub name: Cow<'static, str>,
    /// Parquet's field id, which takes precedence over the name.
    pub id: Option<i64>,
}

impl Physical {
    pub(crate) const fn named(name: &'static str) -> Self {
        Self {
            name: Cow::Borrowed(name),
            id: None,
        }
    }

    /// The column's index among the top-level columns of a file.
    pub(crate) fn find(&self, columns: &[TypePtr]) -> Option<usize> {
        let mut columns = columns.iter().map(|column| column.get_basic_info());
        if let Some(id) = self.id
            && columns.clone().any(|column| column.has_id())
        {
            return columns.position(|column| column.has_id() && i64::from(column.id()) == id);
        }
        position_of(&self.name, columns.map(|column| column.name()))
    }
}

/// Finds a column by its name, ignoring case as Spark does. An exact match takes precedence.
fn position_of<'a>(name: &str, mut names: impl Iterator<Item = &'a str> + Clone) -> Option<usize> {
    names
        .clone()
        .position(|other| other == name)
        .or_else(|| names.position(|other| other.eq_ignore_ascii_case(name)))
}
