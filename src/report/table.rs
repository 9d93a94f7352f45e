//! Lays out tables as text that fits the width of a terminal.

use super::colour::with_colour;
use crate::console::terminal::Styled;
use crate::console::wrap::terminal_width;
use crate::report::answer::Tone;
use crate::results::files::ownership::SUMMARY;

/// The space between two columns.
const GAP: &str = "  ";

/// A row of a table: the name and the value of each column.
pub(crate) type Row = Vec<(&'static str, String)>;

/// Lays out `rows` as right-aligned columns under their names. If lines would be too long, columns
/// are left out in the order of `optional_columns`.
pub(crate) fn text_table(rows: impl IntoIterator<Item = Row>, optional_columns: &[&str]) -> String {
    text_table_pointing_to(SUMMARY, rows, optional_columns)
}

/// Like [`text_table`], but points the reader to `source` for the omitted columns.
pub(crate) fn text_table_pointing_to(
    source: &str,
    rows: impl IntoIterator<Item = Row>,
    optional_columns: &[&str],
) -> String {
    let rows: Vec<_> = rows.into_iter().collect();
    let max_width = terminal_width(std::io::stdout());
    let layout = Layout {
        name_columns: 1,
        max_width,
    };
    aligned_within(source, &columns_of(&rows, optional_columns), &layout).to_string()
}

/// Lays out rows that end with an outcome, and keeps all their columns. `tones` has the tone of
/// each row, and the first `name_columns` say what a row is about.
pub(super) fn table_of_outcomes(
    rows: &[Row],
    tones: &[Option<Tone>],
    name_columns: usize,
) -> Styled {
    let mut columns = columns_of(rows, &[]);
    if let Some(outcomes) = columns.last_mut() {
        for (cell, &tone) in outcomes.cells.iter_mut().skip(1).zip(tones) {
            *cell = with_colour(&cell.to_string(), tone);
        }
    }
    let layout = Layout {
        name_columns,
        max_width: terminal_width(std::io::stdout()),
    };
    aligned_within(SUMMARY, &columns, &layout)
}

fn aligned_within(source: &str, columns: &[TextColumn], layout: &Layout) -> Styled {
    if columns.is_empty() {
        return Styled::default();
    }
    let table = layout.render(columns);
    let mut text = Styled::join(&table.lines, "\n");
    text.push_str("\n");
    if !table.has_all_columns {
        text.push_str(&format!("({source} has all columns)\n"));
    }
    text
}

/// The right-aligned columns of rows that all have the same names.
fn columns_of(rows: &[Row], optional_columns: &[&str]) -> Vec<TextColumn> {
    let mut columns = Vec::new();
    for (index, &(name, _)) in rows.first().into_iter().flatten().enumerate() {
        let mut cells = vec![Styled::plain(name)];
        cells.extend(rows.iter().map(|row| Styled::plain(&row[index].1)));
        columns.push(TextColumn {
            cells,
            is_left_aligned: false,
            drop_order: optional_columns.iter().position(|&other| other == name),
        });
    }
    columns
}

pub(super) fn column_names(row: &Row) -> Vec<String> {
    row.iter().map(|&(name, _)| name.to_owned()).collect()
}

pub(super) fn values(row: &Row) -> Vec<String> {
    row.iter().map(|(_, value)| value.clone()).collect()
}

pub(super) struct TextColumn {
    /// The heading, and then the cell of each row.
    pub(super) cells: Vec<Styled>,
    pub(super) is_left_aligned: bool,
    /// While the table is too wide, the column with the lowest number is left out. A column without
    /// a number stays.
    pub(super) drop_order: Option<usize>,
}

impl TextColumn {
    /// The width of the widest cell.
    fn width(&self) -> usize {
        self.cells.iter().map(Styled::width).max().unwrap_or(0)
    }
}

/// How to arrange the columns of a table.
pub(super) struct Layout {
    /// The number of leading columns that name the rows.
    pub(super) name_columns: usize,
    pub(super) max_width: usize,
}

pub(super) struct RenderedTable {
    pub(super) lines: Vec<Styled>,
    has_all_columns: bool,
}

impl Layout {
    /// Lays out a table. If it is too wide even without its optional columns, the remaining columns
    /// go into further blocks below.
    pub(super) fn render(&self, all_columns: &[TextColumn]) -> RenderedTable {
        let mut columns: Vec<_> = all_columns.iter().collect();
        while line_width(&columns) > self.max_width
            && let Some(lowest) = columns.iter().filter_map(|column| column.drop_order).min()
        {
            columns.retain(|column| column.drop_order != Some(lowest));
        }

        let mut lines = Vec::new();
        for block in self.split_into_blocks(&columns) {
            if !lines.is_empty() {
                lines.push(Styled::default());
            }
            lines.extend(lines_of(&block));
        }
        RenderedTable {
            lines,
            has_all_columns: columns.len() == all_columns.len(),
        }
    }

    /// Groups the columns into blocks that fit the width. Each block repeats the columns that name
    /// the rows, and takes one more column even if that doesn't fit.
    fn split_into_blocks<'a>(&self, columns: &[&'a TextColumn]) -> Vec<Vec<&'a TextColumn>> {
        let (names, other_columns) = columns.split_at(self.name_columns.min(columns.len()));
        let mut blocks = Vec::new();
        let mut block = names.to_vec();
        for &column in other_columns {
            let fits = line_width(&block) + GAP.len() + column.width() <= self.max_width;
            if !fits && block.len() > names.len() {
                blocks.push(block);
                block = names.to_vec();
            }
            block.push(column);
        }
        blocks.push(block);
        blocks
    }
}

/// Puts columns beside each other.
fn lines_of(columns: &[&TextColumn]) -> Vec<Styled> {
    let height = columns.first().map_or(0, |column| column.cells.len());
    let mut lines = vec![Styled::default(); height];
    for (index, column) in columns.iter().enumerate() {
        let width = column.width();
        for (line, cell) in lines.iter_mut().zip(&column.cells) {
            if index > 0 {
                line.push_str(GAP);
            }
            let padding = " ".repeat(width - cell.width());
            if column.is_left_aligned {
                line.append(cell);
                line.push_str(&padding);
            } else {
                line.push_str(&padding);
                line.append(cell);
            }
        }
    }
    for line in &mut lines {
        line.trim_end();
    }
    lines
}

/// The width of these columns, with the gaps between them.
fn line_width(columns: &[&TextColumn]) -> usize {
    let cells_width: usize = columns.iter().map(|column| column.width()).sum();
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
        let columns = columns_of(&[row], &["p75 ms"]);
        let lines = |max_width| {
            let layout = Layout {
                name_columns: 1,
                max_width,
            };
            aligned_within("summary.csv", &columns, &layout).to_string()
        };
        let whole = "rate/s  p75 ms    verdict\n  1000     1.0  sustained\n";
        assert_eq!(lines(usize::MAX), whole);
        assert_eq!(lines(25), whole);
        let narrow = "rate/s    verdict\n  1000  sustained\n(summary.csv has all columns)\n";
        assert_eq!(lines(24), narrow);
        assert_eq!(lines(1), narrow, "the others stay");
        assert_eq!(text_table(Vec::new(), &[]), "");
    }
}
