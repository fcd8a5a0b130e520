/* Node side: one managed database file, and committed pages appended to its
 * live WAL beside stock readers (algorithm and evidence on top of apply.c).
 *
 * It reaches the files through base_files.h only. Not thread-safe: one thread
 * at a time uses a given object (the caller's queue).
 * Return values are ours (base/err.h): ERR_BUSY, ERR_IO, ERR_FULL, ... */
#ifndef VFS_APPLY_H
#define VFS_APPLY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "wire/session.h" /* struct wal_state */

struct apply;

enum file_kind {
    FILE_MISSING,
    FILE_EMPTY,     /* 0 bytes, or an unfinished first copy */
    FILE_ROLLBACK,  /* an SQLite database in rollback-journal mode */
    FILE_WAL,       /* an SQLite database in WAL mode */
    FILE_NOT_SQLITE /* something else, or a torn header */
};

/* What is at `path`; *page_size is 0 but for ROLLBACK and WAL. A WAL-mode
 * database with a rollback journal that may be hot counts as ROLLBACK: SQLite
 * must see to it first. ERR_BUSY when this process has it open already, under
 * this name or another. */
int file_classify(const char *path, enum file_kind *kind, uint32_t *page_size);

/* Returns true if the file has the mark of vfs/shared/creation_mark.h. */
bool file_is_unfinished(const char *path);
/* Empties such a file. Returns ERR_BUSY while a program is still writing it. */
int file_discard_unfinished(const char *path);

/* Turn a rollback-mode database into WAL mode by SQLite itself (a hot journal
 * is rolled back on the way). ERR_BUSY while others use it: nothing changed. */
int file_convert_to_wal(const char *path);

/* The same for a file that programs are using: only at a moment when none of
 * them has a lock on it, and without being in their way for longer than a
 * header takes. The moment is looked for without a rest for `for_us`, since it
 * is short between the transactions of a busy program; ERR_BUSY: there was
 * none. 0 also when there is nothing to do, or nothing but by SQLite itself.
 * The file is not synced. */
int file_switch_to_wal(const char *path, uint64_t for_us);

/* Open a WAL-mode database. Takes, for the life of the object: SHARED on the
 * database file, and the -shm slots WRITE and CKPT SHARED, after having had
 * WRITE exclusively for a moment: ERR_BUSY when another node or a session of an
 * earlier one still holds it, or a program that writes at this moment: worth
 * trying again for a while. A torn or missing wal-index is recovered. What the
 * WAL holds then is the state that apply_begin expects. ERR_CORRUPT when the
 * file is not in WAL mode. */
int apply_open(const char *path, struct apply **out);
/* The same, with the first value of apply_set_alone(). */
int apply_open_as(const char *path, bool alone, struct apply **out);

/* Only to read it, beside a session that has the write slot since before this
 * node was started, and publishes nothing until it is answered. For apply_read,
 * apply_pages, apply_page_size and apply_close without a checkpoint. ERR_BUSY:
 * worth trying again. */
int apply_look(const char *path, struct apply **out);

/* Call this when the node stops. apply_close then leaves the -wal and the -shm,
 * and also the locks if lock_store_keep() keeps them for the next node. */
void apply_keep_locks(struct apply *a, bool is_requested);
/* Makes apply_close leave the -wal and the -shm, which a reader that may not
 * write the directory cannot create. */
void apply_keep_sidecars(struct apply *a);

/* Lets the locks go. `checkpoint`: first write everything back into the
 * database and, if no other connection has it open, remove the -wal and the
 * -shm (the orderly stop). A file that has taken the path is never written.
 * Frees the object in any case. */
int apply_close(struct apply *a, bool checkpoint);

/* Frees the buffers and closes the descriptor of the -wal. The locks stay, and
 * every call still works. Call apply_wake before a session writes to the file.
 */
void apply_rest(struct apply *a);
/* Takes the pages of the -shm out of resident memory until their next use. */
void apply_release_index(struct apply *a);
void apply_wake(struct apply *a);
/* Pass true while no session is connected. The node may then keep the WRITE
 * slot of the -shm to itself, until it passes false or calls apply_wake. */
