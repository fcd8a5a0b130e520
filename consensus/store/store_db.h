/* store.db itself: schema, statements, and the life of its write-ahead log.
 *
 * Blocking, no threads, no loop: store.c sees to it that only one thread at a
 * time is in here. */
#ifndef CONSENSUS_STORE_STORE_DB_H
#define CONSENSUS_STORE_STORE_DB_H

#include <sqlite3.h>

#include "consensus/store/store_mark.h"
#include "consensus/store/store_ring.h"

#define STORE_APPLICATION_ID 0x4d4c4f47 /* "MLOG" */
#define STORE_USER_VERSION 2
/* These versions say that store.ring is part of the log. Version 3 has a ring
 * of a fixed size, and is only read. */
#define STORE_USER_VERSION_FIXED_RING 3
#define STORE_USER_VERSION_RING 6
/* This is added to any version while the log awaits repair, so that releases
 * that would vote with such a log refuse it. */
#define STORE_USER_VERSION_CORRUPT 2
/* The suffix of a rebuilt store that has not replaced store.db yet. */
#define STORE_SALVAGED ".salvaged"
/* The prefix of the directories in which corrupt files are saved. */
#define STORE_SAVED_PREFIX "corrupt-"

struct store_db {
    sqlite3 *db;
    sqlite3_stmt *begin, *commit, *append, *truncate, *snapshot, *meta, *peer,
        *node, *rows, *delete;
    uint32_t shards;
    uint64_t *first; /* by group: index of the first entry that is needed */
    sqlite3_int64 next_row;   /* of the log */
    sqlite3_int64 sweep_from; /* rows before were looked at; 0: no sweep */
    unsigned wal_frames;      /* that no checkpoint has copied yet */
    uint64_t oversize_bytes;  /* See store_db_measure(). */
    struct ring ring;         /* the writes of the log that come next */
    bool ring_counts;         /* by the file's user_version */
    bool ring_is_fixed;       /* The file was found in version 3. */
    struct mark mark;
    uint64_t commits;   /* This counts the transactions that changed the log. */
    bool has_checksums; /* The checksums in the table `node` are current. */
    struct store_identity identity;
    struct store_peer *peers; /* also such as are members no longer */
    unsigned n_peers;
};

/* See store_open. */
int store_db_open(struct store_db *s, const struct store_options *options,
                  char *why, size_t why_size);
/* Opens the existing store at `path` and reads its identity, but neither checks
 * nor changes it. `s` must be zeroed before, and closed afterwards in any case.
 * Returns 0, or an error with a line in `why`. */
int store_db_inspect(struct store_db *s, const char *path, char *why,
                     size_t why_size);
void store_db_close(struct store_db *s);
/* Begin a transaction, create the tables and prepare the statements. Returns an
 * SQLite code. */
int store_db_create_tables(struct store_db *s);
/* Fills `identity` and `peers`. Returns an SQLite code. */
int store_db_read_identity(struct store_db *s);
/* Translate an SQLite code from using `path`, and describe it in `why`. */
int store_db_error(struct store_db *s, const char *path, int rv, char *why,
                   size_t why_size);

/* ---- store_verify.c, store_salvage.c, store_reinstate.c ---- */
/* Opens the store.mark of `folder`, and reads the counters that are compared
 * with it. Returns 0, or an error with a line in `why`. */
int store_db_read_mark(struct store_db *s, const char *folder, char *why,
                       size_t why_size);
/* Returns SQLITE_OK, SQLITE_CORRUPT, or the error that prevented the check. */
int store_db_quick_check(sqlite3 *db);
/* Checks a store without changing it, and opens its ring for replay. Returns 0,
 * ERR_CORRUPT, or the error that prevented the check, with a line in `why`. */
int store_db_check(struct store_db *s, const char *folder, char *why,
                   size_t why_size);
/* If `s` has replaced a store that was not corrupt, puts that store back and
 * returns -EAGAIN. Otherwise returns 0, or an error with a line in `why`. */
int store_db_reinstate(const struct store_db *s, const char *folder, char *why,
                       size_t why_size);
