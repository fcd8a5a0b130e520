/* The control pane: what a node shows and lets be done, over HTTP.
 *
 * It runs on the node's loop and knows nothing of what it shows: node/ fills a
 * struct of function pointers, and plain values pass through it. Routes,
 * documents and who is served: HTTP.md.
 *
 * All calls and callbacks are on the loop's thread. Texts in the structs are
 * borrowed for the call that brings them; NULL means that there is none. */
#ifndef PANE_PANE_H
#define PANE_PANE_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "base/limits.h"
#include "base/status.h"
#include "base/write_waits.h"

struct conditions;
struct pane_application;
struct pane_token;
struct pane_token_request;
struct summary;
struct node; /* what is shown; never looked into here */
struct pane;

enum pane_health {
    PANE_LEADER, /* leads at least one group; all is well */
    PANE_OK,     /* a voter that leads none */
    PANE_REPLICA,
    PANE_STARTING, /* from here on: not to be used now */
    PANE_LAGGING,  /* a database: readers here see an old state */
    PANE_LOCKED,   /* a database: it cannot be written */
    PANE_NO_QUORUM,
    PANE_DISK_FULL,
    PANE_DISK_HANGS,    /* that of the log does not answer */
    PANE_LOG_CORRUPT,   /* The Raft log awaits repair. */
    PANE_SPLIT,         /* An initial member has an earlier cluster. */
    PANE_NOT_CONNECTED, /* The node works, but programs use another file. */
    PANE_NO_ROUTE,      /* The node works, but -forward reaches no instance. */
    PANE_REMOVED,
    PANE_STOPPING
};

struct pane_node {
    uint64_t id;
    bool replica;
    bool starting; /* It is still reading its logs or its databases. */
    char cluster[64], store[64]; /* cluster: "" until it is known */
    uint64_t uptime_us;
    uint64_t longest_turn_us; /* Of the event loop, in processor time. */
    const char *bind, *advertise;
    char db_dir[PATH_MAX]; /* This is the absolute path of -db-dir, or "". */
    uint64_t cluster_databases; /* This includes those that the node does not
                                   host. */
    uint64_t features; /* The cluster has enabled these (wire/features.h). */
    unsigned shards, sessions;
    unsigned followers;         /* This node serves so many. */
    unsigned cluster_followers; /* All connected members serve so many. */
    unsigned single_copies;     /* So many databases are on one disk. */
    bool growing;               /* shards are being added, */
    unsigned to_move;           /* and so many databases have to go to others */
    uint64_t log_bytes, log_bytes_max;
    /* Until when certificates are valid, as time(); 0: there is none. */
    int64_t peers_expire, pane_expires;
};

enum pane_copy_state {
    PANE_COPY_READY,   /* it follows the cluster */
    PANE_COPY_COMING,  /* on its way into the file */
    PANE_COPY_REFUSED, /* the file there must not be used */
    PANE_COPY_NONE,    /* that node does not keep the database */
    PANE_COPY_HELD,    /* that node said once that it has it, and no more */
    /* The file is readable, but only a majority can tell how current it is. */
    PANE_COPY_UNCONFIRMED
};

/* As a lag in milliseconds: the copy lacks commits, and their age is unknown.
 */
#define PANE_LAG_UNKNOWN UINT32_MAX

/* A database on one of the members. */
struct pane_copy {
    uint64_t node;
    enum pane_copy_state state;
    bool connected;    /* to this node; otherwise it is what was told last */
    bool told;         /* the rest is known */
    bool is_unsettled; /* That node has just returned, so a lag is no fault. */
    bool in_step;      /* Commits wait until this copy shows them. */
    uint64_t txid, hash; /* of the file there */
    uint64_t lag, lag_ms;
};

