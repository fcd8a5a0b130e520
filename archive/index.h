/* The index of an archive: a table of its databases, with their names over time
 * and their newest files. Pure functions. FORMATS.md, "The archive", has the
 * layout, and node/archive/archiver.c describes how nodes write it.
 *
 *   point     A state of a database that can be restored. It is numbered
 *             offset + txid + 1. The offset lets the points go on when a
 *             recovery begins the txids again.
 *   file      An LTX file with the pages written from one point to another. A
 *             full file has all pages.
 *   history   A directory with the files of one database, whose points ascend.
 *             It lasts through renames and recoveries.
 *   row       A period in which a database had one name and one history. A
 *             rename ends a row and begins another.
 *   record    A numbered version of the index (archive/timeline.h).
 *   timeline  A sequence of records, which one cluster at a time extends. A
 *             cluster that meets another writer begins a new timeline.
 *   ambiguous The archive has several timelines, and the operator has not
 *             chosen one.
 *   recovery  A new cluster's restore of all databases (-archive-restore).
 *   released  The layout of the versions before the index (archive/released/).
 *
 * Times are in milliseconds since 1970. */
#ifndef ARCHIVE_INDEX_H
#define ARCHIVE_INDEX_H

#include "archive/chain.h"
#include "base/limits.h"
#include "wire/file_access.h"
#include "wire/ids.h"

#define INDEX_FILE_BYTES 1024
#define INDEX_CONNECTED_BYTES 512
#define INDEX_ID_BYTES 17
#define TIMELINES_MAX 64u

/* The newest file of a history, and what node/archive/schedule.h needs to
 * choose the next one. */
struct archive_progress {
    /* The file covers first..point. `point` is 0 if there is no file. */
    uint64_t first, point, level;
    /* A txid of the cluster has the point offset + txid + 1. Lower points are
     * states of earlier clusters. */
    uint64_t offset;
    uint64_t checksum;
    uint64_t writer; /* The file's header has this number of its cluster. */
    int64_t time_ms;
    /* The next interval or merged file follows this point. If they are 0, the
     * next file must be a full one. */
    uint64_t after[2];
    /* There are this many interval files since the last merged or full one,
     * and this many merged files since the last major file. */
    uint64_t files[2];
    /* The newest major file ends at this point. It is 0 if that is unknown. */
    uint64_t major;
    /* The files since the newest full file have this many pages in all. */
    uint64_t written;
    int64_t full_ms; /* The newest full file has this time. */
    /* A full file last made earlier files obsolete at this time; or 0. */
    int64_t refreshed_ms;
    struct clock_steps steps;
};

/* Returns true if the newest file has a state of the present cluster. */
static inline bool progress_has_txid(const struct archive_progress *p)
{
    return p->point > p->offset;
}

static inline uint64_t progress_txid(const struct archive_progress *p)
{
    return p->point - p->offset - 1;
}

enum row_state {
    ROW_CURRENT,    /* The writing cluster has the database as `uuid`. */
    ROW_UNRESTORED, /* An earlier cluster had it, and this one lacks it. */
    ROW_RENAMED,    /* Another row continues the history. */
    ROW_DROPPED,
    ROW_SUPERSEDED /* The database continues in another history. */
};

/* An event happened between these times. They differ if the node has learnt of
 * it late, for example from the log after a restart. */
struct index_time {
    int64_t earliest_ms, ms;
};

/* A period during which a database had one name and one history. */
struct index_row {
    uint64_t serial; /* The rows ascend by this number. */
    uint64_t record; /* The record of this number has last changed the row. */
    enum row_state state;
    /* The period has ended, but its successor has no file yet. A recovery
     * therefore still uses this row. */
    bool stands_in;
    char name[DB_NAME_MAX + 1];
    char file[INDEX_FILE_BYTES]; /* It is relative to -db-dir; or "". */
    /* A host has connected the database at this absolute path; or "". */
    char connected[INDEX_CONNECTED_BYTES];
    struct file_access access;
    struct index_time began, ended;

