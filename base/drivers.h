/* The SQLite drivers that need care after a transaction has failed
 * (DRIVERS.md).
 *
 * SQLite rolls such a transaction back by itself. A driver that tracks the
 * transaction on its own then disagrees with SQLite, and reports wrong results.
 * This module is the only place that names drivers. Needs only libc. */
#ifndef BASE_DRIVERS_H
#define BASE_DRIVERS_H

#include <stddef.h>
#include <sys/types.h>

/* A process whose driver has lost track of a transaction exits with this status
 * (EX_TEMPFAIL). Until then, it has a mapping with this name. */
#define DRIVER_RESTART_STATUS 75
#define DRIVER_RESTART_MAPPING "marmot-restart-due"

/* These drivers lose track if their ROLLBACK fails, however they are linked. */
enum driver_id { DRIVER_SQLX, DRIVER_JDBC, DRIVERS };

struct driver {
    const char *name;
    /* The name of each connection's thread begins with `thread`, or the process
     * maps a file whose path contains `library`. The other one is NULL. */
    const char *thread, *library;
    const char *mark;     /* Its executable or library contains this text. */
    bool ignores_timeout; /* It also loses track if BEGIN times out. */
    /* It cannot recover if ROLLBACK or ROLLBACK TO fails, so it never joins a
     * group commit, which can fail a transaction before its COMMIT. */
    bool needs_rollbacks;
    /* What can happen to a program with this driver, and what to do. */
    const char *effect, *remedy;
};

extern const struct driver drivers[DRIVERS];

/* Returns the driver that owns a thread with this name, or NULL. */
const struct driver *driver_of_thread(const char *name);

/* Does the same for the calling thread, and remembers the result. */
const struct driver *driver_of_own_thread(void);

/* Returns the driver whose library process `pid` has loaded, or NULL. The
 * calling process has the pid 0. */
const struct driver *driver_of_process(pid_t pid);

static inline bool driver_needs_rollbacks(void)
{
    const struct driver *driver = driver_of_own_thread();

    return driver != NULL && driver->needs_rollbacks;
}

/* `module` is the path of a shared object that contains SQLite. Returns true if
 * it is SQLite alone, or a driver that is known to handle a failed ROLLBACK. */
bool driver_handles_failed_rollback(const char *module);

/* Returns true if `code` is in a driver that does not reset a statement after
 * SQLITE_BUSY (shim/syscall/abandoned.h). */
bool driver_abandons_statements(const void *code);

/* Returns true if this process runs a Python that has `autocommit=False`. */
bool driver_may_be_python_without_autocommit(void);

/* A statement with RETURNING commits in its last sqlite3_step(), or else in
 * sqlite3_reset(). These are the calls whose error a driver can drop although
 * the program has not yet used its row. */
enum driver_drops { DROPS_NOTHING, DROPS_RESET, DROPS_RESET_AND_STEP };

/* Returns that for the driver of the calling thread. */
enum driver_drops driver_dropped_errors(void);

/* Returns true if the path of a mapping of process `pid` contains `text`. */
bool driver_process_maps(pid_t pid, const char *text);

#endif
