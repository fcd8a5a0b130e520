/* The rules by which a supervisor takes, keeps and gives up the singleton role
 * (wire/singleton.h). Pure: the caller provides the clock and the messages.
 *
 *   VACANT or expired --standby takes--> HELD --switchover--> REQUESTED
 *      ^                                  | ^--no standby--------+ |
 *      +--------holder releases-----------+                        | accepts
 *      +--------holder releases------------------ LEAVING <--------+
 *
 * Only a fit host takes or accepts the role. A holder requests a switchover
 * itself if it is unfit, lacks space for its files, or cannot make the program
 * start or work. It therefore keeps the role if no other host can do better.
 *
 * The holder counts its lease from the time at which it asked for a renewal.
 * A standby counts from the later time at which it saw that renewal, and takes
 * the role by compare-and-swap, which fails if there is a newer one. So the
 * holder's lease ends first, and hosts never compare their clocks.
 *
 * During maintenance, a host takes the role only for `marmot exec` (tools.h).
 *
 * A holder that has lost its majority may have files that it could not store.
 * If a standby has just started or has been cut off, it therefore leaves the
 * role to the last holder's host for a while.
 *
 * Each renewal states whether its lease is short or long, as the node advises.
 * A renewal can be committed without the holder learning it, so the holder
 * counts a short lease as soon as it has proposed one. */
#ifndef HOSTING_ROLE_CANDIDATE_H
#define HOSTING_ROLE_CANDIDATE_H

#include "wire/session.h"

struct candidate {
    uint64_t instance;             /* Random, and not 0. */
    struct session_singleton seen; /* The node's last answer. */
    uint64_t lease_seen_us;        /* When the last renewal was first seen. */
    uint64_t phase_seen_us;        /* When the present phase was first seen. */
    uint64_t proposed_us;          /* The last change of `seen` was proposed. */
    /* The last generation for which the program was started, or 0. */
    uint64_t generation;
    uint64_t lease_end_us; /* That generation's lease ends then. */
    /* The last generation in which the role named another node, or 0. Every
     * takeover from another node sets it, even if this host was down before. */
    uint64_t foreign_generation;
    uint64_t shortened_us; /* A short lease has been undecided since; or 0. */
    bool wants_short;      /* The node advises a short lease. */
    bool running;          /* A process of that generation may still exist. */
    bool started;          /* Its program no longer waits for the write lock. */
    bool lacks_program;    /* The program could not start or work here. */
    bool has_failed_here;  /* It did not work at its last start here. */
    bool failing;          /* It runs here, but a restart did not help it. */
    bool lacks_files;      /* The directories of -files are not current. */
    bool lacks_space;      /* The disk of one of them takes no writes. */
    uint64_t taken_us;     /* When the present generation was first seen. */
    uint64_t stalled_until_us; /* A start on this host has taken too long. */
    uint64_t answered_us;      /* The node last answered then. */
    uint64_t
        yields_until_us; /* The last holder's host comes first until then. */
    bool has_files;      /* The supervisor has -files. */
    bool wants_tools;    /* A tool waits for the role, or has it. */
    bool runs_tools;     /* The tools take the place of the program. */
    bool exiting;        /* The supervisor wants the role no longer. */
};

/* Records an answer of the node. */
void candidate_observe(struct candidate *c,
                       const struct session_singleton *seen, uint64_t now_us);

/* Returns true, and fills *next, if a change of the role is to be proposed. */
[[nodiscard]] bool candidate_propose(struct candidate *c, uint64_t now_us,
                                     struct singleton *next);
/* Returns what candidate_propose() would return. */
bool candidate_has_proposal(const struct candidate *c, uint64_t now_us);

/* While the program runs on some host and its lease is renewed, returns the
 * time until which only a new answer needs attention. Otherwise returns 0. */
uint64_t candidate_rests_until_us(const struct candidate *c);

/* Returns true if the last answer names this supervisor as the holder. */
bool candidate_holds(const struct candidate *c);

/* Returns true if this host has lately failed to start the program in time, and
 * no host has succeeded since. It then accepts no switchover. */
bool candidate_has_stalled(const struct candidate *c, uint64_t now_us);

/* Returns true if the program is to be started now, and sets c->running. The
 * caller clears that flag when all of the program's processes have exited. */
bool candidate_start(struct candidate *c, uint64_t now_us);

/* While c->running, the program must get SIGTERM and SIGKILL at these times. */
uint64_t candidate_terminate_at_us(const struct candidate *c);
uint64_t candidate_kill_at_us(const struct candidate *c);

#endif