    uint64_t database; /* This id is permanent. It equals the first history. */
    /* The files are in DIRECTORY/HISTORY/, and only `timeline` adds to them.
     * The timeline is 0 for a history of archive/released/. */
    char directory[DB_NAME_MAX + 1];
    uint64_t history, timeline;

    struct uuid uuid;
    struct archive_progress progress;
    /* The files lack the commits from this time on; or 0. */
    int64_t missing_ms;
};

struct index_header {
    uint64_t timeline, number;
    uint64_t depth;   /* The timeline has this many ancestors. */
    int64_t began_ms; /* The first of its ancestors began at this time. */
    /* The record is relative to this complete one, or is itself that record. */
    uint64_t base, base_checksum;
    uint64_t spent; /* The records since the base have this many rows in all. */
    uint64_t checksum; /* It identifies the stored record. */
    uint64_t serials;  /* No row has had a higher serial. */

    /* These describe the writer. */
    struct uuid cluster;
    uint64_t node, process;
    int64_t time_ms, every_ms;
    /* The rows reflect the log of each shard up to this index. */
    uint64_t applied[SHARDS_MAX];
    size_t shards;

    int64_t complete_ms;  /* The archive has every change before this time. */
    int64_t expired_ms;   /* Retention last ran for this start of its window. */
    int64_t forgotten_ms; /* A row that ended at this time has expired. */
    /* This cluster last wrote in the layout of archive/released/; or none. */
    struct uuid released_cluster;
    /* The operator has rejected these timelines, up to these records. */
    uint64_t rejected[TIMELINES_MAX], rejected_upto[TIMELINES_MAX];
    size_t n_rejected;
    int64_t chosen_ms;
    /* A host has connected this directory as its -db-dir; or "". */
    char connected[INDEX_CONNECTED_BYTES];
};

/* A zeroed struct is empty. */
struct index {
    struct index_header header;
    struct index_row *rows;
    size_t count, capacity;
};

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_row(row, x)                \
    for (struct index_row *row = (x)->rows; \
         row != NULL && row < (x)->rows + (x)->count; row++)
/* NOLINTEND(bugprone-macro-parentheses) */

/* Leaves the index empty. */
void index_close(struct index *x);
/* These replace `to`. index_move() leaves `from` empty. */
void index_copy(struct index *to, const struct index *from);
void index_move(struct index *to, struct index *from);

/* Appends a copy of `row`, which may be in `x`, with the next serial. Pointers
 * to other rows become invalid. */
struct index_row *index_add(struct index *x, const struct index_row *row);
/* Call this after a change to a row, so that the next record has it. */
void index_touch(const struct index *x, struct index_row *row);
void index_end_row(const struct index *x, struct index_row *row,
                   enum row_state state, struct index_time when);

static inline bool row_has_ended(const struct index_row *row)
{
    return row->state > ROW_UNRESTORED;
}

/* Returns true if a recovery restores the row. */
static inline bool row_is_recoverable(const struct index_row *row)
{
    return row->progress.point != 0 && (!row_has_ended(row) || row->stands_in);
}

/* The lookups return NULL if there is no such row. */
struct index_row *index_find_serial(const struct index *x, uint64_t serial);
/* Finds the row that has the newest file of a history. */
struct index_row *index_find_history(const struct index *x, uint64_t history);
/* Finds the row that a recovery restores under a name, or else the last row of
 * that name. */
struct index_row *index_find_name(const struct index *x, const char *name);

/* Returns the number that stands for a cluster in its LTX files. */
uint32_t index_writer_of(const struct uuid *cluster);

/* Writes and returns the 16 hex digits of an id. */
const char *index_id_text(uint64_t id, char out[INDEX_ID_BYTES]);

/* Prepares `out` for the files of a row, up to its newest one. */
void index_chain_init(struct storage *s, const struct index_row *row,
                      struct ltx_chain *out);
struct ltx_file index_newest_file(const struct index_row *row);

#endif
