/* The file `state` in a follower's state directory (FORMATS.md).
 *
 * It has a *proof* for each file that the follower may overwrite without saving
 * it. After a clean stop, the proof is the file's checksum, which shows a later
 * write, and stays valid in a copy of the directory.
 *
 * While the follower runs, and so after a kill, the proof is the file's
 * identity together with its *step*: its checksums before and after the last
 * write. A step is overwritten in place before each write, and is synced only
 * every few seconds. After a power cut a file can therefore match neither
 * checksum. Its time of modification then shows whether a program has written.
 *
 * A proof that is missing only makes the follower save a file needlessly. So a
 * failure to read or write the state is logged, and stops nothing. */
#ifndef NODE_FOLLOW_SAVED_STATE_H
#define NODE_FOLLOW_SAVED_STATE_H

#include "base/buf.h"
#include "base/log_once.h"
#include "follow/token_text.h"
#include "wire/ids.h"

struct database;
struct node;

struct follower_state_file {
    struct uuid cluster; /* The proofs are valid only in this cluster. */
    bool is_complete;    /* All first copies have once been complete. */
    /* A source has announced these addresses to the holder of this token. */
    uint64_t token_id;
    struct follower_sources sources;
    /* The previous process has left these, and its last step at that time. */
    struct buf proofs, steps;
    int64_t modified_ns;
    int64_t boot_ns; /* The host has booted then, by the clock of its files. */

    bool is_current;  /* This process has replaced that one's file. */
    bool has_changed; /* The file is due to be written again. */
    bool is_open;     /* `fd` is the file in which the steps have lines. */
    int fd;
    bool has_unsynced_steps;
    uint64_t sync_due_us;
    struct log_once failure_log;
};

void follower_state_read(struct follower_state_file *s, const char *directory);
void follower_state_close(struct follower_state_file *s);
/* The node's files must be closed if it `has_stopped`. */
void follower_state_write(struct follower_state_file *s, const struct node *n,
                          bool has_stopped);
/* Makes a write due if the file of `db` may be discarded, but the saved state
 * lacks its proof. Call it in each step of a scanned database, because a write
 * omits a file that is between two versions, as at the end of a patch. */
void follower_state_check_proof(struct follower_state_file *s,
                                const struct database *db);

/* Call this before the file of `db` is written, with its next checksum. */
void follower_state_step(struct follower_state_file *s, struct database *db,
                         uint64_t checksum);
/* Syncs the steps if that is due. Call it at least once a second. */
void follower_state_sync(struct follower_state_file *s, const struct node *n);
/* Returns false if a program may have written the scanned file since the
 * previous process did. Gives `db` the step that has led to its content. */
bool follower_state_explains(const struct follower_state_file *s,
                             struct database *db);

/* Adds a proof from elsewhere than the file. */
void follower_state_add(struct follower_state_file *s, uint64_t proof);
/* If it returns true, the file has had at least the transaction *txid. */
bool follower_state_has(const struct follower_state_file *s, uint64_t proof,
                        uint64_t *txid);

/* Tells a file from its successors at a path, even if they reuse its inode
 * number. It survives a reboot. The file must have been opened for writing,
 * because overlayfs then gives it another birth time. Returns 0 or -errno. */
[[nodiscard]] int follower_identity(const char *path, uint64_t *out);

#endif