/* Deletes a directory of saved files, unless it also holds other files. */
void store_db_remove_saved(const char *directory);
/* Check a store that was just opened, and open its ring for replay. Returns 0,
 * -EAGAIN if the store was corrupt and must be reopened because its files were
 * replaced, or another error with a line in `why`. */
int store_db_verify(struct store_db *s, const char *folder, char *why,
                    size_t why_size);
/* Replace the files with a store that holds `groups`. On entry `why` says what
 * is corrupt. Returns 0, or an error with a line in `why`. */
int store_db_salvage(struct store_db *s, const char *folder,
                     const struct store_group *groups, char *why,
                     size_t why_size);
/* Complete a replacement that a crash interrupted. Returns 0 or -errno. */
int store_db_finish_salvage(const char *folder);

/* ---- store_begin.c ---- */
/* The groups of a new store. */
int store_db_bootstrap(struct store_db *s, const struct store_options *o);
/* Reads how many shards the store at `path` has, and how many it began with.
 * Both are 0 if there is no store yet. Returns an SQLite code. */
int store_db_shards(const char *path, uint32_t *shards, uint32_t *first);

/* Single statements, which return SQLite codes. The first two set `value` to -1
 * if there is no row. */
int store_db_number(sqlite3 *db, const char *sql, int64_t *value);
int store_db_get_number(struct store_db *s, const char *key, int64_t *value);
int store_db_set_number(struct store_db *s, const char *key, uint64_t value);
int store_db_set(struct store_db *s, const char *key, const void *value,
                 size_t len);
int store_db_append(struct store_db *s, const struct store_write *write);
int store_db_set_meta(struct store_db *s, uint32_t group, uint64_t term,
                      uint64_t vote);
int store_db_set_snapshot(struct store_db *s, const struct store_write *w);
/* Set user_version. `ring` says whether store.ring is part of the log. */
int store_db_set_format(struct store_db *s, bool ring);

/* STORE_GROUPS. */
int store_db_grow(struct store_db *s, const struct store_write *w);

/* Returns true if store.db may get `w` before the writes that are in the ring.
 */
bool store_db_passes_ring(const struct store_write *w);

/* Copies the oldest `ring_blocks` of the ring, or RING_ALL, and then stores
 * `writes`, in one transaction. Returns 0, or an SQLite code if nothing was
 * written. */
int store_db_write(struct store_db *s, uint64_t ring_blocks,
                   const struct list *writes);

/* Let store.ring take writes from here on. It gets RING_BLOCKS_MIN if the disk
 * has no space for `blocks`. Returns 0, -errno or ERR_FULL, ERR_IO; then there
 * is none. */
int store_db_begin_ring(struct store_db *s, const char *folder,
                        uint64_t blocks);
/* Nothing is in store.ring any more, and nothing goes there: programs that do
 * not know it can have the store. */
int store_db_end_ring(struct store_db *s);

/* Delete some of the rows that no group needs any more; sweep_from is 0 when
 * there are none left. Returns 0 or an SQLite code. */
int store_db_sweep(struct store_db *s);

/* Copy the write-ahead log into the file, so that it is overwritten from its
 * beginning next. Returns 0 or an SQLite code. */
int store_db_checkpoint(struct store_db *s);

/* ---- store_shrink.c ---- */
/* Sets oversize_bytes to the size of the file if it is worth shrinking, and
 * otherwise to 0. */
void store_db_measure(struct store_db *s);
/* Returns the unused pages and the write-ahead log to the file system. Returns
 * an SQLite code. A lack of disk space or memory is not an error. */
int store_db_shrink(struct store_db *s);

/* Read the term, vote, snapshot and entries of all groups, also from the ring
 * if it is open. `groups` is zeroed before; on failure what is in there is the
 * caller's to free, too. After ERR_CORRUPT each group holds the valid prefix of
 * its log. */
int store_db_load(struct store_db *s, struct store_group *groups,
                  uint32_t shards, char *why, size_t why_size);

#endif
