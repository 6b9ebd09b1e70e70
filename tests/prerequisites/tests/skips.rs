//! Prints the summary of the tests that this run skipped.

#[expect(clippy::print_stderr, reason = "the summary is this program's output")]
fn main() {
    eprint!("{}", workspace_prerequisites::take_summary());
}
