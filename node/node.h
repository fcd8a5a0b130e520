/* The node: its groups, machines, leases, databases and sockets on one loop. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include <stdbool.h>
#include <uv.h>

#include "base/deadlines.h"
#include "base/list.h"
#include "consensus/groups.h"
#include "node/core/wake.h"
#include "node/options/options.h"
#include "replication/db_env.h"

struct conditions;
struct group_state;
struct image_message;
struct machine_db;
struct session_file;

/* catalog/descriptors.c reads these once a second. */
struct process_limits {
    uint64_t files;    /* RLIMIT_NOFILE */
    uint64_t mappings; /* vm.max_map_count */
};

/* Each subsystem keeps its state behind a pointer (parts.h), so that this
 * header needs none of theirs. */
struct node {
    uv_loop_t *loop;
    const struct options *options;
    struct options own_options; /* with what the cluster has decided */
    struct roster *roster;      /* as it was at the start */
    struct membership *membership;
    bool joins;  /* The roster says that it has asked to join. */
    bool founds; /* with a store that the roster names */
    struct locator *locator;
    struct groups *groups; /* It is NULL unless Raft runs. */
    /* A follower has these two instead (node/follow/feed.h). The second takes
     * the requests that a replica would send; `image` may be NULL. */
    struct follower_feed *feed;
    void (*send_to_source)(struct node *n, uint8_t kind,
                           const struct image_message *image);
    /* A follower needs this call before a job gives a file that checksum. */
    void (*before_write)(struct node *n, struct database *db,
                         uint64_t checksum);
    struct uuid last_cluster;  /* This is the cluster's id without Raft. */
    struct group_state *group; /* [SHARDS_MAX], of which options->shards */
    struct list growths;       /* shards.c: decided, not begun yet */
    struct db_env env;
    uint64_t voter_ids[NODES_MAX];
    struct groups_member members[NODES_MAX]; /* as far as is known now */
    unsigned n_members;
    unsigned peer_epoch; /* It counts the connections that come and go. */
    bool removed;        /* said that this node is out */
    struct list databases;
    struct catalog_index *catalog; /* core/catalog.c */
    struct list unattached;        /* core/unattached.h */
    bool attached_list_outdated;   /* attached_list.c failed to write it. */
    struct process_limits limits;
    struct descriptors *descriptors;
    struct pace *pace;
    uint64_t scrub_booked_us; /* copy/scrub.c */
    struct disks *disks;
    struct list roles;                        /* hosting/roles.c */
    struct file_watch *file_watch;            /* copy/control/file_watch.c */
    struct catalog_request *catalog_requests; /* core/catalog_change.c */
    struct list file_requests;                /* files/file_request.c */
    uint64_t expiry_us;                       /* files/expiry.c */
    /* These are in parts.c, which can see all parts of a database. */
    struct database *(*new_database)(struct node *n, const char *name);
    void (*free_database)(struct database *db);
    /* Sessions pass SESSION_FILE up to files/file_session.c. */
    void (*file_call)(struct session *s, int socket,
                      const struct session_file *m);
    /* Imports call hosting/import_pause.h through this. */
    bool (*pause_singletons)(struct node *n, struct database *db);
    struct outcomes *outcomes;
    struct in_step *in_step;
    struct readers *readers;
    unsigned writing_back; /* so many of them (copy/writeback.c) */
    unsigned early_syncs;  /* copy/large_commits.c has these in the pool. */
    struct folder *folder; /* directory/folder.c; NULL without -db-dir */
    bool db_dir_closed;    /* directory/folder.c could not open -db-dir yet. */
    struct unconnected *unconnected; /* directory/unconnected.c */
    struct alias *aliases;           /* directory/aliases.c */
    struct list other_names;         /* hard_links.h */
    uv_timer_t move_timer;           /* while a database changes its group */
    void (*turn)(struct node *n);    /* wake.h */
    struct list awake;               /* databases to look at */
    struct list backlog;    /* the same, when a round has had no time */
    struct list after_sync; /* the same, when nobody waits for the log */
    struct list letters;    /* messages to ourselves */
    uv_idle_t idle;         /* runs while either is not empty */
    uv_timer_t timer;       /* for databases that asked to be woken */
    uint64_t timer_at_us;
    struct deadlines wake_times; /* of those databases */
    struct transfers *transfers;
    _Atomic bool stopping; /* Long jobs read it too. */
    bool ready_said;
    struct list large_txns; /* large/files.c */
    /* large/retention.c keeps this many bytes for hosts that are down. */
    uint64_t absent_parts_bytes;
    bool sessions_closed, groups_stopped;
    uint64_t stop_at_us;     /* sessions may finish until then */
    bool stop_delayed;       /* admin/stop_delay.c is waiting. */
    bool exec_released;      /* The application of -exec may start. */
    enum node_ending ending; /* Only node_note_ending() changes it. */
    unsigned n_sessions;     /* open connections of applications */
    uint64_t started_us;
    struct pane *pane;         /* NULL: it has none */
    struct pane *monitor;      /* This serves -bind-monitor, or is NULL. */
    unsigned n_scans;          /* So many are under way. */
    struct changes *changes;   /* It is NULL without -changes. */
    struct archiver *archiver; /* It is NULL without -archive. */
    struct follower_member *followers; /* It is NULL without -bind-follow. */
    struct follower_addresses *follower_addresses; /* It is NULL until used. */
    /* All applications were last seen to be up then (hosting/applications.h).
     */
    uint64_t applications_up_us;
    struct watch *watch;
};

static inline bool node_is_follower(const struct node *n)
{
    return n->feed != NULL;
}

/* Returns true while the state machines can get new entries. */
static inline bool node_is_fed(const struct node *n)
{
    return n->groups != NULL || (node_is_follower(n) && !n->sessions_closed);
}

static inline struct uuid node_cluster(const struct node *n)
{
    return n->groups != NULL ? groups_cluster(n->groups) : n->last_cluster;
}

/* Runs the node until it is told to stop. Returns the exit status. */
int node_run(const struct options *options);
/* Instead of a status: the process is to start once more. */
#define NODE_AGAIN (-1)

/* ---- db_env.c: the world as the deciding parts see it ---- */
/* Returns < 0 when there are no random numbers. */
int db_env_fill(struct node *n);

#endif
