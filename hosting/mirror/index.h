/* What one host knows about its copy of a directory.
 *
 * The index is a local SQLite file in the state directory (saved.h). A lost
 * index only costs a comparison of all files. */
#ifndef HOSTING_MIRROR_INDEX_H
#define HOSTING_MIRROR_INDEX_H

#include "hosting/mirror/entry.h"
#include "hosting/mirror/sql.h"
#include "hosting/mirror/tree.h"

#define INDEX_FILE ".marmot-index"

/* No file has this signature, so the next scan compares the content. */
#define SIGNATURE_UNKNOWN 0

/* The index stores these values. */
enum index_state {
    INDEX_STORED,
    /* These three are the queues of changes that the mirror lacks. */
    INDEX_SMALL,
    INDEX_LARGE,
    INDEX_DELETED,
    INDEX_CHANGING, /* The file changed again before it could be stored. */
    INDEX_REFUSED,
    INDEX_HELD /* The change would remove the entry of a moved file. */
};

/* How a stored file differs from the one that the application wrote. */
enum index_flaw {
    FLAW_NONE,
    FLAW_OUTDATED, /* The entry has ENTRY_OUTDATED. */
    FLAW_ACCOUNT,  /* This host lacks the owner or the group. */
    FLAW_OWNER,
    FLAW_MODE,
    FLAW_ACL
};

struct index_row {
    char path[MIRROR_PATH_BYTES];
    enum index_state state;
    int64_t signature; /* See tree_file. */
    int64_t ctime;     /* This counts seconds. */
    /* A stored file is the entry with this digest. A queued one replaces that
     * entry, or is new if this is 0. */
    int64_t digest;
    int64_t since_ms; /* A change has waited since then. */
    /* A refused file has an errno, and a stored one an enum index_flaw. */
    int64_t error;
    /* See tree_file. Up to 1.2.0, the column held the inode number. */
    int64_t identity;
};

/* The entry at `path` is not that of the file there (moves.c). The departure
 * ends when the path's row is stored or removed. */
struct departure {
    char path[MIRROR_PATH_BYTES];
    int64_t number;   /* A later departure has a higher one. */
    int64_t identity; /* The entry is held for this file; 0 once released. */
    int64_t since_ms;
    bool is_in_cycle;
};

struct index_position {
    int64_t version, stamp; /* This is the newest commit that was seen. */
    int64_t copied;         /* All changes up to this version are applied. */
    int64_t compared;       /* So are all deletions up to this version. */
    int64_t patterns;       /* This is the hash of the exclusions. */
    /* This host ran the program last, so its files may be the newer ones. */
    int64_t is_source;
    /* The program has exited in order, and all its changes are queued. */
    int64_t exited;
    int64_t mounts;      /* The program started with this hash of mounts.h. */
    int64_t location;    /* location.c has accepted the path with this hash. */
    int64_t is_from_1_0; /* conversion.c has yet to finish. */
    /* The path with this hash had so many mounts when it was last in use. */
    int64_t mounted_path, mount_count;
    /* The mirror was restored, and may lack the files that count as stored. */
    int64_t diverged;
};

struct file_index {
    struct sql sql;
    int directory;
    int64_t id; /* It is random, and names this copy as a writer. */
    struct index_position position, committed;
};

/* Creates the index in the open `directory` if it is missing. Borrows that, and
 * the `path` for messages. */
bool index_open(struct file_index *x, int directory, const char *path,
                struct failure *failure);

/* The transaction includes x->position. Returns as sql_end(), and deletes a
 * corrupt index. */
void index_begin(struct file_index *x);
bool index_end(struct file_index *x);

/* Returns INDEX_SMALL or INDEX_LARGE. */
enum index_state index_queue_of(const struct tree_file *f);

/* Sets the fields that identify this version of the file. */
void index_row_describe(struct index_row *row, const struct tree_file *f);

bool index_get(struct file_index *x, const char *path, struct index_row *row);
void index_put(struct file_index *x, const struct index_row *row);
void index_remove(struct file_index *x, const char *path);
void index_clear(struct file_index *x);

/* Steps through the rows below `top`, or all rows if `top` is "". Begin with an
 * empty row->path. */
bool index_next_below(struct file_index *x, const char *top,
                      struct index_row *row);

/* Steps through the rows with row->identity. Begin with an empty path. */
bool index_next_link(struct file_index *x, struct index_row *row);

/* Records whether the file has several names, perhaps outside the directory. */
void index_set_linked(struct file_index *x, const char *path, bool is_linked);
/* Steps through the rows of such files. Begin with an empty row->path. */
bool index_next_linked(struct file_index *x, struct index_row *row);

/* Finds the oldest row of a state other than INDEX_STORED. A directory comes
 * after its files of the same age. */
bool index_oldest(struct file_index *x, enum index_state state,
                  struct index_row *row);

/* The same among the rows that `accepts`, which must not use the index. */
typedef bool index_filter_cb(const void *arg, const struct index_row *row);
bool index_find_oldest(struct file_index *x, enum index_state state,
                       index_filter_cb *accepts, const void *arg,
                       struct index_row *row);

/* Steps through the held rows. Begin with an empty row->path. */
bool index_next_held(struct file_index *x, struct index_row *row);

/* Returns true if a file below `top` is queued to be stored. */
bool index_has_queued_below(struct file_index *x, const char *top);

/* Lets all changes count as waiting since `now_ms`. */
void index_restart_clock(struct file_index *x, int64_t now_ms);

/* Finds a row that was refused with this errno. */
bool index_find_refused(struct file_index *x, int64_t error,
                        struct index_row *row);

/* Finds a refused row whose errno is not `ignored`. Returns how many there are,
 * up to INDEX_COUNT_MAX. */
#define INDEX_COUNT_MAX 100
int index_count_refused(struct file_index *x, int64_t ignored,
                        struct index_row *row);

/* Finds a stored row with the lowest flaw that is at least `lowest`. */
bool index_find_flaw(struct file_index *x, enum index_flaw lowest,
                     struct index_row *row);

/* ---- departures ---- */

/* Does nothing if the path has a departure already. */
void index_add_departure(struct file_index *x, const char *path,
                         int64_t identity, int64_t now_ms);
void index_release_departure(struct file_index *x, const char *path);
void index_remove_departure(struct file_index *x, const char *path);
void index_mark_cycle(struct file_index *x, const char *path);

/* This includes a released departure. The other searches do not. */
bool index_has_departure(struct file_index *x, const char *path);

/* Steps through the departures, newest first. Begin with INT64_MAX as
 * d->number. */
bool index_previous_departure(struct file_index *x, struct departure *d);

/* Finds a departure whose entry would be lost by storing `path`: at that path,
 * at a parent, or below it unless the path is a directory. */
bool index_find_holder(struct file_index *x, const char *path,
                       bool is_directory, struct departure *d);

bool index_find_cycle(struct file_index *x, struct departure *d);

#endif
