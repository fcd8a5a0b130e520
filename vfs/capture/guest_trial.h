/* Finds out how the program's own SQLite writes a WAL, by letting it.
 *
 * A few transactions are made in a database in memory. What SQLite writes to
 * its WAL goes through a capture, and the pages that this tells must be those
 * that SQLite itself writes back into the database. */
#ifndef VFS_GUEST_TRIAL_H
#define VFS_GUEST_TRIAL_H

#include "vfs/capture/guest_capture.h"

/* 0: SQLite writes in this order; ERR_VERSION: it does not; any other error:
 * the trial could not be made. One at a time. */
int guest_trial(enum capture_order order);

#endif
