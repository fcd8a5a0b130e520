/* The SQLite drivers that mishandle a transaction that fails (DRIVERS.md).
 *
 * SQLite rolls such a transaction back by itself. A driver that tracks the
 * transaction on its own then disagrees with SQLite, and reports wrong results.
 * This table is the only place that names these drivers. Needs only libc. */
#ifndef BASE_DRIVERS_H
#define BASE_DRIVERS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* A process whose driver has lost track of a transaction exits with this status
 * (EX_TEMPFAIL). Until then, it has a mapping with this name. */
#define DRIVER_RESTART_STATUS 75
#define DRIVER_RESTART_MAPPING "marmot-restart-due"

enum driver_id { DRIVER_SQLX, DRIVER_JDBC, DRIVER_BETTER_SQLITE3, DRIVERS };

struct driver {
    const char *name;
    /* The name of each connection's thread begins with `thread`, or the process
     * maps a file whose path contains `library`. The other one is NULL. */
    const char *thread, *library;
    const char *mark;     /* Its executable or library contains this text. */
    bool loses_track;     /* It needs a ROLLBACK to succeed after a failure. */
    bool ignores_timeout; /* It also loses track if BEGIN times out. */
    /* It cannot recover if ROLLBACK or ROLLBACK TO fails, so it never joins a
     * group commit, which can fail a transaction before its COMMIT. */
    bool needs_rollbacks;
    const char *bug; /* The upstream report, or NULL. */
    /* What happens if its SQLite is compiled in, and the safe setting. */
    const char *effect, *remedy;
};

extern const struct driver drivers[DRIVERS];

/* Returns the driver that owns a thread with this name, or NULL. */
const struct driver *driver_of_thread(const char *name);

/* Does the same for the calling thread, and remembers the result. */
const struct driver *driver_of_own_thread(void);

static inline bool driver_needs_rollbacks(void)
{
    const struct driver *driver = driver_of_own_thread();

    return driver != NULL && driver->needs_rollbacks;
}

/* Returns true if the path of a mapping of process `pid` contains `text`. The
 * calling process has the pid 0. */
bool driver_process_maps(pid_t pid, const char *text);

#endif
