/* Logs the writes that the client library has refused without asking the node
 * (vfs/client/guest_report.h), and the programs that it has restarted. */
#ifndef NODE_SESSIONS_REFUSAL_LOG_H
#define NODE_SESSIONS_REFUSAL_LOG_H

#include <stddef.h>

#include "base/log_once.h"

/* Each socket may log this many lines in ten seconds. */
#define REFUSAL_LINES_MAX 20

/* Zero it before the first use. */
struct refusal_log {
    struct log_once period;
    unsigned lines; /* This many lines were logged in this period. */
};

/* `text` comes from a program, and may contain any bytes. A report of a
 * local commit is no refusal, and goes to local_databases.h. */
void refusal_log_add(struct refusal_log *log, const char *path,
                     const char *text, size_t len);

#endif
