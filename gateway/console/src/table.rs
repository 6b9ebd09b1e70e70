//! Text tables for the CLI and the console.

use host::{
    plain,
    text::{columns, truncate_to_width, wrap},
};

/// Formats a table to fit the terminal. Redirected output is neither truncated nor wrapped.
pub fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    laid_out(head, rows, plain::width())
}

/// Formats a table at full width, even if the terminal is narrower.
pub fn wide_table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    laid_out(head, rows, None)
}

/// Lays out a table in `room` columns, truncating the widest table columns and wrapping the last one.
fn laid_out<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    room: Option<usize>,
) -> String {
    const GAP: usize = 2;
    /// Minimum widths to which the last column (`LAST`) and the others (`LEAST`) can shrink.
    const LAST: usize = 20;
    const LEAST: usize = 8;
    let rows: Vec<[String; N]> = std::iter::once(head.map(str::to_owned))
        .chain(rows.map(|row| row.map(|cell| plain::printable(&cell))))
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
                let cell = truncate_to_width(cell, width);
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
    fn table_wraps_only_for_terminals() {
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
