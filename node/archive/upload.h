/* Uploads the next file of one database. */
#ifndef NODE_ARCHIVE_UPLOAD_H
#define NODE_ARCHIVE_UPLOAD_H

#include "node/archive/schedule.h"
#include "node/archive/spool.h"
#include "node/archive/task.h"
#include "replication/copy/gate.h"

struct archiver;
struct tracked;

#define UPLOADS_MAX 4u

/* A file that this node has uploaded, and that no record names yet. */
struct stored_file {
    struct index_row row; /* Its `progress` includes the file. */
    uint64_t read_us;     /* When the snapshot for the file began. */
    bool is_shared; /* A record or another writer may rely on it: keep it. */
};

/* One of the slots in which uploads run. */
struct upload {
    struct task task;
    struct archiver *archiver;
    bool busy;
    bool large;      /* The file is spooled on disk. */
    bool can_shrink; /* A file of half the size or less would also do. */
    bool awaits_row; /* A spooled background file waits for its point. */
    struct tracked *tracked; /* NULL once the upload is abandoned. */
    struct stored_file result;
    uint64_t record;            /* The table's number when the upload began. */
    uint32_t writer;            /* index_writer_of() this cluster. */
    bool confirms;              /* Check first that the previous file exists. */
    enum ltx_presence presence; /* The result of that check. */
    bool overwrites;            /* Store the file even if its key exists. */
    struct copy_request request;
    struct next_file file;
    struct spool spool;
};

/* The slot must be free, and indexer_admits() must have returned true. */
void upload_begin(struct upload *u, struct tracked *t);
/* Returns true if a large upload runs, other than the background upload. */
bool upload_has_large(const struct archiver *a);
/* Separates the upload from its database, and ends it soon. */
void upload_abandon(struct upload *u);
/* Abandons a large upload if a stopping node can send changed pages instead. */
void upload_hurry(struct upload *u);
/* Lets the background upload go on, or abandons it. Call this in each tick. */
void upload_step_background(struct archiver *a);

#endif
