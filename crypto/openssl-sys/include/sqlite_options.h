/* SQLite's compile-time options.
 *
 * libsqlite3-sys accepts options only from the environment, which `cargo install --git` and dependent projects do not take
 * from this repository. So build.rs installs this file as <stdarg.h>, the first header that sqlite3.c includes. */

#include_next <stdarg.h>

#if defined(SQLITE_CORE) && !defined(VITALWARD_SQLITE_OPTIONS)
#define VITALWARD_SQLITE_OPTIONS

/* Replication and erasure access database pages. */
#define SQLITE_ENABLE_DBPAGE_VTAB 1

/* Give each connection its own cache. In a shared cache that is full, a reader retains no page. */
#undef SQLITE_ENABLE_MEMORY_MANAGEMENT

/* The store does not use these, and they take a quarter of the compile time. */
#undef SQLITE_ENABLE_DBSTAT_VTAB
#undef SQLITE_ENABLE_FTS3
#undef SQLITE_ENABLE_FTS3_PARENTHESIS
#undef SQLITE_ENABLE_FTS5
#undef SQLITE_ENABLE_LOAD_EXTENSION
#undef SQLITE_ENABLE_RTREE
#undef SQLITE_ENABLE_STAT4
#undef SQLITE_SOUNDEX
#define SQLITE_OMIT_LOAD_EXTENSION 1

#endif