/* The role of `marmot run -singleton`. */
struct pane_singleton {
    const char *name;
    const char *path; /* The path of the database on this host. */
    const char *state;
    uint64_t node;       /* The holder, or 0. */
    uint64_t generation; /* 0 if the database has never had a singleton. */
    uint64_t commits_before_files;
    bool active_here, standby_here;
    bool running; /* The program runs on a fit host. */
    bool
        starting; /* The program does not listen on the port of -forward yet. */
    const char
        *local_files; /* The holder has these unreplicated files, or NULL. */
    unsigned standbys;
    const char *problem; /* This is a phrase such as "runs nowhere", or NULL. */
    unsigned n_candidates;
    uint64_t candidates[NODES_MAX]; /* Supervisors on these nodes want it. */
    unsigned n_unfit;
    struct pane_unfit {
        uint64_t node;
        const char *why;
    } unfit[NODES_MAX];
};

struct pane_role_move {
    const char *name, *kind, *cause, *why;
    uint64_t generation, from, to, time_s;
    uint64_t pause_ms; /* It is 0 if the pause is unknown. */
};

struct pane_singleton_change {
    enum {
        PANE_SWITCHOVER,
        PANE_PAUSE,
        PANE_RESUME,
        PANE_RETIRE,
        PANE_STOP,
        PANE_START,
        PANE_DRILL
    } kind;
    const char *db;
    uint64_t to;         /* The target node, or 0 for any standby. */
    uint64_t generation; /* If not 0, only this generation is asked to stop. */
    uint64_t token;      /* It identifies a pause, or a request of a drill. */
    bool done; /* The node sets this if no further request is needed. */
};

/* What the archive has of one database. */
struct pane_archived {
    bool tracked; /* The other fields are valid. */
    uint64_t history;
    uint64_t node; /* This node archives it; or 0. */
    bool stored;   /* The next three fields are valid. */
    uint64_t txid, checksum;
    int64_t time_ms;
    uint64_t behind_ms;
};

struct pane_archive {
    const char *url, *why; /* `why` is "" unless this node has a problem. */
    uint64_t every_ms, behind_ms;
    unsigned waiting, restoring;
    uint64_t files, bytes, failures;
};

/* A request to archive a database at once, and its answer. */
struct pane_archive_now {
    uint64_t txid; /* The node lowers it to the database's newest txid. */
    bool full;
    const char *url, *why;
    struct pane_archived archived;
};

struct pane_database {
    const char *name, *path, *state;
    const char *label;    /* People know it by this (pane/labels.h). */
    bool writers_blocked; /* The condition writers-blocked holds for it. */
    bool internal;        /* It holds only a role or mirrored files. */
    unsigned group;
    enum pane_health health; /* PANE_OK, PANE_LAGGING or PANE_LOCKED */
    const char *health_why;
    bool known;          /* to the cluster; else what follows is the file's */
    char uuid[64];       /* "" while it is not known */
    uint64_t txid, hash; /* accepted by the group */
    uint64_t applied_txid, applied_hash; /* the local file */
    uint64_t checksum;                   /* of the local file */
    uint32_t page_size, pages;
    uint64_t lag;           /* The file lacks so many accepted transactions. */
    uint64_t waiting_txns;  /* So many of them have arrived. */
    uint64_t lag_ms;        /* The file has all commits that are older. */
    bool freshness_unknown; /* Without a majority, the lag cannot be known. */
    bool lease_here;
    uint64_t lease_holder; /* as leader; 0: none, or not known here */
    const char *slot;
    uint32_t slot_pid; /* 0: no application has it */
    unsigned sessions, waiters;
    uint32_t wal_frames, wal_written_back;
    uint64_t commits, conflicts;
    uint64_t visibility_timeouts;
    uint64_t images_sent, images_received, checkpoints;
    const struct pane_copy *copies; /* of each member */
    unsigned n_copies;
    unsigned whole;     /* copies that could be used now, this one included */
    unsigned may_lose;  /* so many nodes more, and it can still be written */
    bool single_copy;   /* Compacted commits are in one voter's file at most. */
    bool has_one_voter; /* No second voter could have a file. */
    bool tells_changes; /* -changes: up to a txid, since the start */
    uint64_t changes_txid, changes_lines, changes_lost;
    struct pane_archived archived;
    const char *progress; /* This describes a large commit, or is empty. */
    int image_percent;    /* of one that arrives; -1: none does */
    const char *why;      /* why it cannot be written now, or "" */
    /* Of a verification that was asked here, on all nodes; 0: none goes on. */
    uint64_t verify_pages, verify_read;
    struct {
        uint64_t id; /* It is 0 if this node has carried out none. */
        const char *state, *why;
        uint32_t pages, done;
    } restore; /* This is the latest staged restore. */
    struct pane_singleton singleton;
};

