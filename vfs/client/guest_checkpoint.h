/* A program's own checkpoints. The node copies the pages, and SQLite does the
 * waiting and reports the result:
 *
 *   SQLite asks for          here
 *   CKPT                     The node copies what no reader prevents.
 *   WRITE (not PASSIVE)      The write lock is taken, and SQLite is told "busy"
 *                            until the node has copied everything.
 *   READ0, in order to copy  This is always refused.
 *   READ1 to READ4           SQLite waits for the readers, and for TRUNCATE
 *                            resets the WAL.
 *
 * SQLite's automatic checkpoint after a commit copies nothing, because the node
 * has its own schedule. It is recognized by when it comes, and a request for
 * WRITE shows that the guess was wrong. */
#ifndef VFS_GUEST_CHECKPOINT_H
#define VFS_GUEST_CHECKPOINT_H

#include <stdint.h>

struct guest_db;
struct guest_client;
struct proposal;
struct session_hello;

/* Part of struct guest_db. */
struct guest_checkpoint {
    bool active;    /* SQLite believes that it holds CKPT. */
    bool automatic; /* So far it looks like the automatic checkpoint. */
    bool blocking;  /* SQLite has asked for WRITE. */
    bool holds;     /* The write lock was taken for the checkpoint. */
    bool local;     /* That lock is local to this node and allows no commit. */
    bool granted;   /* SQLite knows that it has the write lock. */
    bool resets;    /* SQLite has gone on to reset the WAL. */

    bool committed;     /* The transaction that is ending has committed. */
    uint64_t due_us;    /* An automatic checkpoint may follow since then. */
    bool has_automatic; /* This connection has made automatic checkpoints. */
    bool rewrote; /* It has created the database, or written every page. */
};

/* The functions that return an int return SQLite's code. */

/* Returns true if a request for CKPT now is probably the automatic one. This
 * alone may be called while another thread uses `db`. */
bool guest_checkpoint_looks_automatic(struct guest_db *db);
int guest_checkpoint_begin(struct guest_db *db);
int guest_checkpoint_lock_write(struct guest_db *db);
/* Call before the write lock is released, for whatever it was taken. */
void guest_checkpoint_unlock_write(struct guest_db *db);
void guest_checkpoint_end(struct guest_db *db);

/* Call when a transaction that has committed has released its locks. */
void guest_checkpoint_after_commit(struct guest_db *db);

/* Returns true while a node asks writers to pause after their commits, so that
 * overlapping readers can leave its WAL. */
bool guest_checkpoint_pauses_writers(const struct guest_db *db);

/* The program has opened `fd` for reading, and not through SQLite. If that is a
 * replicated database, this checkpoints it, so that a copy is complete. Returns
 * false if the node has prevented that for too long: the open must then fail.
 */
bool guest_checkpoint_before_copy(int fd);

/* The same for a resolved path. Returns true if the file is now complete. */
bool guest_checkpoint_path(const char *path);

/* A connection that has created or rewritten a database, as a backup does,
 * leaves a complete file when it closes. Others do not pay for a checkpoint. */
void guest_checkpoint_note_commit(struct guest_db *db,
                                  const struct proposal *p);
void guest_checkpoint_at_close(struct guest_db *db);

bool guest_checkpoint_is_supported(struct guest_client *c,
                                   const struct session_hello *hello);
/* Sets *complete if the database file now has the whole WAL. Returns false if
 * the node cannot be asked. */
bool guest_checkpoint_ask(struct guest_client *c,
                          const struct session_hello *hello, bool *complete);

#endif
