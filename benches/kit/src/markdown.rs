//! Aligns Markdown tables so that they are readable in a terminal.

/// Returns `text` with the columns of its Markdown tables aligned.
#[must_use]
pub fn aligned(text: &str) -> String {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let is_row = |line: &str| line.starts_with('|');
    let parts = lines.chunk_by(|one, next| is_row(one) == is_row(next));
    parts.map(|part| if is_row(part[0]) && part.len() > 1 { table(part) } else { part.concat() }).collect()
}

/// Aligns one Markdown table. A column is right-aligned if its cell in the separator row ends with a colon.
fn table(lines: &[&str]) -> String {
    let mut rows: Vec<Vec<&str>> = lines
        .iter()
        .map(|line| line.trim_end().split_terminator('|').skip(1).map(str::trim).collect())
        .collect();
    let is_right: Vec<bool> = rows.remove(1).iter().map(|rule| rule.ends_with(':')).collect();
    let mut lines = vec![String::from("|"); lines.len()];
    for (column, is_right) in is_right.into_iter().enumerate() {
        let mut cells: Vec<&str> =
            rows.iter().map(|row| row.get(column).copied().unwrap_or_default()).collect();
        let width = cells.iter().map(|cell| cell.chars().count()).fold(2, usize::max);
        let rule = "-".repeat(width - 1) + if is_right { ":" } else { "-" };
        cells.insert(1, &rule);
        for (line, cell) in lines.iter_mut().zip(cells) {
            *line += &if is_right { format!(" {cell:>width$} |") } else { format!(" {cell:<width$} |") };
        }
    }
    lines.join("\n") + "\n"
}

#[test]
fn aligns_columns_and_preserves_surrounding_text() {
    assert_eq!(
        aligned("Before\n\n| | time |\n|---|---:|\n| login | 3 |\n\nAfter\n"),
        "Before\n\n|       | time |\n| ----- | ---: |\n| login |    3 |\n\nAfter\n"
    );
}