/* A part of the databases, which are sorted by severity and then by label. */
struct pane_page {
    const char *match; /* Only names or labels that contain this count. */
    uint32_t offset, limit;
};

/* A process of this host that uses a database. */
struct pane_program {
    const char *name;   /* It is NULL if the node cannot see the process. */
    const char *method; /* It is NULL if the node cannot tell. */
    const char *no_vfs; /* Why it lacks the VFS; NULL or "" without a reason. */
    uint32_t release;   /* That of its library (base/version.h), or 0. */
    uint32_t pid;       /* It is 0 in another process namespace. */
    uint32_t user;
};

#define PANE_SINK_TEXT 300u /* bytes of a text about one */

/* Who gets the rows that change, of one database. */
struct pane_sink {
    const char *db, *url;
    uint64_t id;   /* tells URLs apart that are shown alike */
    uint64_t node; /* that sends; 0: none does now */
    bool known;    /* it has said up to which txid: */
    uint64_t txid;
    uint64_t behind, behind_ms; /* transactions; for so long */
    uint64_t lost;   /* transactions that were not kept until they were sent */
    const char *why; /* it does not go on, or "" */
    bool lacks_only_drop; /* It has all rows, but not the gap of a drop. */
};

#define PANE_SLICES_MAX 60u
#define PANE_DISKS_MAX 8u

struct pane_disk {
    char path[PATH_MAX];
    uint64_t free_bytes, size_bytes;
};

#define PANE_TRANSACTIONS_MAX 10u

/* An open transaction, on any node, that has held a write lock for long. */
struct pane_transaction {
    const char *database, *program;
    uint64_t node, held_us;
};

/* The last minutes. */
struct pane_recent {
    unsigned slice_seconds, n_slices;
    struct pane_slice {
        uint64_t commits;      /* of all nodes */
        uint64_t latency_us;   /* mean of those made here; 0: there were none */
    } slices[PANE_SLICES_MAX]; /* oldest first */
    unsigned n_disks;
    const struct pane_disk *disks;
    unsigned n_transactions;
    struct pane_transaction transactions[PANE_TRANSACTIONS_MAX]; /* By age. */
};

/* Lines of the log that people may want to see. */
struct pane_event {
    int64_t time; /* seconds since 1970 */
    const char *level, *what, *text;
    unsigned more; /* of the same kind shortly before, not shown */
};

struct pane_counters {
    struct histogram commits, store_syncs;
    struct write_waits waits;
};

struct pane_verify; /* the node's, as the next */

/* What one node says of its copy. */
struct pane_verified {
    uint64_t id;
    enum {
        PANE_VERIFY_WORKING,
        PANE_VERIFY_DONE,
        PANE_VERIFY_ABSENT, /* it does not have the database */
        PANE_VERIFY_BUSY,   /* not now */
        PANE_VERIFY_FAILED, /* it could not read the file */
        PANE_VERIFY_SILENT  /* it was not reached, or answers no more */
    } state;
    uint64_t txid, hash;      /* of what it read */
    uint64_t expected, found; /* checksums: by the log, of its pages */
    uint32_t pages, done, damaged;
    const uint32_t *listed; /* some of the damaged pages */
    uint32_t n_listed;
};

struct pane_lines;

/* From where on lines are wanted, besides a txid. */
#define PANE_LINES_NEW UINT64_MAX
#define PANE_LINES_OLDEST (UINT64_MAX - 1)

struct pane_lines_wanted {
    /* The node sets this to read the events of a dropped database. */
    const struct backlog *backlog;
    const char *db;
    uint64_t after;
    char history[17];   /* whose transaction that is; "": it does not matter */
    const char *tables; /* names and patterns, with commas; NULL: all */
    void (*wake)(void *arg);
    void *arg;
};

