/* Holds a singleton's commit until its mirrored files are on a majority.
 *
 * A *ticket* is a reading of the node's clock. The node sends one to the mirror
 * of -files, which returns it once it has stored every file that was closed,
 * renamed or deleted before the ticket arrived. A transaction leaves the node
 * when a ticket from after its arrival has returned. Only one ticket is on its
 * way, so the transactions of a group commit share it. An idle mirror needs
 * none (mirror_watch.h).
 *
 * Small and large files are separate *lanes*, and each returns the ticket:
 *
 *            a commit has waited for -files-wait
 *   IN STEP ------------------------------------> BEHIND
 *           <------------------------------------
 *            a ticket returns in half that time
 *
 * No commit waits for a lane that is behind. A wait does not end while the node
 * lacks a majority, because the mirror could not commit either.
 *
 * A ticket does not cover a file that the mirror has exempted, such as a log.
 * A commit that passes one is counted like a commit that has stopped waiting.
 *
 * The commits of other programs on the active host, such as `marmot exec`, wait
 * in the role's database and in those that the singleton has written. */
#ifndef NODE_HOSTING_FILES_BARRIER_H
#define NODE_HOSTING_FILES_BARRIER_H

#include "node/node.h"
#include "wire/singleton_details.h"

#define FILES_HELD_MAX 32u

struct role;

/* Its times are those of now_us. */
struct files_barrier {
    uint64_t generation; /* The mirror of this instance takes tickets. */
    bool is_registered;  /* Its mirror has sent `wait_us`. */
    uint64_t wait_us;
    uint64_t asked_us;  /* This is the last ticket. */
    uint64_t outage_us; /* A majority was last missing then. */
    struct files_progress {
        uint64_t stored_us; /* The mirror has stored this ticket. */
        uint64_t behind_us; /* No commit has waited since then; or 0. */
    } lanes[FILES_LANES];
    struct uuid held[FILES_HELD_MAX]; /* The next answer wakes these. */
    unsigned n_held;
    uint64_t overtaken; /* So many commits have stopped waiting. */
};

/* Takes the report of the supervisor whose program runs. */
void files_barrier_note_supervisor(struct role *r,
                                   const struct singleton_details *details);

/* Handles SESSION_MIRROR, which arrives on the socket of the role's database.
 */
void files_barrier_request(struct session *s, const struct session_mirror *m);

/* This is db_env.await_files. */
enum stamp_result files_barrier_await(void *data, struct database *db,
                                      const struct proposal *p,
                                      uint64_t *until_us);

/* Returns true if a transaction waits for a mirror. */
bool files_barrier_holds(const struct node *n);

/* If commits have long stopped waiting, adds the cause to this host's report.
 */
void files_barrier_explain(const struct node *n, const struct role *r,
                           struct singleton_details *details);

#endif
