/* Remembers the databases that this process has copied or renamed to managed
 * paths, because their -wal or -journal may follow.
 *
 * Nothing in such a log identifies its database. A log is therefore accepted
 * only from the process that delivered the database, and only until a commit.
 */
#ifndef SHIM_SYSCALL_DELIVERED_H
#define SHIM_SYSCALL_DELIVERED_H

enum delivery {
    DELIVERY_RENAME, /* The node has already imported the file. */
    DELIVERY_COPY    /* The import is still to come, and changes the header. */
};

void delivered_record(const char *database, enum delivery how);
/* Returns true if the database was recorded, and has not changed since. */
bool delivered_is_unchanged(const char *database, enum delivery how);

/* `withdraw` turns a database into a plain file, and returns true if it has. */
void delivered_set_withdraw(bool (*withdraw)(const char *database));
/* Call this before an open for writing. If `name` is a sidecar of a copy that
 * was imported too early, it undoes the import. Returns false if the open must
 * fail. It keeps errno. */
bool delivered_prepare_open(const char *name, int flags);

#endif
