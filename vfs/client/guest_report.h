/* Tells the operator what the library does with a program's databases. The
 * functions are thread-safe and wait for no answer. */
#ifndef VFS_CLIENT_GUEST_REPORT_H
#define VFS_CLIENT_GUEST_REPORT_H

#include <sys/types.h>

#include "vfs/search/sqlite_search.h"
#include "wire/trace.h"

/* Reports a write that the library refuses without asking the node. `why` gives
 * the cause and the remedy. It goes to the library's log and, if the node of
 * `path` is running, to that node's log. `program` is 0 for this process. */
void guest_report_refusal(const char *path, pid_t program, const char *why);

/* A supervisor reads this early, to report on a process that has exited. */
struct guest_program {
    pid_t pid;
    char name[32];
};

struct guest_program guest_report_program(pid_t pid);
void guest_report_refusal_of(const char *path,
                             const struct guest_program *program,
                             const char *why);

/* Sends a SESSION_REPORT to the node of a database, or of a directory whose
 * `path` ends with a slash. Returns false if no node runs there. */
bool guest_report_send(const char *path, const char *text);

/* Returns true for two seconds after this process has refused a write. */
bool guest_report_was_refused(const char *path);

/* Records an event for `marmot doctor -run`, if that has started the program.
 * wire/trace.h describes `why`. */
void guest_report_trace(enum trace_event event, enum trace_method method,
                        const char *path, const char *why);

/* These keep the reason why an SQLite of this process lacks the VFS. Until one
 * is known, that is NO_VFS_NOT_FOUND. */
void guest_report_no_vfs(enum no_vfs_reason reason);
enum no_vfs_reason guest_report_why_no_vfs(void);

/* Returns true if this process has reported TRACE_OPENED. */
bool guest_report_has_opened(void);

#endif
