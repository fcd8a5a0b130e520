/* Protects the programs that a spare rollback cannot help (guest_rollback.h).
 *
 * 1. Outside a transaction, a statement with RETURNING commits after its last
 *    row. If the program resets it earlier, it commits in sqlite3_reset(),
 * whose error most drivers drop. The program already has a row, and no public
 * hook can take that back, so the process ends inside the failed commit. With
 *    PHP and Perl, it also ends if the commit fails in the last step.
 * 2. sqlite-jdbc records a transaction before its BEGIN IMMEDIATE has
 * succeeded. If that BEGIN fails, the driver has *lost track* until its next
 * BEGIN, and a pool would commit its writes one by one. The process ends when
 * it could make the first such write. Refusing the write would not do: the
 * driver's rollback() would then keep the write lock on an idle connection.
 * 3. The commit() of sqlite-jdbc runs the next BEGIN too, and reports its
 * error. SQLITE_BUSY would then claim that the committed transaction did
 * nothing, so that BEGIN fails with the code of an unknown outcome. */
#ifndef VFS_CLIENT_GUEST_DRIVER_H
#define VFS_CLIENT_GUEST_DRIVER_H

#include <stdint.h>

struct guest_db;

/* This is a member of struct guest_db. It is zeroed at first. */
struct guest_driver {
    const struct driver *lost; /* This driver has lost track; or NULL. */
    void *_Atomic mapping;     /* See guest_restart_announce(). */
    uint64_t
        committed_us;    /* The last write transaction committed then; or 0. */
    bool follows_commit; /* The request for the lock came right after that. */
};

/* Call this when a write or commit has failed. It may end the process. */
void guest_driver_after_failed_write(struct guest_db *db);

/* Call these around a request for the write lock. The second one may change *rc
 * or end the process. It returns true if the request is to be repeated. */
void guest_driver_before_lock(struct guest_db *db);
bool guest_driver_after_lock(struct guest_db *db, int *rc);

/* Call this before the write lock is released. */
void guest_driver_before_unlock(struct guest_db *db);

/* Call this before `db` is freed. */
void guest_driver_close(struct guest_db *db);

#endif
