/* The local copy of a database: what this node knows about its file. */
#ifndef REPLICATION_COPY_COPY_H
#define REPLICATION_COPY_COPY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "vfs/file/apply.h"
#include "wire/ids.h"

enum db_state {
    DB_OPENING,   /* The file is being opened and scanned. */
    DB_PLACING,   /* The file is being located in the log. */
    DB_ENROLLING, /* This node has proposed to enroll the database. */
    DB_FETCHING,  /* Pages are being fetched from another node. */
    DB_READY,     /* The file follows the log. */
    DB_RESTORING, /* A program has deleted, replaced or overwritten the file. */
    DB_REFUSED    /* The file must not be used. */
};

/* One committed state of a database. */
struct db_version {
    struct position position;
    uint64_t checksum;
    uint32_t pages;
};

/* A version that the member file names. */
struct db_noted {
    bool valid;
    struct position position;
    uint64_t checksum;
    uint32_t pages;
};

/* What the member file says about the copy (node/copy/member_file.h). */
struct copy_record {
    bool member;            /* The file has held this database. */
    struct db_noted noted;  /* The file had this version. */
    struct db_noted coming; /* The file was about to get this version. */
};

struct copy {
    enum db_state state;

    /* The result of the last scan. */
    enum file_kind kind;
    uint32_t page_size;
    bool scanned; /* db->checksum describes the file. */
    bool stale;   /* The file may hold more than db->checksum describes. */

    /* The place of the file in the log. */
    bool located; /* The file has the version `at`. */
    struct db_version at;
    struct db_version base;  /* The oldest version that the own log knows. */
    struct position durable; /* A power loss spares the file up to here. */
    struct list pending;     /* Accepted transactions that the file lacks. */
    uint64_t pending_bytes;
    struct copy_record record;
};

#endif
