/* -publish: one node of the cluster delivers a database's events to a receiver.
 *
 *   WAITS --no node with a lower id reports for 3 s--> PUBLISHES
 *     ^                                                    |
 *     +--- such a node publishes, or the program exits ----+
 *
 * Each second, a node reports to its peers what it offers to publish, what it
 * is publishing, and which txid was acknowledged. Every node stores that txid
 * and resumes from it. If two nodes publish during a partition, they send the
 * same events with the same ids. A node that lacks the next events stays silent
 * while another node offers to publish, and so does a node that keeps failing.
 *
 * A publisher without events to deliver falls asleep after some seconds, keeps
 * its role, and is no longer mentioned. New events wake it, and so does a peer
 * that may be about to take over. */
#ifndef NODE_PUBLISH_H
#define NODE_PUBLISH_H

#include "changes/rows/line.h"
#include "node/changes/backlog.h"
#include "node/changes/changes_internal.h"
#include "node/changes/sink.h"

#define SILENT_US 3000000u /* An offer ends after this much silence. */
/* A node waits this long for a peer that may have the missing events. */
#define HOLE_WAIT_US 10000000u
#define FINISHED_MAX 4096u

/* publish_handover.c owns this state. */
struct publish_handover {
    bool declines; /* This node leaves the events to the others. */
    /* These count the failed attempts of this turn, and the failed turns. */
    unsigned failures, turns;
};

/* publish_drain.c owns this state. */
struct publish_drain {
    enum { DRAIN_NONE, DRAIN_WAITING, DRAIN_DONE } state;
    /* This many transactions remain, and their number last fell then. */
    uint64_t transactions, progress_us;
};

/* One value of -publish. */
struct receiver {
    struct sender sender;
    uint64_t hash;       /* This is the hash of the URL. */
    struct list open;    /* These publishers have a sink. */
    struct list waiting; /* These publishers wait for a slot. */
    unsigned n_open;
    unsigned failures; /* This many attempts in a row have failed. */
    /* This ring has the latest delivered backlogs. A peer that returns learns
     * from it that it need not send them again. */
    struct finished {
        struct uuid db;
        uint64_t txid;
        bool asked; /* The next report includes it. */
    } finished[FINISHED_MAX];
    uint64_t n_finished;
};

struct publishing {
    uv_timer_t timer; /* publish_slots.c uses this timer. */
    struct hash_table by_database;
    struct hash_table backlogs; /* The key is the name of the database. */
    uint64_t drops;             /* This is the highest number of a backlog. */
    struct list publishers, awake;
    struct list failed;  /* Every publisher with `why` or `lost` is here. */
    struct list unsaved; /* The files of these publishers are out of date. */
    struct list round;   /* All publishers, in the order of their next check. */
    unsigned epoch;      /* This was node.peer_epoch at the last tick. */
    struct publish_drain drain;
    unsigned n_receivers;
    struct receiver receivers[];
};

/* Delivers the events of one database to one URL. */
struct publisher {
    struct list link; /* in publishing.publishers */
    /* These are links in the lists of struct publishing. */
    struct list awake, failed, unsaved, round;
    struct list slot; /* in a list of the receiver */
    struct hash_link by_database;
    struct receiver *receiver;
    bool leads;        /* This node delivers the events. */
    bool announced;    /* It has been reported to the peers. */
    uint64_t sleep_us; /* It stays awake until this time. */
    /* The sink was opened and last used at these times. */
    uint64_t opened_us, used_us;
    struct node *node;
    struct uuid db;
    struct backlog *backlog; /* It is NULL unless the database was dropped. */
    uint64_t end_us; /* A delivered backlog is reported until this time. */
    bool is_awaited; /* Events of a later database wait for this backlog. */
    uint64_t held_until_us; /* A peer has an earlier backlog of this name. */
    const char *url;
    char shown[PANE_SINK_TEXT]; /* the URL without secrets */
    uint64_t hash;              /* This is the hash of the URL. */
    /* The receiver has acknowledged the events up to this txid. */
    uint64_t safe;
    /* `safe` is valid. Otherwise all stored events are to be sent. */
    bool begun;
    uint64_t noted; /* The .sent file has this value of `safe`. */
    /* A node with a lower id last reported at this time, or this publisher woke
     * up and began to listen for one. */
    uint64_t lower_us;
    /* Node `other` reported at `other_us` that it is publishing. */
    uint64_t other, other_us;
    struct sink *sink; /* It is NULL unless the publisher has a slot. */
    uint64_t peer_us;  /* when another node last offered to publish; 0: never */
    /* This node lacks the events after `safe` up to this txid, and leaves them
     * to the other nodes. It is 0 if the node offers to publish. */
    uint64_t hole;
    uint64_t gap_upto; /* the last hole that was passed for a strict receiver */
    uint64_t passed; /* The last hole that no peer filled ends at this txid. */
    struct publish_handover handover;
    uint64_t not_before_us, delay_us;
    /* The program may be silent for this long; 0 means -publish-timeout. */
    uint64_t patience_us;
    /* `mark` was the newest txid at `mark_us`. The two measure the lag. */
    uint64_t mark, mark_us;
    /* This many transactions were deleted before they were delivered. */
    uint64_t lost;
    uint64_t lost_upto; /* `lost` is counted up to this txid. */
    /* This describes the last failure, until the next acknowledgment. */
    char why[PANE_SINK_TEXT];
    char name[DB_NAME_MAX + 1];
    char history[ROWS_HISTORY_BYTES];
};