/* They begin behind `after`, and go up to `last` so far. */
struct pane_lines_head {
    uint64_t after, last;
};

struct pane_backup;

/* One state of a database: its pages follow, 1 to `pages`. */
struct pane_backup_head {
    uint32_t page_size, pages;
    uint64_t txid, hash, checksum;
    bool freshness_unknown; /* The node had no majority when it was read. */
};

struct catalog_request;

/* A node that is still looking for its cluster. */
struct pane_waiting {
    bool replica;
    const char *bind, *advertise;
    char why[TEXT_MAX];
    char missing[TEXT_MAX]; /* The hosts that do not answer, with commas. */
};

/* What the node is asked for. */
struct pane_source {
    struct node *of;
    /* Returns true while the node has no cluster. The pane calls no other
     * function during that time. */
    bool (*waiting)(struct node *n, struct pane_waiting *out);
    void (*node)(struct node *n, struct pane_node *out);
    /* Returns false, with a line in `why`, if programs on this host cannot
     * read some database or would miss commits that other nodes have. */
    bool (*reads_work)(struct node *n, char *why, size_t size);
    void (*counters)(struct node *n, struct pane_counters *out);
    void (*peers)(struct node *n,
                  void (*each)(void *arg, const struct peer_status *peer),
                  void *arg);
    void (*groups)(struct node *n,
                   void (*each)(void *arg, const struct group_status *group),
                   void *arg);
    /* Calls `each` for database `name`, or for all if `name` is "". */
    void (*databases)(struct node *n, const char *name,
                      void (*each)(void *arg, const struct pane_database *db),
                      void *arg);
    /* Calls `each` for the programs that use database `name`. */
    void (*programs)(struct node *n, const char *name,
                     void (*each)(void *arg, const struct pane_program *p),
                     void *arg);
    /* Returns the label of database `name`, as labels_find does. */
    const char *(*label)(void *node, const char *name, char room[PATH_MAX]);
    /* Fills the totals over all databases, and calls `each` for those of the
     * page. Returns how many databases match. */
    unsigned (*overview)(
        struct node *n, const struct pane_page *page, struct summary *totals,
        void (*each)(void *arg, const struct pane_database *db), void *arg);
    /* Calls `each` for the receivers of database `name`. If `name` is "", it is
     * called for all that have a problem and for at least `limit` others. */
    void (*sinks)(struct node *n, const char *name, uint32_t limit,
                  void (*each)(void *arg, const struct pane_sink *sink),
                  void *arg);
    /* Returns false if the node has no -archive. */
    bool (*archive)(struct node *n, struct pane_archive *out);
    /* Returns 0, ERR_NOT_FOUND or ERR_MISMATCH, and does not wait. */
    int (*archive_now)(struct node *n, const char *name,
                       struct pane_archive_now *now, char *why, size_t size);
    /* Returns true if the files have every commit that was acknowledged before
     * `boot_us` (clock_boot_us). Otherwise it fills `why` and asks the leaders,
     * so that a later call may succeed. */
    bool (*fresh)(struct node *n, uint64_t boot_us, char *why, size_t size);
    /* Does the same for one database. Returns 0 if its file has those commits,
     * ERR_BUSY if a later call may succeed, or another ERR_*. */
    int (*database_fresh)(struct node *n, const char *name, uint64_t boot_us);
    /* Advances a request about the tokens of followers (pane/follow_tokens.h).
     * Returns 0 when it is done, ERR_BUSY if a later call may finish it, or
     * another error. Each error comes with a line in `why`. */
    int (*token_step)(struct node *n, struct pane_token_request *r, char *why,
                      size_t size);
    void (*tokens)(struct node *n,
                   void (*each)(void *arg, const struct pane_token *t),
                   void *arg);
    /* Borrowed until the loop goes on. */
    const struct pane_recent *(*recent)(struct node *n);
    /* The newest first. */
    void (*events)(struct node *n,
                   void (*each)(void *arg, const struct pane_event *event),
                   void *arg);
    /* Adds the conditions that hold now, and returns the status of /health. */
    enum pane_health (*conditions)(struct node *n, struct conditions *found);
    /* Hand a group to a node. 0: under way, or done when it leads already;
     * ERR_NOT_FOUND (no such group or node), ERR_READONLY (a replica),
     * ERR_NO_LEADER or ERR_CLOSED (not reachable now), with a line in `why`.
     * `from` is who leads now. */
    int (*move)(struct node *n, uint64_t group, uint64_t node, uint64_t *from,
                char *why, size_t size);
    /* Spread the leaders evenly over the reachable voters; what was moved by
     * hand is forgotten. How many groups are to change hands. */
    unsigned (*shuffle)(struct node *n);
    /* Take a node out of the cluster. 0: that has begun; ERR_NOT_FOUND,
     * ERR_READONLY (it must not go) or ERR_NO_LEADER, with a line in `why`.
     * `accept_loss` allows it even if only that node has some commits. */
    int (*remove)(struct node *n, uint64_t node, bool accept_loss, char *why,
                  size_t size);
    /* Makes a node a replica or a voter. `shards_left` counts the shards that
     * have not made the change yet. Returns 0, or < 0 with a line in `why`. */
    int (*role)(struct node *n, uint64_t node, bool replica,
                unsigned *shards_left, char *why, size_t size);
    /* Keep a database at `path` here; let one go here; or everywhere. 0: done,
     * or begun; < 0 with a line in `why`. */
    int (*attach)(struct node *n, const char *name, const char *path, char *why,
                  size_t size);
    int (*detach)(struct node *n, const char *name, char *why, size_t size);
    /* Unless `online` is set, it refuses under a running singleton. */
    int (*drop)(struct node *n, const char *name, bool online,
                struct catalog_request **out, char *why, size_t size);
    /* Begins a staged restore from the file at `path`, and sets its id. Returns
     * 0, or < 0 with a line in `why`. */
    int (*restore)(struct node *n, const char *name, const char *path,
                   uint64_t *id, char *why, size_t size);
    /* Cancels that restore. Returns 0, or an error if it is too late. */
    int (*cancel_restore)(struct node *n, const char *name, uint64_t id,
                          char *why, size_t size);
    /* Logs that `marmot restore` has replaced a database, and saved the old
     * content as `saved`. Returns 0, or ERR_NOT_FOUND with a line in `why`. */
    int (*restored)(struct node *n, const char *name, const char *saved,
                    char *why, size_t size);
    /* Returns 0 or ERR_NOT_FOUND. */
    int (*singleton)(struct node *n, const char *name,
                     struct pane_singleton *out);
    /* Calls `each` for the roles that are in use, sorted by name. */
    void (*singletons)(struct node *n,
                       void (*each)(void *arg,
                                    const struct pane_singleton *role),
                       void *arg);
    /* Calls `each` for the last takeovers and switchovers, newest first. */
    void (*role_moves)(struct node *n,
                       void (*each)(void *arg,
                                    const struct pane_role_move *move),
                       void *arg);
    /* Calls `each` for the names that marmot rename has replaced. */
    void (*former_names)(struct node *n,
                         void (*each)(void *arg, const char *name,
                                      const char *current),
                         void *arg);
    /* Calls `each` for the applications of this host (pane/application.h). */
    void (*applications)(struct node *n,
                         void (*each)(void *arg,
                                      const struct pane_application *a),
                         void *arg);
    /* Calls `each` for the applications of all hosts. `is_up` is true if a host
     * serves the application, or if it is stopped for maintenance. */
    void (*known_applications)(const struct node *n,
                               void (*each)(void *arg, const char *name,
                                            bool is_up),
                               void *arg);
    /* Proposes one step. Returns 0, or an error with a line in `why`. */
    int (*change_singleton)(struct node *n,
                            struct pane_singleton_change *change, char *why,
                            size_t size);
    /* Add shards until there are so many. 0: begun; -EINVAL, ERR_MISMATCH,
     * ERR_BUSY or ERR_NO_LEADER. */
    int (*shards)(struct node *n, uint64_t shards, struct catalog_request **out,
                  char *why, size_t size);
    /* Give it another name, everywhere. 0: begun; -EINVAL, ERR_NOT_FOUND,
     * ERR_MISMATCH (the name is taken), ERR_BUSY or ERR_NO_LEADER. */
    int (*rename)(struct node *n, const char *name, const char *to,
                  struct catalog_request **out, char *why, size_t size);
    /* The verdict on a drop, rename or change of shards: 0, an error with a
     * line in `why`, or a positive value until `wake` has been called. */
    int (*request_result)(struct catalog_request *r, void (*wake)(void *arg),
                          void *arg, char *why, size_t size);
    void (*request_close)(struct catalog_request *r);
    /* Let every node read its copy and compare. `wake` as below. ERR_NOT_FOUND
     * or ERR_BUSY with a line in `why`. */
    int (*verify_open)(struct node *n, const char *name,
                       void (*wake)(void *arg), void *arg,
                       struct pane_verify **out, char *why, size_t size);
    /* All nodes so far; true when nothing more will come. */
    bool (*verify_look)(struct pane_verify *v,
                        void (*each)(void *arg,
                                     const struct pane_verified *one),
                        void *arg);
    /* True if the node has no majority in the database's shard. */
    bool (*verify_freshness_unknown)(const struct pane_verify *v);
    void (*verify_close)(struct pane_verify *v);
    /* A consistent copy of a live database. `wake` is called from the loop, not
     * from inside a call, when head or read may have more to say. ERR_NOT_FOUND
     * or ERR_BUSY, with a line in `why`, when there is none to be had. */
    int (*backup_open)(struct node *n, const char *name,
                       void (*wake)(void *arg), void *arg,
                       struct pane_backup **out, char *why, size_t size);
    /* 0; ERR_BUSY: not yet; or why it failed. */
    int (*backup_head)(struct pane_backup *b, struct pane_backup_head *out);
    /* The next bytes, at most `max`; 0: none yet; < 0: failed. */
    long (*backup_read)(struct pane_backup *b, void *out, size_t max);
    void (*backup_close)(struct pane_backup *b);
    /* The rows of a database that change, as text/event-stream. ERR_NOT_FOUND,
     * ERR_BUSY, or ERR_MISMATCH (they are not kept any more) with a line in
     * `why`. */
    int (*event_log_open)(struct node *n,
                          const struct pane_lines_wanted *wanted,
                          struct pane_lines **out, struct pane_lines_head *head,
                          char *why, size_t size);
    /* The next bytes, at most `max`; 0: none yet; < 0: no more will come. */
    long (*lines_read)(struct pane_lines *l, void *out, size_t max);
    void (*event_log_close)(struct pane_lines *l);
};

struct pane_options {
    uv_loop_t *loop;
    const char *bind;     /* host:port */
    const char *auth_key; /* It is not empty. NULL: only loopback is served. */
    const char *key_directory; /* Without auth_key, it gets the key's file. */
    bool compat;               /* changes by GET as well */
    bool monitor; /* It serves anyone, but only /health and /metrics. */
    uint32_t database_metrics; /* /metrics lists at most this many databases. */
    /* For HTTPS, as PEM; copied. NULL: plain HTTP. */
    const char *certificate, *key;
    const struct pane_source *source; /* kept */
};

/* Listen. On failure returns < 0 (-EADDRINUSE, -EINVAL, ...) with a line in
 * `why`, and leaves nothing behind. */
int pane_start(const struct pane_options *options, struct pane **out, char *why,
               size_t size);

/* Who connects from now on gets this certificate. Connections that are there
 * keep theirs. 0, or ERR_MISMATCH: it cannot be used, and the one before is
 * kept. */
int pane_renew(struct pane *p, const char *certificate, const char *key);

/* Close all connections. The loop must run once more before it is closed; frees
 * `p`. */
void pane_stop(struct pane *p);

#endif
