//! Why a schema or a row is refused.

use std::fmt::{self, Display};

/// Why a schema can't be used. The message names the column.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SchemaError(pub(crate) String);

impl SchemaError {
    pub(crate) fn column(path: &str, problem: impl Display) -> Self {
        Self(format!("the column `{}` {problem}", excerpt(path)))
    }
}

/// Why a row doesn't fit a schema.
// The content is boxed to keep `Result` small, since one is returned for each value of each row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowError(Box<Refusal>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Refusal {
    row: Option<usize>,
    field: String,
    problem: String,
    is_unknown_field: bool,
}

impl RowError {
    #[cold]
    pub(crate) fn new(problem: impl Display) -> Self {
        Self(Box::new(Refusal {
            row: None,
            field: String::new(),
            problem: problem.to_string(),
            is_unknown_field: false,
        }))
    }

    #[cold]
    pub(crate) fn of_unknown_field(mut self) -> Self {
        self.0.is_unknown_field = true;
        self
    }

    /// Whether the row has a field that the schema lacks.
    pub fn is_unknown_field(&self) -> bool {
        self.0.is_unknown_field
    }

    /// The index of the row in its batch, from 0; `None` for a single row, and if no row is at
    /// fault.
    pub fn row(&self) -> Option<usize> {
        self.0.row
    }

    /// The path of the field, such as `items[2].price`; empty if the row as a whole is at fault.
    pub fn field(&self) -> &str {
        &self.0.field
    }

    /// Adds `rows` to the index of the row, for a batch that follows this many rows in a stream.
    pub fn after_rows(mut self, rows: usize) -> Self {
        self.0.row = self.0.row.map(|row| row + rows);
        self
    }

    pub(crate) fn in_row(mut self, row: usize) -> Self {
        self.0.row = Some(row);
        self
    }

    #[cold]
    pub(crate) fn in_field(self, name: &str) -> Self {
        self.within(excerpt(name))
    }

    #[cold]
    pub(crate) fn in_item(self, index: usize) -> Self {
        self.within(format!("[{index}]"))
    }

    fn within(mut self, parent: String) -> Self {
        let field = &self.0.field;
        let dot = if field.is_empty() || field.starts_with('[') {
            ""
        } else {
            "."
        };
        self.0.field = format!("{parent}{dot}{field}");
        self
    }
}

impl Display for RowError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Refusal {
            row,
            field,
            problem,
            ..
        } = &*self.0;
        if let Some(row) = row {
            write!(f, "row {row}: ")?;
        }
        if !field.is_empty() {
            write!(f, "`{field}`: ")?;
        }
        f.write_str(problem)
    }
}

impl std::error::Error for RowError {}

/// Truncates a user's text and escapes its control characters, so that an error that quotes it
/// stays one short line.
pub(crate) fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 80;
    let mut excerpt = String::new();
    for (index, char) in text.chars().enumerate() {
        match char {
            _ if index == MAX_CHARS => return excerpt + "...",
            _ if char.is_control() => excerpt.extend(char.escape_default()),
            _ => excerpt.push(char),
        }
    }
    excerpt
}
