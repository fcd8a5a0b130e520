/* The quality of the links between the members: how long a round trip takes,
 * how many members each one hears, and which one fails repeatedly.
 *
 * This steers the placement of leaders and some timing, and exposes clones.
 * Nothing that is committed depends on it.
 *
 * Idle traffic must not grow with the square of the number of replicas. Two
 * replicas therefore *stretch* their link: pings, reports and whatever else is
 * only repeated become rarer by a factor, which is the number of other
 * replicas. A replica then sends all of them together as much as it sends one
 * voter. Each side offers a factor in its reports and waits that much longer
 * for the other, and both send by the smaller offer. */
#ifndef CONSENSUS_LINKS_H
#define CONSENSUS_LINKS_H

#include <stddef.h>
#include <stdint.h>

#include "wire/link_report.h"

#define LINK_SAMPLES 8u

struct groups;
struct member;

/* What this node knows about one member. Only links.c changes it. */
struct link {
    /* These fields describe the current connection. */
    struct link_report report;
    uint64_t received_us; /* When the report arrived, or 0. */
    uint64_t sent_ms;
    uint64_t round_trips_us[LINK_SAMPLES]; /* A ring; 0 marks an empty slot. */
    unsigned samples;
    uint64_t first_ms; /* When the first report arrived. */
    unsigned offered;  /* The stretch in the last report that was sent, or 0. */

    bool witness;       /* From the last report on any connection. */
    uint64_t better_ms; /* It has heard more than this node since then, or 0. */
    uint64_t steady_ms; /* It has been heard since then, or 0. */
    unsigned failures;  /* Its recent failures while it led a shard. */
    uint64_t failed_ms;
    bool failing; /* The current outage has been counted. */
};

/* Sends the reports that are due, and follows the state of each link. */
void links_tick(struct groups *g);

/* Takes a PACKET_LINK from `m`. */
void links_receive(struct member *m, const void *bytes, size_t len);

/* Forgets what belonged to the last connection of `m`. */
void links_reset(struct member *m);

/* Records that `m` no longer leads a shard. This counts as a failure if the
 * member has fallen silent. */
void links_leader_lost(struct member *m);

/* Forgets the failures of `m`, because an operator wants it to lead. */
void links_forgive(struct member *m);

/* Returns true if `m` has failed repeatedly, and has not been back for long
 * enough to lead again. */
bool links_on_probation(const struct member *m);

/* Returns the factor by which repeated messages to `m` are rarer, at least 1.
 */
unsigned links_stretch(const struct member *m);

/* Returns true if `m` is this node, or is connected and has sent lately. */
bool links_is_heard(const struct member *m);

/* Returns true once the first report of this connection has arrived. */
bool links_has_reported(const struct member *m);

/* Returns true if `m` says that it is stopping or cannot write its log. */
bool links_is_unfit(const struct member *m);

/* Returns true if `m` is known to hear fewer members than this node does. */
bool links_hears_fewer(const struct member *m);

/* Returns true if `m` has said that it hears no majority of the voters. */
bool links_lacks_majority(const struct member *m);

/* Returns true if `m` has heard more members than this node for a while. */
bool links_hears_more(const struct member *m);

/* Returns for how long `m` has been heard without a pause. */
uint64_t links_steady_ms(const struct member *m);

/* Returns true if the connected process of `m` has certainly run after `us`,
 * which is a time of clock_us(). */
bool links_ran_after(const struct member *m, uint64_t us);

/* Returns the shortest recent round trip to `m`, or 0 if none is known. */
uint64_t links_round_trip_us(const struct member *m);
/* Returns the latest round trip to `m`, or 0 if none is known. */
uint64_t links_last_round_trip_us(const struct member *m);

#endif
