/* The decision what a copy needs next.
 *
 * copy_plan() is pure: it reads the copy and the facts, and nothing else. The
 * node gathers the facts, passes the gate and carries out the action
 * (node/copy/control/step.c). */
#ifndef REPLICATION_COPY_PLAN_H
#define REPLICATION_COPY_PLAN_H

#include "replication/copy/copy.h"
#include "vfs/file/rescue.h"

enum copy_action {
    ACTION_WAIT,
    ACTION_OPEN,    /* Open the file, if necessary, and scan it. */
    ACTION_CONVERT, /* Switch the file to WAL mode, then open and scan it. */

    /* The cluster does not know the name, or has no content for it. */
    ACTION_ENROLL,
    ACTION_END_ENROLL,  /* No writer waits for the empty database any more. */
    ACTION_IMPORT_FILE, /* Make the file the first transaction. */
    ACTION_DOWNLOAD,    /* Put the archived content at the vacant path. */
    ACTION_REPORT_REPLICA,
    ACTION_REPORT_LEAVING,
    ACTION_REPORT_SHARD_FULL,
    ACTION_REPORT_NOT_IMPORTED,

    /* The file has been located in the log. */
    ACTION_FOLLOW,   /* Begin to follow the log. */
    ACTION_SERVE,    /* Keep following it. */
    ACTION_STAGE,    /* Build the next transaction of a staged restore. */
    ACTION_RELOCATE, /* Stop following it, because the log has a gap. */
    ACTION_REPORT_CORRUPT,

    /* The file needs pages that it cannot get from the log. */
    ACTION_FETCH_MISSING, /* There is no file. */
    ACTION_FETCH_GAP,     /* The file is older than the log. */
    ACTION_FETCH_EARLIER, /* The same, but its position is unknown. */
    ACTION_FETCH_CORRUPT, /* Some pages are corrupt. */
    ACTION_FETCH_REPLACE, /* The file was a copy, and now is no version. */
    ACTION_FETCH_NEXT,    /* The file has the database's predecessor. */
    ACTION_FETCH_COMPARE, /* The file has never been a copy. */
    ACTION_TRANSFER,      /* Continue the fetch. */
    ACTION_END_FETCH,     /* The fetch is no longer needed. */
    ACTION_ADOPT_FILE,    /* No other node exists, so import the file. */

    /* A program has changed the files. */
    ACTION_CHECK_CONTENT, /* Compare the open files with the page hashes. */
    ACTION_SAVE_CONTENT,  /* Save the open files under another name. */
    ACTION_RECREATE,      /* Drop the database in favour of the new file. */
    ACTION_RESTORE,       /* Write the open files back to the path. */
    ACTION_RELEASE_FILE,  /* Close the overwritten file. */
    ACTION_FORGET_FILE,   /* Continue as if the node had just started. */
    ACTION_REOPEN,        /* The files are back at their paths. */
    ACTION_REPORT_OVERWRITTEN,

    /* An import is under way. */
    ACTION_IMPORT_INSTALL, /* Put its content at the path. */
    ACTION_IMPORT_PROPOSE,
    ACTION_IMPORT_END, /* plan.outcome says why. */

    /* The database leaves this node. */
    ACTION_APPEND_LAST,  /* Append the commits that precede the drop. */
    ACTION_SAVE_DROPPED, /* Merge the file and its WAL into one copy. */
    ACTION_CLOSE,

    ACTION_COUNT
};

enum import_outcome {
    IMPORT_DONE,
    IMPORT_OBSOLETE, /* It was accepted earlier, or its file has changed. */
    IMPORT_ON_REPLICA,
    IMPORT_UNDECIDABLE, /* Its last attempt is no longer in the log. */
    IMPORT_OVERTAKEN,   /* Another node has written the first content. */
    IMPORT_RENAMED,     /* It would enroll its file under an outdated name. */
    IMPORT_WRONG_PAGE_SIZE,
    IMPORT_CONTENDED /* A program keeps modifying the installed file. */
};

/* What the log says about the last attempt of an import. */
enum attempt { ATTEMPT_NOT_ACCEPTED, ATTEMPT_ACCEPTED, ATTEMPT_FORGOTTEN };

struct import_facts {
    enum attempt attempt;
    bool first;     /* The import counts only while the database is empty. */
    bool enrolled;  /* The cluster's database is its enrolled file. */
    bool installed; /* The local file has its content. */
    bool contended; /* The content has been installed too often. */
    bool wrong_page_size;
    bool in_flight; /* A proposal of this node is undecided. */
};

struct path_facts {
    enum paths_are are;
    bool database;       /* The file at the path has an SQLite header. */
    bool partial;        /* That file is still being copied there. */
    bool recreated;      /* A session has that file open and wants to write. */
    bool directory_gone; /* The watched directory is no longer at its path. */
};

/* What lies outside the copy. All false is the plainest case. */
struct copy_facts {
    uint64_t now_us;
    bool replica;
    bool alone;        /* The cluster has no other node. */
    bool of_directory; /* The database is hosted because of -db-dir. */
    bool open;         /* The node has the file open. */

    bool log_unread; /* The log that decides about the file is being read. */
    bool enrolled;   /* The cluster knows the database. */
    bool empty;      /* It is enrolled and has no pages. */
    bool frozen;     /* It is moving to another shard. */
    struct position position; /* It has this position in the cluster. */

    /* These matter in DB_PLACING and DB_ENROLLING. */
    enum provenance provenance;
    bool writer_waits;
    bool blank;          /* The archive may replace the file (copy_is_blank). */
    bool awaits_archive; /* The archive may still supply the content. */
    bool download_due;   /* The archive has it, and a download can begin. */
    bool node_leaving;   /* The node is being removed from the cluster. */
    bool shard_full;
    uint64_t entry_wait_us; /* The node must not propose before then. */

    bool parts_arrived; /* The next commit is large, and can be applied. */
    bool staging_due; /* A staged restore is ready for its next transaction. */
    struct path_facts path;     /* These matter in DB_RESTORING. */
    struct import_facts import; /* These matter during an import. */
    bool append_due;   /* A dropped file lacks commits that the node has. */
    bool parts_coming; /* It lacks a large commit, whose parts are due. */
    bool wal_unmerged; /* A dropped file must be copied before it is saved. */
};

struct plan {
    enum copy_action action;
    enum copy_access access; /* The action waits until the gate grants this. */
    uint64_t again_us;       /* Plan again after this time; 0: on an event. */
    enum import_outcome outcome;
};

struct plan copy_plan(const struct copy *c, const struct copy_facts *f);

/* The node has begun the action. This makes its transition, if it has one. */
void copy_begin(struct database *db, enum copy_action action);
/* ACTION_DOWNLOAD has put a file at the path. If the cluster has meanwhile got
 * other content, that content wins. */
void copy_downloaded(struct database *db);

#endif
