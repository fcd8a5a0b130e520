/* What the files of followers.h share.
 *
 * A *group* is the followers that share a token. The first group is a relay and
 * a follower that dials either this relay or a member. The second is
 * FOLLOWER_ALONE. */
#ifndef TESTS_SIM_FOLLOWERS_INTERNAL_H
#define TESTS_SIM_FOLLOWERS_INTERNAL_H

#include "follow/source.h"
#include "node/follow/feed.h"
#include "node/follow/member.h"
#include "pane/follow_tokens.h"
#include "tests/sim/check_grants.h"
#include "tests/sim/followers.h"

#define FOLLOWERS 3u
#define GROUPS 2u
#define SINGLE_FILE "copy"

struct connection;

struct sim_source {
    struct sim_node *owner; /* It is NULL while the source is down. */
    uint64_t step_us;       /* The next step is due then, or it is 0. */
    struct follower_queue queue;
    struct follower_source source;
    struct follower_member member;
};

/* A database file of a follower, as the last check has seen it. */
struct seen_copy {
    char path[FACT_TEXT_BYTES];
    struct inode *parts[FILE_PARTS];
    uint64_t sum;             /* It is 0 while the path has no content. */
    const struct lineage *of; /* It is NULL unless only one can be meant. */
    uint64_t since_us; /* The cluster had this content no earlier than then. */
    bool may_be_empty;
};

/* check_followers.c owns these fields. */
struct follower_check {
    struct seen_copy *copies;
    unsigned n_copies;
    uint64_t names_version, fresh_us;
    uint64_t *least_txids; /* The follower has shown these, by lineage. */
    unsigned n_txids;
    unsigned n_saved;
    unsigned n_imports; /* So many received imports may still save a copy. */
};

struct sim_follower {
    struct sim_node host;
    unsigned group;
    bool is_directory;
    struct follower_feed feed;
    struct sim_source *source; /* It is NULL unless this is a relay. */

    /* The token in its file, as the follower has parsed it. */
    struct follower_token token;
    char database[DB_NAME_MAX + 1];
    uint64_t token_us; /* It has had this token since then. */

    uint64_t power_cut_us; /* The host has booted just after this time. */
    bool is_dialing;
    struct connection *connection; /* It is NULL while the follower waits. */
    uint64_t heard_us;
    struct sim_source *only; /* If this is set, the follower dials no other. */

    struct follower_check check;
};

struct sim_followers {
    bool is_disturbed;
    size_t history_bytes, commit_bytes_max; /* The sources have these limits. */
    struct sim_source sources[SIM_NODES_MAX + 1]; /* The last is the relay's. */
    struct sim_follower all[FOLLOWERS];
    struct connection *connections;
    /* The operator's request for each group, and the life of its node. */
    struct token_order {
        struct sim_node *node;
        uint64_t life, since_us;
        char names[FOLLOWER_NAMES_BYTES];
        struct pane_token_request request;
    } orders[GROUPS];
    struct grants *grants;
};

static inline bool followers_are_faulty(const struct sim *s)
{
    return s->faulty || s->followers->is_disturbed;
}

/* ---- follower_links.c ---- */

void source_open(struct sim_source *source, struct sim_node *owner);
/* Call this when no job of the owner runs any more. */
void source_close(struct sim_source *source);

void link_connect(struct sim_follower *f, struct sim_source *source);
/* The callback of follower_feed_init(). */
void link_send(void *follower, const struct follower_message *m);
/* Does nothing without a connection. */
void link_disconnect(struct sim_follower *f);
/* Gives up a connection that is of no use, and injects the links' faults. */
void link_tick(struct sim_follower *f);
void links_free(struct sim_followers *w);

/* ---- check_followers.c ---- */

/* The follower is about to take this message. */
void check_follower_receives(struct sim_follower *f,
                             const struct follower_message *m);
/* Checks what a reader of each file would see now. */
void check_follower_files(struct sim_follower *f);
/* Call this after check_follower_files(), while the follower runs. */
void check_follower_age(struct sim_follower *f);
/* The files may go back once. */
void check_follower_power_cut(struct sim_follower *f);
/* Returns true if the follower has exactly the databases of its token, and has
 * been confirmed after `since_us`. Otherwise `why` says what differs. */
bool check_follower_converged(struct sim_follower *f, uint64_t since_us,
                              char why[TEXT_MAX]);
void check_follower_close(struct sim_follower *f);

#endif
