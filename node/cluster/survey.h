/* The event loop of a node that belongs to no cluster yet.
 *
 * In each round it looks a list of names up, connects to every address, sends
 * one packet and takes one answer. -peers and -join differ in those packets,
 * and in what they conclude. All events come from survey_run(). */
#ifndef NODE_CLUSTER_SURVEY_H
#define NODE_CLUSTER_SURVEY_H

#include "consensus/transport/address.h"
#include "consensus/transport/conn.h"
#include "node/options/peer_addresses.h"

struct survey;

struct survey_events {
    /* A connection to places.at[place] is ready. Send the question on it. */
    void (*ask)(struct survey *s, struct conn *conn, unsigned place);
    /* The survey closes the connection afterwards. */
    void (*answered)(struct survey *s, struct conn *conn,
                     const struct packet *packet);
    /* Something listens at that address, but has not answered. */
    void (*failed)(struct survey *s, struct conn *conn, int code,
                   const char *why);
    /* Call survey_again() or survey_stop(). */
    void (*round_ended)(struct survey *s);
    /* Another node asks. Returns true if an answer was queued. This is called
     * only after survey_listen(). */
    bool (*asked)(struct survey *s, struct conn *conn,
                  const struct packet *packet);
};

struct survey {
    /* The user sets these before survey_open(). Pointers are borrowed. */
    const struct survey_events *events;
    void *data;
    const char *names;       /* See peer_addresses.h. */
    struct secrets *secrets; /* NULL for plain connections. */
    bool insecure;           /* See transport_options. */
    unsigned patience_ms;    /* An address has this long to answer. */
    bool plain_fallback; /* Where TLS fails, retry without it if permitted. */

    /* The user may read these. */
    struct peer_addresses places;
    uint64_t
        reached;    /* Bit i is set if places.at[i] was asked in this round. */
    unsigned round; /* The first round has number 1. */
    bool stopped;

    uv_loop_t loop;
    struct conn_set conns;
    uv_tcp_t listeners[ADDRESS_FOUND_MAX];
    unsigned n_listeners;
    uv_prepare_t flush;
    uv_timer_t timer; /* It begins a round, or ends the wait for a lookup. */
    struct detached *lookup; /* It is NULL unless a lookup is under way. */
    bool awaits_lookup;      /* The round has not dialled yet. */
    bool has_found;          /* No round has used `found` yet. */
    struct peer_addresses found;
    unsigned open; /* This many questions of this round await an answer. */
};

void survey_open(struct survey *s);

/* Accepts questions at `bind`. Returns 0 or one of libuv's codes. */
int survey_listen(struct survey *s, const char *bind);

/* Begins the first round, and returns after survey_stop(). */
void survey_run(struct survey *s);

/* Begins the next round after `ms`. Does nothing while a round is under way. */
void survey_again(struct survey *s, unsigned ms);

void survey_stop(struct survey *s);
void survey_close(struct survey *s);

/* Describes an answer that does not admit this node: a refusal, or the request
 * to ask again. */
void survey_describe(const struct packet *answer, char *text, size_t size);

#endif
