//! Columns of text, aligned by characters.

use hypernode_core::types::text::plain;

use super::wrap::width;

/// A table: a head and rows. The last column takes what space it needs.
#[derive(Debug)]
pub struct Table {
    rows: Vec<Vec<String>>,
    /// For each column, whether it is right-aligned. Every row has this many cells.
    right_aligned: Vec<bool>,
}

impl Table {
    /// Creates a table with these headings. A leading `>` right-aligns the column.
    pub fn new(heads: &[&str]) -> Table {
        let right_aligned = heads.iter().map(|head| head.starts_with('>')).collect();
        let heads = heads.iter().map(|head| head.trim_start_matches('>').to_owned()).collect();
        Table { rows: vec![heads], right_aligned }
    }

    /// Adds a row, with as many cells as there are heads.
    pub fn add_row(&mut self, cells: Vec<String>) {
        debug_assert_eq!(cells.len(), self.right_aligned.len(), "one cell for each head");
        self.rows.push(cells.iter().map(|cell| plain(cell).into_owned()).collect());
    }

    /// Renders the table, without a final newline.
    pub fn render(&self) -> String {
        self.render_to_width(usize::MAX)
    }

    /// Leaves out the columns with these headings, in this order, until a row fits into `room`.
    pub fn drop_columns_to_fit(&mut self, heads: &[&str], room: usize) {
        for head in heads {
            let column = self.rows[0].iter().position(|heading| heading == head);
            if let Some(column) = column
                && !self.fits(room)
            {
                self.right_aligned.remove(column);
                for row in &mut self.rows {
                    row.remove(column);
                }
            }
        }
    }

    fn widths(&self) -> Vec<usize> {
        (0..self.right_aligned.len())
            .filter_map(|column| self.rows.iter().map(|row| width(&row[column])).max())
            .collect()
    }

    pub fn fits(&self, room: usize) -> bool {
        self.widths().iter().map(|width| width + 2).sum::<usize>() <= room.saturating_add(2)
    }

    /// Renders the table for a terminal that is `room` columns wide. If it does not fit, empty
    /// columns are left out and rows wrap between cells.
    pub fn render_to_width(&self, room: usize) -> String {
        let widths = self.widths();
        let fits = self.fits(room);
        let shown: Vec<usize> = (0..widths.len())
            .filter(|column| fits || self.rows[1..].iter().any(|row| !row[*column].is_empty()))
            .collect();

        let mut lines = Vec::new();
        for row in &self.rows {
            let mut line = String::new();
            for &column in &shown {
                if !line.is_empty() && width(&line) + widths[column] > room {
                    lines.push(line);
                    line = "  ".to_owned();
                }
                let cell = row[column].as_str();
                let gap = " ".repeat(widths[column] - width(cell));
                line.extend(if self.right_aligned[column] {
                    [&*gap, cell, "  "]
                } else {
                    [cell, &*gap, "  "]
                });
            }
            lines.push(line);
        }
        lines.iter().map(|line| line.trim_end()).collect::<Vec<_>>().join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_and_lines_have_no_trailing_space() {
        let mut table = Table::new(&["name", ">height", "hash"]);
        table.add_row(vec!["node-1".to_owned(), "7".to_owned(), "ab".to_owned()]);
        table.add_row(vec!["ü".to_owned(), "1234567".to_owned(), String::new()]);
        assert_eq!(table.render(), "name     height  hash\nnode-1        7  ab\nü       1234567");
        assert_eq!(
            table.render_to_width(18),
            "name     height\n  hash\nnode-1        7\n  ab\nü       1234567\n"
        );
        table.drop_columns_to_fit(&["height", "hash"], 18);
        assert_eq!(table.render(), "name    hash\nnode-1  ab\nü");
    }
}
