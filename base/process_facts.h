/* What /proc shows about a process of this host.
 *
 * The process_stat functions read the kernel's current values. Status asks
 * about the same processes for thousands of databases, so the process_facts
 * functions cache their results for a second. Call those from one thread. */
#ifndef BASE_PROCESS_FACTS_H
#define BASE_PROCESS_FACTS_H

#include <stdint.h>
#include <sys/types.h>

/* Fields of /proc/PID/stat, as proc_pid_stat(5) describes them. */
struct process_stat {
    char name[16];
    char state;
    pid_t parent;
    unsigned flags;
    uint64_t cpu_us;     /* The sum of the user time and the system time. */
    uint64_t started_us; /* This is a time of clock_boot_us(), rounded down. */
};

/* Returns false if the process is gone, or is hidden from the caller. A zombie
 * is not gone yet. */
bool process_stat_get(pid_t pid, struct process_stat *out);

/* The same for a descriptor of /proc/PID/stat, which may be -1. */
bool process_stat_read(int statistics, struct process_stat *out);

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

/* Returns true if this line of /proc/PID/maps shows a loaded file with
 * `name` in its path. A library that a security module has denied stays mapped,
 * but only for reading. */
bool process_facts_has_loaded(const char *line, const char *name);

#endif
