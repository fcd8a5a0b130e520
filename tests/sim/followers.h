/* Followers in a simulated run.
 *
 * Each node runs the product's member and source, and each follower the
 * product's decisions. This part replaces the threads, the connections and the
 * follower's file (followers.c), and checks the promises (check_followers.c).
 *
 * A *group* is the followers of one name, which share a token. */
#ifndef TESTS_SIM_FOLLOWERS_H
#define TESTS_SIM_FOLLOWERS_H

#include "follow/follower.h"
#include "tests/sim/sim.h"

struct follower_range;
struct model_db;

/* These do nothing unless the plan has followers. */
void followers_world_new(struct sim *s);
void followers_world_free(struct sim *s);
void followers_node_boot(struct sim_node *n);
void followers_node_bury(struct sim_node *n);
/* Reports a violation unless all followers catch up in a calm cluster. */
void followers_settle(struct sim *s);
/* Restarts the follower of the first database that is no relay. From now on it
 * dials only that node. */
void followers_restart_at(struct sim_node *n);

/* ---- follower_file.c: a follower's file in memory ------------------------ */

struct memory_content {
    struct file_state state;
    struct checksum hashes;
};

struct memory_file {
    struct memory_content visible, draft;
    bool has_draft;
};

extern const struct follower_storage memory_storage;

/* Gives the file this content, and forgets the draft. */
void memory_file_set(struct memory_file *f, const struct file_state *content);
void memory_file_close(struct memory_file *f);
/* Reads at most `max` pages that differ, for a relay. */
void memory_file_read(const struct memory_file *f, uint32_t max,
                      struct follower_range *r);

/* ---- check_followers.c --------------------------------------------------- */

struct follower_check;
struct follower_check *follower_check_new(void);
void follower_check_free(struct follower_check *c);

/* The file of a follower of `group` has the checksum `sum`, and is confirmed as
 * of `confirmed_us`. *position is the least place in the history of the name
 * that the file can have; it starts as 0, and never goes back. */
void check_follower_file(struct sim *s, unsigned group, uint64_t sum,
                         uint64_t confirmed_us, size_t *position);
/* A source sends content on a connection that it admitted at that time. */
void check_follower_served(struct sim *s, uint64_t token_id,
                           uint64_t admitted_us);
/* The operator began to create this token at that time. */
void check_follower_requested(struct sim *s, uint64_t token_id,
                              uint64_t since_us);
/* A source sends a state with the checksum `sum` to a follower of `group`. */
void check_follower_granted(struct sim *s, unsigned group, uint64_t token_id,
                            uint64_t sum);
/* A source tells a follower of `group` that its token has ended. */
void check_follower_ended(struct sim *s, unsigned group, uint64_t token_id);
/* Returns the id of the group's live token, or 0. */
uint64_t check_follower_token(const struct sim *s, unsigned group);
/* Returns the database that has the group's name, or NULL if none has pages. */
const struct model_db *check_follower_database(const struct sim *s,
                                               unsigned group);

#endif
