/* The parts of a database that only node/copy/ can see. */
#ifndef NODE_COPY_DB_STATE_H
#define NODE_COPY_DB_STATE_H

#include "node/copy/member_record.h"
#include "vfs/file/file_identity.h"

/* What the node last saw in the file system (control/file_watch.c). */
struct db_files {
    uint64_t absent_us; /* No file has been at the path since then; or 0. */
    struct log_once failure_log;
    uint64_t device, inode; /* of the last session, while none is open */
    uint64_t names_met;     /* hard_links.c has handled this many links. */
    uint64_t socket, slot;  /* st_ino */
    bool no_socket;         /* The watcher has reported a fault to health. */
    int folder;             /* as inotify numbers it */
    struct file_identity directory; /* That number stands for this one. */
    /* Sessions have connected beside this -wal and -shm before the node opened
     * them. changed.c owns these fields. */
    struct db_sidecars {
        uint64_t inodes[2]; /* An inode is 0 if no session has met that file. */
        bool moved;         /* One of the files has been replaced since. */
    } sidecars;
    struct db_chmod chmod;
    uint64_t chmod_resend_us; /* No chmod is proposed before this time. */
    struct log_once chmod_log;
    /* These lines of the member file decide what a drop does, which must not
     * depend on a read. member_file.c owns them. */
    struct uuid cluster;
    uint64_t replaces;
    bool has_moved; /* The member file still has another path. */
};

/* The owned paths of copies that precede a drop (save_dropped.c). */
struct db_saved {
    char *before_swap; /* It has the content that a swapped file replaces. */
    char
        *whole_copy; /* It merges the file and its WAL; "" if none is needed. */
    struct file_identity copied; /* `whole_copy` was made from this file. */
    uint32_t frames;    /* The WAL had this many frames when the copy began. */
    uint64_t last_txid; /* The last commit before the drop; 0 if unknown. */
};

/* The stream of commits into an unused file (apply_batching.c). */
struct db_standby {
    uint64_t txid, came_us; /* the newest that came */
    uint64_t oldest_us;     /* when the first one came that is pending */
    uint64_t stream_txid;   /* the first one after the last long pause */
    uint64_t not_before_us; /* somebody has read */
};

/* The periodic check of all pages (scrub.c). */
struct db_scrub {
    uint32_t next; /* page; 0: between rounds */
    /* The round began after this page, and ends there once it `has_wrapped`. */
    uint32_t skipped;
    bool has_wrapped;
    uint64_t due_us;
    unsigned found;  /* The round has found this many corrupt pages. */
    bool reading;    /* A step is under way. */
    bool booked;     /* The node's pace has a place for a step at `due_us`. */
    bool unread;     /* The hashes are from the last stop, and not verified. */
    bool mismatched; /* A page has differed from its hash since the last scan
                        or the last round that found nothing. */
};

/* Pauses for a large WAL (wal_limit.c). */
struct db_wal_limit {
    uint64_t until_us;            /* This node's pause ends then; 0: none. */
    uint64_t peer, peer_until_us; /* That node has asked for a pause. */
    uint32_t exempt_frames;       /* These do not count towards the limit. */
    uint32_t next_frames; /* After a vain pause, the next needs this size. */
    uint32_t backfilled;  /* So many frames were copied */
    uint64_t progress_us; /* at this time. */
    uint32_t reader;      /* This process prevents the reset; 0: none. */
    uint64_t named_us;    /* It was identified then. */
};

/* Whether programs use the local file. readers.c owns this. */
struct db_readers {
    struct database *db;
    struct list link;  /* In the node's table while `watch` is armed. */
    int watch;         /* The inotify watch that reports the next open. */
    uint64_t until_us; /* The file counts as being read until then. */
    uint64_t check_us; /* The file is checked again then; 0: at once. */
};

#endif