void apply_set_alone(struct apply *a, bool alone);
/* Expects a WAL that is 2^scale times as long as usual: a checkpoint copies
 * more in one call, and a reset keeps more of the file. */
void apply_scale_wal(struct apply *a, unsigned scale);

uint32_t apply_page_size(const struct apply *a);

/* Pages in the database, WAL included. */
uint32_t apply_pages(const struct apply *a);

/* Page `number`, 1-based, of the last committed state into `image`; zeros where
 * the file ends before. Call only while nobody can start the WAL over: a
 * session has the write slot or nobody has. ERR_BUSY while the header is being
 * written. */
int apply_read(struct apply *a, uint32_t number, uint8_t *image);
/* Returns true if another thread may checkpoint or sync during apply_read. */
bool apply_reads_beside_checkpoint(const struct apply *a);

/* Read the wal-index header; a torn one (a session died while publishing) is
 * recovered first. Call only while no session has the write slot. */
int apply_state(struct apply *a, struct wal_state *state);

/* Called with each state that `a` is about to produce, before it can be seen or
 * survive a power loss: before a commit frame is written (`advances`: the state
 * holds the transaction at hand), and before the WAL starts over (not
 * `advances`: another name for the content as it is). Not 0: that code is
 * returned and the state does not come to be. The place to write the position
 * ring. */
typedef int (*apply_record_cb)(void *arg, const struct wal_state *state,
                               bool advances);
void apply_set_record(struct apply *a, apply_record_cb record, void *arg);

/* One transaction, after which the database has `db_pages` pages. Call only
 * while no session has the write slot. begin fails with ERR_FOREIGN when the
 * WAL state is not the one of the last apply_commit / apply_expect (and nothing
 * is written). Any number of pages, each once, in any order; those beyond
 * db_pages and the lock page are dropped. A page 1 that is not in WAL mode is
 * ERR_CORRUPT. The images are copied. After a failed page or commit: abort.
 * Nothing is visible before commit, and abort leaves the file as it was. */
int apply_begin(struct apply *a, uint32_t db_pages);
int apply_page(struct apply *a, uint32_t number, const uint8_t *image);
int apply_commit(struct apply *a, struct wal_state *state);
void apply_abort(struct apply *a);

/* What the open transaction has so far: `apply_written` frames, from 0 on, and
 * the page that each holds. Of a page that was given again the last one counts.
 */
uint32_t apply_written(const struct apply *a);
int apply_read_written(struct apply *a, uint32_t i, uint32_t *number,
                       uint8_t *image);

/* The open transaction ends with `db_pages` pages instead. Pages that were
 * given and are beyond that end count no more; a page may be given again, and
 * its last image is the one that counts. */
void apply_resize(struct apply *a, uint32_t db_pages);

/* Reserves the disk space that a checkpoint needs to grow the file to
 * `db_pages` pages. Returns 0, or ERR_FULL if the transaction must be refused.
 * apply_commit() calls it; call it also for the commit of a session. */
int apply_reserve(struct apply *a, uint32_t db_pages);

/* Give back the room that an aborted transaction took in the WAL. Call only
 * while no session has the write slot and no transaction is open. */
int apply_trim(struct apply *a);

/* fsync the WAL: everything committed before the call survives a power loss
 * once it returns 0. After a sync that failed, of the WAL or of the database in
 * a checkpoint, this and apply_checkpoint only give ERR_IO: close `a` without a
 * checkpoint, and read the file again. */
int apply_sync(struct apply *a);
/* Works like apply_sync, but takes longer: it writes in pieces, so that syncs
 * of the Raft log on the same disk do not queue behind the whole WAL. */
int apply_sync_paced(struct apply *a);
/* And the database: all that programs have put there without us survives. */
int apply_sync_all(struct apply *a);

/* `state` is ours: a session has published it. */
void apply_expect(struct apply *a, const struct wal_state *state);

