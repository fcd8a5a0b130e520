/* Notices a -wal or -journal that a program has copied beside an open database.
 *
 * cp(1) writes into the existing -wal, so its inode does not change. The salt
 * in the header shows that the frames are not ours. */
#ifndef VFS_FILE_LATE_LOG_H
#define VFS_FILE_LATE_LOG_H

#include <stdint.h>

struct apply;

/* This is part of struct apply. */
struct late_log {
    bool wal, journal; /* Such a log was found. Neither field is ever reset. */
    /* The first `frames` frames of the WAL with this salt have no commit. */
    uint32_t salt, frames;
};

/* Returns true if a late log was found, now or earlier. The rescue (rescue.h)
 * then saves it together with the database file. apply_expect() must have
 * received every commit of a session, and no other thread may use `a`. */
bool late_log_find(struct apply *a);

/* Returns true if late_log_find() has. */
bool late_log_was_found(const struct apply *a);

/* Call this before deleting the open -wal. If it has another database's
 * commits, it is saved under a name that pairs with no file. Returns 0 or
 * -errno. */
int late_log_save_wal(struct apply *a);

#endif
