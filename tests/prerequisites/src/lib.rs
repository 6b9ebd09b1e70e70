//! Finds the optional software and data that tests need, and gives each test its own loopback address. A missing
//! prerequisite is recorded as a skip, and `cargo test --workspace` ends with a summary of the skips.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    fs::{self, OpenOptions},
    io::{self, Write},
    net::SocketAddr,
    os::unix::process::parent_id,
    path::{Path, PathBuf},
    process::Command,
    sync::atomic::{AtomicU16, Ordering},
    thread,
};

/// The prerequisite of tests that need Python packages.
const PYTHON_PACKAGES: &str =
    "Python packages: pip install -r .ci/requirements.txt (VITALWARD_PYTHON selects the interpreter)";
/// The prerequisite of tests that create a private network.
pub const NETWORK_NAMESPACES: &str = "network namespaces: apt install iproute2 nftables, and run as root";

/// Returns port 0 at a new loopback address. Concurrent tests that use 127.0.0.1 cannot take a port that the test closes
/// there, for example while its gateway restarts.
pub fn own_address() -> SocketAddr {
    static NEXT: AtomicU16 = AtomicU16::new(1);
    let [.., process] = std::process::id().to_be_bytes();
    let [high, low] = NEXT.fetch_add(1, Ordering::SeqCst).to_be_bytes();
    ([127, process.max(1), high, low], 0).into()
}

/// Records that the current test omits some or all of its checks. `needs` names what is missing, and how to get it.
///
/// # Panics
/// If the skip cannot be recorded.
pub fn skip(needs: &str) {
    let test = thread::current().name().unwrap_or_default().to_owned();
    eprintln!("SKIP: {test} needs {needs}");
    let file = log().and_then(|log| OpenOptions::new().create(true).append(true).open(log));
    let written = file.and_then(|mut file| file.write_all(format!("{needs}\t{test}\n").as_bytes()));
    assert!(written.is_ok(), "cannot record a skipped test: {written:?}");
}

/// Returns `found`, and records a skip if it is `None`.
pub fn or_skip<T>(found: Option<T>, needs: &str) -> Option<T> {
    if found.is_none() {
        skip(needs);
    }
    found
}

/// Finds a program. `install` is the command that provides it.
pub fn program(name: &str, install: &str) -> Option<PathBuf> {
    let folders = env::var("PATH").unwrap_or_default() + ":/usr/sbin";
    let found = env::split_paths(&folders).map(|folder| folder.join(name)).find(|file| file.exists());
    or_skip(found, &format!("{name}: {install}"))
}

/// Finds a Python interpreter that can import these comma-separated modules.
///
/// # Panics
/// If the interpreter that `VITALWARD_PYTHON` selects cannot import them.
pub fn python(modules: &str) -> Option<String> {
    let selected = env::var("VITALWARD_PYTHON");
    let python = selected.as_deref().unwrap_or("python3");
    let imported = Command::new(python).args(["-c", &format!("import {modules}")]).output();
    let works = imported.as_ref().is_ok_and(|output| output.status.success());
    assert!(works || selected.is_err(), "{python} cannot import {modules}: {imported:?}");
    or_skip(works.then(|| python.into()), PYTHON_PACKAGES)
}

/// The root of the repository.
pub fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// The directory of the running test's profile, such as `target/debug`.
///
/// # Errors
/// Fails if the test program is not in Cargo's build directory.
pub fn profile_directory() -> io::Result<PathBuf> {
    let test = env::current_exe()?;
    let profile = test.ancestors().find(|folder| folder.ends_with("build")).and_then(Path::parent);
    profile.map(Path::to_owned).ok_or_else(|| io::Error::other("the test is not in TARGET/PROFILE/build"))
}

/// Finds a file or directory in the external test data.
pub fn external(name: &str) -> Option<PathBuf> {
    let path = repository().join("../shared").join(name);
    or_skip(path.exists().then_some(path), "device captures: see docs/development/testing.md")
}

/// Finds a file or directory among the recordings. An empty name gives their root.
pub fn recordings(name: &str) -> Option<PathBuf> {
    let root = env::var_os("VITALWARD_RECORDINGS").unwrap_or_else(|| "../shared/recordings".into());
    let path = repository().join(root).join(name);
    or_skip(
        path.exists().then_some(path),
        "recordings: set VITALWARD_RECORDINGS; see docs/development/testing.md",
    )
}

/// Summarises and deletes the skips of this run.
pub fn take_summary() -> String {
    let skips = log().and_then(fs::read_to_string).unwrap_or_default();
    log().and_then(fs::remove_file).ok();
    summary(&skips)
}

/// The file that collects the skips. The test programs of one run have the same Cargo process as their parent.
fn log() -> io::Result<PathBuf> {
    Ok(profile_directory()?.join(format!("skips-{}.tsv", parent_id())))
}

fn summary(skips: &str) -> String {
    let mut tests = BTreeMap::<_, BTreeSet<_>>::new();
    for (needs, test) in skips.lines().filter_map(|line| line.split_once('\t')) {
        tests.entry(needs).or_default().insert(test);
    }
    if tests.is_empty() {
        return String::new();
    }
    let rows = Vec::from_iter(tests.iter().map(|(needs, tests)| format!("{:>5}  {needs}\n", tests.len())));
    format!("\nSKIPPED, wholly or in part (`-- --nocapture` names them):\nTESTS  NEED\n{}\n", rows.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_programs_of_all_packages_share_one_log() {
        let packages = log().unwrap().with_file_name("build");
        assert!(packages.join(env!("CARGO_PKG_NAME")).is_dir(), "{packages:?}");
    }

    #[test]
    fn summary_has_one_row_per_prerequisite_and_counts_each_test_once() {
        let text = summary("root\ta\ncurl\tb\nroot\ta\nroot\tc\n");
        assert!(text.ends_with("NEED\n    1  curl\n    2  root\n\n"), "{text}");
        assert_eq!(summary(""), "");
    }
}
