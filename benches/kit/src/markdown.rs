//! Tables that read as well in a terminal as in a document.

/// The text, with the columns of its Markdown tables one below the other.
#[must_use]
pub fn aligned(text: &str) -> String {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let is_row = |line: &str| line.starts_with('|');
    let parts = lines.chunk_by(|one, next| is_row(one) == is_row(next));
    parts.map(|part| if is_row(part[0]) && part.len() > 1 { table(part) } else { part.concat() }).collect()
}

/// The second line is the rule; a colon at the end of its cell puts a column to the right.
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
fn columns_stand_below_each_other_and_the_text_around_them_stays() {
    assert_eq!(
        aligned("Before\n\n| | time |\n|---|---:|\n| login | 3 |\n\nAfter\n"),
        "Before\n\n|       | time |\n| ----- | ---: |\n| login |    3 |\n\nAfter\n"
    );
}
