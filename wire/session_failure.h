/* How the node words a failed commit on the session socket.
 *
 * The libraries of releases b3ea596 and 7e8d81b report CONFLICT and
 * REASON_BUSY at a commit as SQLITE_BUSY_SNAPSHOT. Programs retry that code and
 * assume that the transaction is still open, although SQLite has rolled it
 * back. Those libraries reject unknown reasons, so the node uses REASON_IO,
 * which they report as SQLITE_IOERR_WRITE. The current library reads REASON_IO
 * in these answers as "rolled back". */
#ifndef WIRE_SESSION_FAILURE_H
#define WIRE_SESSION_FAILURE_H

#include "wire/session.h"

/* Returns the message to send for `answer`. `request` is the kind of the last
 * message from the session. The result borrows the text of `answer`. */
struct session_message session_failure_reword(
    uint8_t request, const struct session_message *answer);

#endif