/* Returns NULL before publish_open() and after changes_stop(). */
static inline struct publishing *publishing(const struct node *n)
{
    return n->changes != NULL ? n->changes->publishing : NULL;
}

void publish_tick(struct node *n);
/* The database has new events. */
void publish_wake(struct node *n, const struct uuid *db);
/* Implements pane_source.sinks. */
void publish_status(struct node *n, const char *name, uint32_t limit,
                    void (*each)(void *arg, const struct pane_sink *sink),
                    void *arg);
/* Creates changes.publishing unless it exists. */
void publish_open(struct node *n);
/* Makes the receiver's publisher of a dropped database read from `b`. */
void publish_take_backlog(struct receiver *r, struct backlog *b);

/* ---- publisher.c ---- */

/* Returns NULL if there is none. `hash` is that of the URL. */
struct publisher *publish_find(struct node *n, const struct uuid *db,
                               uint64_t hash);
void publish_is_safe(struct publisher *p, uint64_t txid);
/* Returns true if this node has events that the receiver has not acknowledged.
 */
bool publish_has_events(const struct publisher *p);
/* Returns true if only the gap of a drop is undelivered, and no events wait for
 * it. A receiver that takes a copy after each gap may never accept this one. */
bool publish_lacks_only_drop(const struct publisher *p);
struct lines_shown publish_stored(const struct publisher *p);
void publish_keep_awake(struct publisher *p);
void publish_save_later(struct publisher *p);

/* ---- publish_backlog.c ---- */

/* Continues to deliver the events of a dropped database. Requires -publish.
 * Numbers `b`, and returns the result of backlog_create(). */
int publish_dropped(struct node *n, struct backlog *b);
void publish_load_backlogs(struct node *n);
/* The last publisher to leave frees the backlog. */
void publish_leave_backlog(struct publisher *p);
/* Returns the publisher of the oldest undelivered backlog that `p` must wait
 * for, or else `p`. */
const struct publisher *publish_first_in_line(const struct publisher *p);
/* Ends the pause of that backlog when `p` first has events. */
void publish_hurry_first_in_line(const struct publisher *p);

/* ---- publish_drain.c ---- */

/* Lets a stopping node continue once its events are delivered or overdue. */
void publish_step_drain(struct node *n);

/* ---- publish_handover.c ---- */

void publish_note_failure(struct publisher *p);
/* Some node has delivered events. */
void publish_note_progress(struct publisher *p);
/* A peer has offered to publish. */
void publish_note_offer(struct publisher *p);
/* Updates handover.declines. */
void publish_step_handover(struct publisher *p);

/* ---- publish_peers.c ---- */

void publish_report(struct node *n);
/* Remembers the position of a delivered backlog. */
void publish_note_finished(const struct publisher *p);

/* ---- publish_position.c ---- */

void publish_read_safe(struct publisher *p);
void publish_write_safe(struct publisher *p);
void publish_save_for(struct node *n, uint64_t us);

/* ---- publish_slots.c ---- */

/* Asks for a slot, if the publisher leads and has events to deliver now. */
void publish_request(struct publisher *p);
void publish_share_slots(struct receiver *r);
/* Calls publish_share_slots from the loop. */
void publish_share_soon(struct publisher *p);

/* ---- publish_run.c ---- */

/* Logs the unacknowledged events of a database that leaves this node. */
void publish_report_abandoned(struct node *n, const struct capture *c);
/* Makes this node the one that delivers the events. */
void publish_lead(struct publisher *p);
/* Returns true if only the gap for a drop remains, and it is not a hole. */
bool publish_is_at_drop(const struct publisher *p);
/* Opens the sink, which takes a slot. */
void publish_start(struct publisher *p);
void publish_close_sink(struct publisher *p);
/* Delays the next publish_start, for longer each time. */
void publish_back_off(struct publisher *p);
/* Tells the receiver of the hole that ends at `txid`, and continues. */
void publish_pass(struct publisher *p, uint64_t txid);
/* Leaves the events to the other nodes. */
void publish_stop(struct publisher *p);
/* Terminates a program that hangs, so that it is restarted. `oldest` is the
 * first txid whose events are still stored. */
void publish_watch(struct publisher *p, uint64_t oldest);

#endif
