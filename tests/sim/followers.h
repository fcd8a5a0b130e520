/* Followers in a simulated run: of tests/sim/sim.h, whose members have all
 * faults, or of tests/sim/directory/run.h, whose programs rename and replace
 * files.
 *
 * Each follower is the product's node without Raft, on a host of its own. Each
 * member and relay runs the product's source. These parts are replaced:
 *
 *   followers.c        the process around the feed, and the operator
 *   follower_links.c   the source's thread, and the connections
 *
 * So there is no TLS, marker file or monitor. The simulated file system has no
 * subdirectories, and a power cut keeps all changes of names (fs.h).
 *
 * check_grants.c records what the cluster has had and what each token grants.
 * check_followers.c compares the followers' files and ages with that record. */
#ifndef TESTS_SIM_FOLLOWERS_H
#define TESTS_SIM_FOLLOWERS_H

#include "tests/sim/sim.h"

/* This follower shares its token with no other. */
#define FOLLOWER_ALONE 2u

/* These do nothing unless the plan has followers. */
void followers_world_new(struct sim *s);
void followers_world_free(struct sim *s);
void followers_node_boot(struct sim_node *n);
void followers_node_bury(struct sim_node *n);
/* A member has applied this entry. */
void followers_applied(struct sim_node *n, unsigned shard, uint64_t index,
                       struct piece entry);
/* Followers have faults while the run has them, and from this call on. */
void followers_disturb(struct sim *s);
/* Ends those faults. Reports a violation unless each follower then gets exactly
 * the databases of its token. */
void followers_settle(struct sim *s);

/* Returns NULL if no follower has this letter (fs.h). */
struct sim_node *followers_host(struct sim *s, char letter);
/* The follower has changed its disk, and may die at this very point. */
void followers_moment(struct sim_node *host);

/* Restarts FOLLOWER_ALONE. From now on it dials only that member. */
void followers_restart_at(struct sim_node *n);

#endif
