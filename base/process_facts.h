/* What /proc shows about a process of this host.
 *
 * Status asks about the same processes for thousands of databases, so the
 * results are cached for a second. Call these functions from one thread. */
#ifndef BASE_PROCESS_FACTS_H
#define BASE_PROCESS_FACTS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct process_facts {
    char name[16];
    uid_t user;
    pid_t parent;
    uint64_t started_us; /* This is a time of clock_boot_us(), rounded down. */
};

/* Returns false if the process has exited, or is hidden from the caller. */
bool process_facts_get(pid_t pid, struct process_facts *out);

/* The same for a descriptor of /proc/PID/stat, which may be -1. */
bool process_facts_read(int statistics, struct process_facts *out);

/* Returns true only if the process is known to have neither a library of Marmot
 * nor a supervisor. The caller can tell that only for its own user, or as root.
 */
bool process_facts_lacks_marmot(pid_t pid);

#endif
