//! The clocks of a computer, which a story sets while programs run.

use std::{fs, path::PathBuf, process::Command};

use tempfile::TempDir;

/// Stands before the clocks of a program. The file `STORY_CLOCK` says by how many seconds the time of day was set, and how many
/// the computer has slept.
const BEFORE_THE_CLOCKS: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int (*real)(clockid_t, struct timespec *) = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, time);
    long set = 0, slept = 0;
    FILE *file = clock == CLOCK_REALTIME || clock == CLOCK_BOOTTIME ? fopen(getenv("STORY_CLOCK"), "r") : NULL;
    if (file) {
        if (fscanf(file, "%ld %ld", &set, &slept) == 2) time->tv_sec += slept + (clock == CLOCK_REALTIME ? set : 0);
        fclose(file);
    }
    return result;
}
"#;

/// Clocks that go as the machine's until they are set.
#[derive(Debug)]
pub(crate) struct SetClock(TempDir);

impl SetClock {
    pub(crate) fn new() -> Self {
        let clock = Self(tempfile::tempdir().unwrap());
        let source = clock.0.path().join("clock.c");
        fs::write(&source, BEFORE_THE_CLOCKS).unwrap();
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-O1", "-o"]).arg(clock.library()).arg(&source).arg("-ldl");
        assert!(compiler.status().expect("a C compiler, as the build needs one").success());
        clock.set(0, 0);
        clock
    }

    /// The time of day is off by so many seconds, and the computer has slept for so many.
    pub(crate) fn set(&self, by: i64, slept: u64) {
        let new = self.0.path().join("new");
        fs::write(&new, format!("{by} {slept}")).unwrap();
        // At once, whoever reads it.
        fs::rename(new, self.offsets()).unwrap();
    }

    fn library(&self) -> PathBuf {
        self.0.path().join("clock.so")
    }

    fn offsets(&self) -> PathBuf {
        self.0.path().join("offsets")
    }

    /// What a program's environment must have.
    pub(crate) fn variables(&self) -> Vec<(&'static str, PathBuf)> {
        vec![("LD_PRELOAD", self.library()), ("STORY_CLOCK", self.offsets())]
    }
}
