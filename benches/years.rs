//! What samples take on the disk, what is written for them, and what an old record costs whoever uses it.
//!
//! ```text
//! cargo bench -p benches --bench years               an hour of 20 wearables, then a month of one; some minutes
//! cargo bench -p benches --bench years -- --year     a year of one: 31 million samples, 2 GB of disk
//! cargo bench -p benches --bench years -- --test     small ones, to see that it runs
//! ```

#![expect(clippy::print_stdout, reason = "the table is what this program is for")]

use benches::{
    markdown::aligned,
    table,
    years::{self, Size},
};

fn main() {
    let has = |flag: &str| std::env::args().any(|argument| argument == flag);
    let size = if has("--test") {
        Size { wearables: 3, seconds: 20, days: 0 }
    } else {
        Size { wearables: 20, seconds: 3_600, days: if has("--year") { 365 } else { 30 } }
    };
    let table = years::measure(size);
    print!("{}", aligned(&table));
    if !has("--test") {
        table::save("years", &table);
    }
}
