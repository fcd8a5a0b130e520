/* The node: its groups, machines, leases, databases and sockets on one loop. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include <stdbool.h>
#include <uv.h>

#include "consensus/groups.h"
#include "node/admin/node_health.h"
#include "node/catalog/descriptors.h"
#include "node/cluster/in_step.h"
#include "node/cluster/locator.h"
#include "node/cluster/roster.h"
#include "node/copy/readers.h"
#include "node/core/catalog_index.h"
#include "node/core/disks.h"
#include "node/core/loop_meter.h"
#include "node/core/pace.h"
#include "node/core/wake.h"
#include "node/directory/unconnected.h"
#include "node/options/options.h"
#include "node/peers/reports.h"
#include "node/sessions/read_index.h"
#include "node/transfer/image_pace.h"
#include "pane/pane.h"
#include "replication/commit/outcomes.h"
#include "replication/database.h"
#include "replication/fsm/state_machine.h"
#include "replication/lease/leader_proof.h"
#include "replication/lease/lease_table.h"
#include "replication/lease/promises.h"
#include "wire/node_message.h"

struct group_state {
    struct node *node;
    unsigned group;
    struct machine machine;
    struct machine_events events;
    struct lease_table leases; /* used while this node leads */
    struct leader_proof proof;
    struct promises promises;
    struct read_index read;
    uint64_t former;    /* the last leader but this node; 0: none known */
    uint64_t taking_us; /* when it was last asked for its leases */
    bool caught_up;
    bool forgetting; /* before_forgetting.c */
    struct {
        uint64_t number, since_us; /* of the move that was seen last */
        uint64_t sent_us, held_us; /* what was said last */
        bool ending;
        uint64_t pause_us, shards_us; /* not before; said last (shards.c) */
    } move;                           /* move.c */
    struct {
        uint64_t seen, seen_us; /* It was first needed, or confirmed, then. */
        bool is_confirmed;      /* All shards have been read since. */
        uint64_t due_us;        /* The first epoch may be proposed again. */
    } epoch;                    /* singleton_fence.c */
    struct shard_reports reports;
    struct list known_positions;
    struct hash_table known_by_uuid; /* The index of that list. */
    struct list unread;              /* replication/copy/log_tail.h */
    uint64_t leader_changes;         /* new leaders, as seen here */
    uint64_t leader_changed_us;      /* The last of them was seen then. */
};

struct node {
    uv_loop_t *loop;
    const struct options *options;
    struct options own_options; /* with what the cluster has decided */
    struct roster roster;       /* as it was at the start */
    struct roster written;      /* as this start has written it; or empty */
    bool founds;                /* with a store that the roster names */
    struct locator locator;
    struct groups *groups;
    struct uuid last_cluster;  /* its id, for when they have stopped */
    struct group_state *group; /* [SHARDS_MAX], of which options->shards */
    struct list growths;       /* shards.c: decided, not begun yet */
    struct db_env env;
    uint64_t voter_ids[NODES_MAX];
    struct groups_member members[NODES_MAX]; /* as far as is known now */
    unsigned n_members;
    unsigned peer_epoch; /* It counts the connections that come and go. */
    struct member_info told[NODES_MAX]; /* members, as a peer says */
    unsigned n_told;
    uint64_t told_us; /* when the last of them was reported */
    bool removed;     /* said that this node is out */
    struct list databases;
    struct catalog_index catalog; /* core/catalog.c */
    struct descriptors descriptors;
    struct pace pace;
    uint64_t scrub_booked_us; /* copy/scrub.c */
    struct disks disks;
    struct list roles;                        /* core/roles.c */
    struct file_watch *file_watch;            /* copy/control/file_watch.c */
    struct catalog_request *catalog_requests; /* core/catalog_change.c */
    struct list file_requests;                /* files/file_request.c */
    uint64_t expiry_us;                       /* files/expiry.c */
    /* Sessions pass SESSION_FILE up to files/file_session.c. */
    void (*file_call)(struct session *s, int socket,
                      const struct session_file *m);
    struct outcomes outcomes;
    struct in_step in_step;
    struct readers readers;
    unsigned writing_back; /* so many of them (copy/writeback.c) */
    struct folder *folder; /* directory/folder.c; NULL without -db-dir */
    bool db_dir_closed;    /* directory/folder.c could not open -db-dir yet. */
    struct unconnected unconnected; /* directory/unconnected.c */
    struct alias *aliases;          /* directory/aliases.c */
    struct list other_names;        /* hard_links.h */
    uv_timer_t move_timer;          /* while a database changes its group */
    void (*turn)(struct node *n);   /* wake.h */
    struct list awake;              /* databases to look at */
    struct list backlog;            /* the same, when a round has had no time */
    struct list after_sync; /* the same, when nobody waits for the log */
    struct list letters;    /* messages to ourselves */
    uv_idle_t idle;         /* runs while either is not empty */
    uv_timer_t timer;       /* for databases that asked to be woken */
    uint64_t timer_at_us;
    struct deadlines wake_times;  /* of those databases */
    struct image_pace image_pace; /* of all images, both ways */
    bool stopping, ready_said;
    bool sessions_closed, groups_stopped;
    uint64_t stop_at_us; /* sessions may finish until then */
    int exit_status;
    unsigned n_sessions; /* open connections of applications */
    uint64_t started_us;
    struct loop_meter loop_meter;
    struct pane *pane;           /* NULL: it has none */
    struct pane *monitor;        /* This serves -bind-monitor, or is NULL. */
    unsigned n_backups, n_scans; /* So many are under way. */
    struct list verifies;
    struct changes *changes;   /* It is NULL without -changes. */
    struct archiver *archiver; /* It is NULL without -archive. */
    /* All applications were last seen to be up then (core/applications.h). */
    uint64_t applications_up_us;
    struct pane_source pane_source;
    struct watch watch;
};

static inline struct database *database_after(const struct node *n,
                                              const struct list *link)
{
    return link->next == &n->databases
               ? NULL
               : LIST_ENTRY(link->next, struct database, link);
}

/* Declares `db`, which must stay in the node's list during its turn. This is
 * for the start, the stop and listings; core/catalog.h has the alternatives.
 * NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_database(db, n)                                               \
    for (struct database *db = database_after(n, &(n)->databases); db != NULL; \
         db = database_after(n, &db->link))
/* NOLINTEND(bugprone-macro-parentheses) */

/* Runs the node until it is told to stop. Returns the exit status. */
int node_run(const struct options *options);
/* Instead of a status: the process is to start once more. */
#define NODE_AGAIN (-1)

/* ---- db_env.c: the world as the deciding parts see it ---- */
/* Returns < 0 when there are no random numbers. */
int db_env_fill(struct node *n);

#endif
