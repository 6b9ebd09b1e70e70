//! Prints the summary of the tests that this run skipped.

fn main() {
    eprint!("{}", workspace_prerequisites::take_summary());
}
