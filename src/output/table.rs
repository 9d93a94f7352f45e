//! Lays out tables as text that fits the width of a terminal.

use super::wrap::terminal_width;

/// The space between two columns.
const GAP: &str = "  ";

/// A row of a table: the name and the value of each column.
pub(crate) type Row = Vec<(&'static str, String)>;

/// Lays out `rows` as right-aligned columns under their names. If lines would be too long, columns
/// are left out in the order of `optional_columns`.
pub(crate) fn text_table(rows: impl IntoIterator<Item = Row>, optional_columns: &[&str]) -> String {
    text_table_pointing_to("summary.csv", rows, optional_columns)
}

/// Like [`text_table`], but points the reader to `source` for the omitted columns.
pub(crate) fn text_table_pointing_to(
    source: &str,
    rows: impl IntoIterator<Item = Row>,
    optional_columns: &[&str],
) -> String {
    let rows = rows.into_iter().collect();
    let max_width = terminal_width(std::io::stdout());
    aligned_within(source, rows, optional_columns, max_width)
}

fn aligned_within(
    source: &str,
    rows: Vec<Row>,
    optional_columns: &[&str],
    max_width: usize,
) -> String {
    let Some(first_row) = rows.first() else {
        return String::new();
    };
    let mut cells = vec![column_names(first_row)];
    cells.extend(rows.iter().map(values));

    let layout = Layout {
        optional_columns,
        left_aligned_columns: &[],
        name_columns: 1,
        max_width,
    };
    let table = layout.render(&cells);
    let mut text = table.lines.join("\n") + "\n";
    if !table.has_all_columns {
        text.push_str(&format!("({source} has all columns)\n"));
    }
    text
}

pub(super) fn column_names(row: &Row) -> Vec<String> {
    row.iter().map(|&(name, _)| name.to_owned()).collect()
}

pub(super) fn values(row: &Row) -> Vec<String> {
    row.iter().map(|(_, value)| value.clone()).collect()
}

/// How to arrange the columns of a table. Columns are given by their names.
pub(super) struct Layout<'a> {
    /// The columns to leave out, in this order, while the table is too wide.
    pub(super) optional_columns: &'a [&'a str],
    pub(super) left_aligned_columns: &'a [&'a str],
    /// The number of leading columns that name the rows.
    pub(super) name_columns: usize,
    pub(super) max_width: usize,
}

pub(super) struct RenderedTable {
    pub(super) lines: Vec<String>,
    has_all_columns: bool,
}

#[derive(Clone, Copy)]
struct Column<'a> {
    name: &'a str,
    /// The index of the column's cell in each row.
    index: usize,
    width: usize,
}

impl Layout<'_> {
    /// Lays out `rows`. The first row holds the column names. If the table is too wide even without
    /// its optional columns, the remaining columns go into further blocks below.
    pub(super) fn render(&self, rows: &[Vec<String>]) -> RenderedTable {
        let mut columns = measure_columns(rows);
        for &name in self.optional_columns {
            if line_width(&columns) > self.max_width {
                columns.retain(|column| column.name != name);
            }
        }

        let mut lines = Vec::new();
        for block in self.split_into_blocks(&columns) {
            if !lines.is_empty() {
                lines.push(String::new());
            }
            for row in rows {
                lines.push(self.line(row, &block));
            }
        }
        RenderedTable {
            lines,
            has_all_columns: columns.len() == rows[0].len(),
        }
    }

    /// Groups the columns into blocks that fit the width. Each block repeats the columns that name
    /// the rows, and takes one more column even if that doesn't fit.
    fn split_into_blocks<'a>(&self, columns: &[Column<'a>]) -> Vec<Vec<Column<'a>>> {
        let (names, other_columns) = columns.split_at(self.name_columns.min(columns.len()));
        let mut blocks = Vec::new();
        let mut block = names.to_vec();
        for &column in other_columns {
            let fits = line_width(&block) + GAP.len() + column.width <= self.max_width;
            if !fits && block.len() > names.len() {
                blocks.push(block);
                block = names.to_vec();
            }
            block.push(column);
        }
        blocks.push(block);
        blocks
    }

    fn line(&self, row: &[String], columns: &[Column]) -> String {
        let mut cells = Vec::new();
        for &Column { name, index, width } in columns {
            if self.left_aligned_columns.contains(&name) {
                cells.push(format!("{:<width$}", row[index]));
            } else {
                cells.push(format!("{:>width$}", row[index]));
            }
        }
        cells.join(GAP).trim_end().to_owned()
    }
}

/// Makes each column as wide as its widest cell.
fn measure_columns(rows: &[Vec<String>]) -> Vec<Column<'_>> {
    let mut columns = Vec::new();
    for (index, name) in rows[0].iter().enumerate() {
        let cell_widths = rows.iter().map(|row| row[index].chars().count());
        let width = cell_widths.max().unwrap_or(0);
        columns.push(Column { name, index, width });
    }
    columns
}

/// The width of these columns, with the gaps between them.
fn line_width(columns: &[Column]) -> usize {
    let cells_width: usize = columns.iter().map(|column| column.width).sum();
    let gaps = columns.len().saturating_sub(1);
    cells_width + gaps * GAP.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drops_optional_columns_in_a_narrow_terminal() {
        let row = vec![
            ("rate/s", "1000".to_owned()),
            ("p75 ms", "1.0".to_owned()),
            ("verdict", "sustained".to_owned()),
        ];
        let lines = |width| aligned_within("summary.csv", vec![row.clone()], &["p75 ms"], width);
        let whole = "rate/s  p75 ms    verdict\n  1000     1.0  sustained\n";
        assert_eq!(lines(usize::MAX), whole);
        assert_eq!(lines(25), whole);
        let narrow = "rate/s    verdict\n  1000  sustained\n(summary.csv has all columns)\n";
        assert_eq!(lines(24), narrow);
        assert_eq!(lines(1), narrow, "the others stay");
        assert_eq!(aligned_within("summary.csv", Vec::new(), &[], 80), "");
    }
}
