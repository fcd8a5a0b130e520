/* The replicated database that holds the mirrored files (FORMATS.md, "The
 * files database"). A connection works on one directory at a time.
 *
 * Every change of an entry, and every commit, takes the directory's next
 * version number. A commit also has a random stamp, by which a host recognizes
 * that the database was restored or replaced. */
#ifndef HOSTING_MIRROR_FILES_DB_H
#define HOSTING_MIRROR_FILES_DB_H

#include "hosting/mirror/entry.h"
#include "hosting/mirror/sql.h"

/* The entry of the directory itself. */
#define FILES_DB_TOP ".marmot-top"

/* Commits and deletions are remembered for this many versions. */
#define FILES_DB_VERSIONS_KEPT 100000

struct files_commit {
    int64_t version, stamp;
    int64_t writer;     /* This identifies the host's local directory. */
    int64_t generation; /* The writer had this generation of the role. */
    int64_t entries;    /* Deletions do not count. */
    bool complete;      /* The first content has been imported. */
};

struct files_db {
    struct sql sql;
    int64_t directory; /* It is 0 if the database lacks the directory. */
    /* This is the last commit, and in a write transaction the next one. */
    struct files_commit head;
};

/* Begins a transaction on the directory `name`. If `writes` is set, a missing
 * directory is created. sql_end() ends a read transaction. */
void files_db_begin(struct files_db *db, const char *name, bool writes);
bool files_db_commit(struct files_db *db);

/* Fails unless the local copy has every acknowledged commit. */
bool files_db_wait_current(struct files_db *db);

bool files_db_has_commit(struct files_db *db, int64_t version, int64_t stamp);
/* Returns true if a commit after `version` is not from `writer`. */
bool files_db_has_other_writer(struct files_db *db, int64_t version,
                               int64_t writer);

void files_db_add_location(struct files_db *db, const char *path,
                           const char *relative);
/* Returns a recorded path if no location matches either argument, or else NULL.
 * The result is valid until the next call on `db`. */
const char *files_db_other_location(struct files_db *db, const char *path,
                                    const char *relative);

/* Returns the id of the name of a user or group, which it adds if necessary. */
int64_t files_db_add_name(struct files_db *db, const char *name);
/* The result is valid until the next call on `db`. */
const char *files_db_name(struct files_db *db, int64_t id);

/* If nothing is at `path`, returns false and makes *e a deletion. */
bool files_db_get(struct files_db *db, const char *path, struct file_entry *e);
/* Returns the mode of `path`, or 0 if nothing is there. */
int64_t files_db_mode(struct files_db *db, const char *path);
/* Finds the first change after `version`, which may be a deletion. */
bool files_db_next_change(struct files_db *db, int64_t version,
                          struct file_entry *e);

/* Calls `visit` for each entry of each directory, in the order of the paths.
 * It leaves out MIRROR_TOP. */
typedef void files_db_visit_cb(void *arg, const char *name,
                               const struct file_entry *e);
void files_db_list(struct files_db *db, files_db_visit_cb *visit, void *arg);

/* Writes the content of a regular file, from the chunk `first` on. Returns 0,
 * or -errno if the write fails. */
int files_db_copy(struct files_db *db, const struct file_entry *e, size_t first,
                  int fd);

/* Stores the next chunk of `e`, and appends its key to e->content. Until
 * files_db_put(), files_db_collect() would delete the chunk. */
void files_db_add_chunk(struct files_db *db, struct file_entry *e,
                        const void *bytes, size_t len);

/* Unless `e` is a directory, this also deletes all entries below its path. */
void files_db_put(struct files_db *db, const struct file_entry *e);

/* Forgets all entries. Their chunks remain for reuse. */
void files_db_clear(struct files_db *db);

bool files_db_has_garbage(struct files_db *db);
/* Deletes some chunks that no file uses. */
void files_db_collect(struct files_db *db);

#endif
