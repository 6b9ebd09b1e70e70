//! Lets a test change the clocks of running programs.

use std::{fs, path::PathBuf, process::Command};

use tempfile::TempDir;

/// C source of an `LD_PRELOAD` shim for `clock_gettime`. The file named by `STORY_CLOCK` holds the wall clock offset
/// and the time spent in suspend, in seconds.
const CLOCK_SHIM_SOURCE: &str = r#"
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

/// A clock that follows the system clock, plus adjustable offsets.
#[derive(Debug)]
pub(crate) struct AdjustableClock(TempDir);

impl AdjustableClock {
    pub(crate) fn new() -> Self {
        let clock = Self(tempfile::tempdir().unwrap());
        let source = clock.0.path().join("clock.c");
        fs::write(&source, CLOCK_SHIM_SOURCE).unwrap();
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-O1", "-o"]).arg(clock.library()).arg(&source).arg("-ldl");
        assert!(compiler.status().expect("a C compiler is installed").success());
        clock.set(0, 0);
        clock
    }

    /// Sets the wall clock offset (`by`) and the total time spent in suspend (`slept`), in seconds.
    pub(crate) fn set(&self, by: i64, slept: u64) {
        let new = self.0.path().join("new");
        fs::write(&new, format!("{by} {slept}")).unwrap();
        // Replace the file atomically, so that programs never read a partial value.
        fs::rename(new, self.offsets()).unwrap();
    }

    fn library(&self) -> PathBuf {
        self.0.path().join("clock.so")
    }

    fn offsets(&self) -> PathBuf {
        self.0.path().join("offsets")
    }

    /// Returns the environment variables that make a program use this clock.
    pub(crate) fn variables(&self) -> Vec<(&'static str, PathBuf)> {
        vec![("LD_PRELOAD", self.library()), ("STORY_CLOCK", self.offsets())]
    }
}
