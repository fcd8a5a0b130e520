/* The library's environment variables.
 *
 * They are copied when the library loads, because servers such as php-fpm clear
 * the environment of their workers. A variable that was unset at that time is
 * still honored if the program sets it later, as env[] of a php-fpm pool does.
 */
#ifndef VFS_GUEST_SETTINGS_H
#define VFS_GUEST_SETTINGS_H

#include <limits.h>
#include <stdint.h>

/* Shared between libmarmot-preload.so and libmarmot.so: only append fields. */
struct guest_settings {
    bool require;       /* MARMOT_REQUIRE=1 */
    char log[PATH_MAX]; /* MARMOT_LOG, or "" */
    uint64_t unused_1;
    char read[48];      /* MARMOT_READ, or "" */
    char lock_wait[16]; /* MARMOT_LOCK_WAIT, or "" */
    uint64_t unused_2;
    char results[16]; /* MARMOT_RESULTS, or "" */
    uint64_t unused_3;
    char begin[16];          /* MARMOT_BEGIN, or "" */
    uint64_t paths_magic;    /* It is set once all fields are loaded. */
    const char *paths;       /* MARMOT_PATHS, or NULL; it is never freed. */
    bool unused;             /* It keeps the next field in its place. */
    bool shows_local;        /* MARMOT_SHOW_LOCAL */
    bool require_is_invalid; /* Release 1.3.0 has zeroed padding here. */
};

/* Returns a static text that names a variable with an invalid value, or NULL.
 * The library then refuses every replicated database. An invalid MARMOT_REQUIRE
 * also counts as on, so it refuses all others too. */
const char *guest_settings_fault(void);

/* Returns true if databases that no node manages must be refused. */
bool guest_settings_require(void);

/* These return the variables of base/connected_paths.h. The paths are NULL
 * unless the program belongs to a connected application. */
const char *guest_settings_paths(void);
bool guest_settings_shows_local(void);

/* Returns true if any database that no node manages may have to be refused. */
bool guest_settings_may_refuse(void);

/* Returns the path of the log file, "stderr", or NULL. */
const char *guest_settings_log(void);

/* Returns the path of the trace (wire/trace.h), or NULL. */
const char *guest_settings_trace(void);

#define GUEST_READ_USAGE \
    "MARMOT_READ must be now or age:DURATION, optionally followed by ,TIMEOUT"

struct guest_read_setting {
    enum { READ_LOCAL, READ_BOUNDED, READ_INVALID } level;
    uint32_t age_ms; /* 0 means "now". */
    uint32_t wait_ms;
};

/* Returns MARMOT_READ. */
struct guest_read_setting guest_settings_read(void);

/* Returns true if MARMOT_READ is set. A read that cannot be checked must then
 * fail. */
bool guest_settings_strict_reads(void);

/* Returns how long a compiled-in SQLite waits for the cluster to recover. */
uint32_t guest_settings_lock_wait_ms(void);

/* Returns false if MARMOT_FIND_SQLITE is off, or invalid. */
bool guest_settings_finds_sqlite(void);

/* Returns true for MARMOT_RESULTS=provisional, and for no other value. */
bool guest_settings_provisional_results(void);

/* Returns true unless MARMOT_BEGIN is "off" or "immediate". */
bool guest_settings_reserves(void);

/* Returns true for MARMOT_BEGIN=immediate. */
bool guest_settings_begins_immediate(void);

/* Returns true for MARMOT_AFTER_FAILURE=continue. */
bool guest_settings_continues_after_failure(void);

/* Reads the variables. It runs when the library is loaded. */
void guest_settings_load(void);

/* Returns what this copy of the code read when it was loaded. */
const struct guest_settings *guest_settings_at_load(void);

/* Defined by libmarmot-preload.so, and NULL without it. That library loads
 * libmarmot.so only when the program first opens a database, and by then the
 * environment may be gone. */
extern const struct guest_settings *marmot_preload_settings(void)
    __attribute__((weak, visibility("default")));

#endif
