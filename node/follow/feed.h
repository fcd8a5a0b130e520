/* A follower is a node without Raft. It has one shard, whose state machine
 * takes the feed of a source (follow/message.h) in place of a log. Everything
 * behind the state machine treats it as a read-only replica.
 *
 *   feed.c        applies the feed, and sends the node's requests
 *   placement.c   decides what becomes of a file whose database has left
 *   saved_state.c remembers which files may be overwritten
 *   age.c         finds the oldest copy
 *
 * These have no socket or timer, so the simulation runs them unchanged. */
#ifndef NODE_FOLLOW_FEED_H
#define NODE_FOLLOW_FEED_H

#include "follow/message.h"
#include "node/follow/saved_state.h"
#include "node/node.h"

struct follower_feed {
    struct node *node;
    /* It is called only while connected, and must not call the feed. */
    void (*send)(void *data, const struct follower_message *m);
    void *data;
    struct follower_state_file saved;
    /* A copy of release 1.3.0 has this hash of its cluster and database. */
    uint64_t released_lineage;

    enum : uint8_t {
        FEED_OFFLINE,
        FEED_GREETED,
        FEED_LISTING,
        FEED_LISTED
    } state;
    uint64_t connected_us;
    bool has_gone_back; /* A record of this list is older than its copy. */
    bool has_ended;     /* The source has said that the token has ended. */
    /* The source has refused all pages from the first to the second time. */
    uint64_t refused_us, last_refused_us;
    size_t
        unweighed_bytes; /* So much has come since the backlog was weighed. */
};

/* The time of a copy that is not known to have had any state is 0. */
struct follower_age {
    uint64_t fresh_us; /* Every copy has all that was committed before then. */
    /* The oldest copy, unless all are equally fresh. The name is borrowed. */
    const char *name;
    struct database *db; /* It is NULL if that database is not hosted. */
    unsigned behind;     /* So many copies lack commits. */
    unsigned failed;     /* So many of those need an operator. */
};

/* ---- feed.c ---- */

/* Gives `o` the settings of a follower. The caller adds its paths. */
void follower_options_init(struct options *o);
/* Call this after events_init(), and before any database is attached. It sets
 * n->feed, and reads the saved state. */
void follower_feed_init(struct follower_feed *f, struct node *n,
                        void (*send)(void *data,
                                     const struct follower_message *m),
                        void *data);
/* Call this when the node has closed its files, and before it frees them. */
void follower_feed_close(struct follower_feed *f);

/* Returns true once the files that the start has found are scanned. Connect
 * only afterwards. */
bool follower_feed_is_prepared(struct follower_feed *f);
void follower_feed_connected(struct follower_feed *f);
void follower_feed_disconnected(struct follower_feed *f);
/* Takes any valid message but SOURCES and REFUSED. Returns false if the message
 * is out of place; the caller must then disconnect. */
[[nodiscard]] bool follower_feed_receive(struct follower_feed *f,
                                         const struct follower_message *m);
/* Call this twice a second. */
void follower_feed_tick(struct follower_feed *f);

/* Lets a relay accept this token, or none if it is NULL. */
void follower_feed_set_token(struct follower_feed *f,
                             const struct follower_token *token);

/* ---- placement.c ---- */

/* Returns true if the file holds nothing but a state that the cluster has had.
 */
bool follower_may_discard(const struct database *db);
/* The cluster may have lost commits that the file has. This unbinds the file,
 * which is then saved unless it has the content of the next record. */
void follower_distrust(struct follower_feed *f, struct database *db);

/* Wakes the database whose file has the path that `m` needs, if there is one.
 */
void follower_wake_occupant(struct node *n, const struct machine_db *m);

/* ---- age.c ---- */

/* Returns true if the copy needs an operator. NULL stands for a database that
 * the follower cannot host. */
bool follower_has_failed(const struct database *db);
struct follower_age follower_age_find(struct node *n);

#endif
