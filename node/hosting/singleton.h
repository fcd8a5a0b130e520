/* The node's part of `marmot run -singleton` (wire/singleton.h).
 *
 * The node shows the role and the host's fitness to the local supervisors,
 * and proposes the changes that they ask for. singleton_fence.h refuses the
 * writes of former instances. The node has no timer, and the role is not lost
 * when it restarts.
 *
 * A supervisor repeats its request a few times a second. The node wakes it
 * sooner when the role changes, or when the host has become current. */
#ifndef NODE_HOSTING_SINGLETON_H
#define NODE_HOSTING_SINGLETON_H

#include <sys/stat.h>

#include "node/node.h"

/* What the node knows about a role's supervisor and program on this host. */
struct role_supervisor {
    uint64_t generation; /* The last program belongs to this generation. */
    struct uuid origin;  /* The program has this uuid in its environment. */
    struct uuid db;      /* This database had the role at the last report. */
    uint64_t reported_us;
    uint64_t running_until_us;  /* Its supervisor speaks for the host. */
    uint64_t active_until_us;   /* The program may get traffic. */
    uint64_t renaming_until_us; /* The program is not restarted before then. */
    uint64_t unfit_since_us;    /* This is 0 while the host is fit. */
    uint64_t proof_until_us;    /* The supervisor waits to be current. */
    uint64_t log_full_until_us; /* The Raft log was full a moment ago. */
    bool knows_of_stop; /* The supervisor was woken because the node stops. */
    bool short_lease;   /* The supervisor may be counting a short lease. */
    bool read_only;     /* The program has lost a connection for writes. */
    struct stat denied; /* It was refused the file with these attributes. */
};

/* Answers SESSION_SUPERVISOR. The caller has checked the
 * user's permissions. */
void singleton_request(struct session *s, const struct session_message *m);

/* Wakes the supervisors that have news. Call it in each turn of the loop. */
void singleton_step(struct node *n);

/* Returns true if a companion has sent that message. It also watches units on
 * the host of a read-only replica, which never takes the role. */
bool singleton_is_companion(const struct session_message *m);

/* Returns true while a stopping node waits for the active supervisors of this
 * host to get a long lease. */
bool singleton_delays_stop(struct node *n);

/* Call these when any session is refused because its file was replaced, or
 * because its user may not write the file. */
void singleton_file_moved(const struct session *s);
void singleton_write_denied(const struct session *s);
/* Call this when any session begins to rename its database. */
void singleton_renames(const struct session *s);

/* Returns true if a role waits for `db` to be enrolled, even without a file. */
bool singleton_awaits_database(const struct database *db);

#endif
