//! Rows below a head, as text: for verbs and for the console.

use host::{
    plain,
    text::{begin, columns, wrap},
};

/// Rows below a head, in columns that fit the terminal. What goes into a file or another program has whole lines.
pub fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    laid_out(head, rows, plain::width())
}

/// A table with more columns than a terminal may have room for: its lines stay whole.
pub fn wide_table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    laid_out(head, rows, None)
}

/// Where there is too little room the widest columns give way; the last one goes on below itself.
fn laid_out<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    room: Option<usize>,
) -> String {
    const GAP: usize = 2;
    /// Columns that the last one has at least, and to which others give way.
    const LAST: usize = 20;
    const LEAST: usize = 8;
    let rows: Vec<[String; N]> = std::iter::once(head.map(str::to_owned))
        .chain(rows.map(|row| row.map(|cell| plain::shown(&cell))))
        .collect();
    let mut widths: [usize; N] = std::array::from_fn(|column| {
        rows.iter().filter_map(|row| row.get(column)).map(|cell| columns(cell)).max().unwrap_or_default()
    });
    if let (Some(room), Some((last, others))) = (room, widths.split_last_mut()) {
        let used = |others: &[usize]| others.iter().map(|width| width + GAP).sum::<usize>();
        let least = (*last).min(LAST);
        while used(others) + least > room
            && let Some(widest) = others.iter_mut().max().filter(|widest| **widest > LEAST)
        {
            *widest -= 1;
        }
        *last = (*last).min(room.saturating_sub(used(others)).max(least));
    }
    let mut text = String::new();
    for row in &rows {
        let mut line = String::new();
        for (at, (cell, width)) in row.iter().zip(widths).enumerate() {
            if at + 1 == N {
                let indent = columns(&line);
                line += &wrap(cell, width).join(&format!("\n{:indent$}", ""));
            } else {
                let cell = begin(cell, width);
                line += &format!("{cell}{:gap$}", "", gap = width.saturating_sub(columns(&cell)) + GAP);
            }
        }
        text += line.trim_end();
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_fits_its_terminal_and_a_file_gets_whole_lines() {
        let rows = || {
            let reason = "the clocks differ by an hour and three minutes, which is too much for a login";
            [["Jörg Müßig".into(), "x".repeat(60), reason.into()]].into_iter()
        };
        let narrow = laid_out(["NAME", "SOURCE", "REASON"], rows(), Some(80));
        assert!(narrow.lines().all(|line| columns(line) <= 80) && narrow.lines().count() > 2, "{narrow}");
        assert!(narrow.contains("Jörg Müßig  "), "{narrow}");
        assert_eq!(laid_out(["NAME", "SOURCE", "REASON"], rows(), None).lines().count(), 2);
    }
}