/* Frames in the WAL now, and how many of them are in the database file. */
void apply_frames(const struct apply *a, uint32_t *frames,
                  uint32_t *backfilled);

/* Gets a number that changes whenever the WAL is reset. Returns false while a
 * session is writing the header of the wal-index. */
bool apply_wal_salt(const struct apply *a, uint32_t *salt);

/* Has anybody begun to read since the last transaction? A hint, for which no
 * lock is taken. */
bool apply_newest_was_read(const struct apply *a);

/* Write WAL frames back into the database (PASSIVE: never waits for readers),
 * beside sessions that read and write, at most 4096 a call. Returns 0 also when
 * readers kept it from getting all the way: see apply_frames. ERR_BUSY when a
 * session is in the middle of publishing. */
int apply_checkpoint(struct apply *a);
/* Repeats apply_checkpoint while it makes progress. Sets *complete if the
 * database file has all frames. */
int apply_checkpoint_all(struct apply *a, bool *complete);
/* As apply_checkpoint, but the next transaction does not reset the WAL, which
 * would cost it a sync. Sets *complete if the database file has all frames. */
int apply_checkpoint_keeping_wal(struct apply *a, bool *complete);
/* So few frames are copied while writers wait. */
#define APPLY_LAST_PASS_FRAMES 64u
/* Does the slow part of a checkpoint. It copies frames as the previous function
 * does and syncs the database, and repeats that while it is catching up with
 * the writers. apply_checkpoint then has little left to do. */
int apply_checkpoint_bulk(struct apply *a);
/* Returns true if a transaction may be appended while another thread is in
 * apply_checkpoint_bulk, apply_checkpoint_keeping_wal or apply_sync. Call only
 * while no session has the write slot. */
bool apply_can_append_beside(const struct apply *a);
/* Repairs the wal-index after a program died while it reset the WAL. Call only
 * while no session has the write slot. */
void apply_forget_backfill(struct apply *a);

/* Returns true if a reader uses the WAL, and so prevents its reset. */
bool apply_wal_is_read(struct apply *a);

/* Does anybody read at this moment? */
bool apply_is_read(struct apply *a);

/* When all frames are in the database and nobody reads, start the WAL over and
 * give back room that its file has taken: at most 64 MiB a call. That can wait
 * for the disk. Only while no session has the slot. 0 also when not all is
 * written back; ERR_BUSY while somebody reads; ERR_FOREIGN as in apply_begin.
 */
int apply_start_over(struct apply *a);

/* Would writing back and starting over make a file smaller? */
bool apply_has_spare_room(const struct apply *a);

/* Has a file at the path been replaced or unlinked? Compares st_dev and st_ino
 * of the database, its -wal and its -shm with those of the open files. */
int apply_check_identity(struct apply *a); /* 0 or ERR_FOREIGN */

/* The same, believing a 0 that is at most 50 ms old: for what happens with
 * every transaction. What is written meanwhile to a file that was replaced is
 * in the log. */
int apply_check_identity_lately(struct apply *a);

/* One consistent read of the whole database at the current state, while
 * writers go on. open: call while nothing is being written. The state read is
 * the one at open. Holds a read mark until close. May be used from another
 * thread than `a`, which must outlive it. Not thread-safe in itself. */
struct page_reader;
int page_reader_open(struct apply *a, struct page_reader **out);
/* Returns true if the snapshot has a commit that apply_expect has not recorded.
 * A caller that checks this may open the reader while a session writes. */
bool page_reader_is_ahead(const struct page_reader *r, const struct apply *a);
uint32_t page_reader_count(const struct page_reader *r);
/* Page `number`, 1-based, into `image`. The lock page reads as zeros. */
int page_reader_get(struct page_reader *r, uint32_t number, uint8_t *image);
/* `count` pages from `first` on, one after the other, at far lower cost. */
int page_reader_run(struct page_reader *r, uint32_t first, uint32_t count,
                    uint8_t *images);
void page_reader_close(struct page_reader *r);

#endif
