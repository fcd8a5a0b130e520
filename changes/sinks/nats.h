/* The parts of marmot-nats: a connection (link.c), what the stream already has
 * (cursor.c), publishing (stream.c), and messages that the stream has lost
 * (tail.c).
 *
 *   link_open -> publish_lines, publish_lines, ... -> (failure) -> link_close
 *
 * Calls block. They return 0, or -1 with a message in link.why; the connection
 * must then be closed. */
#ifndef SINKS_NATS_H
#define SINKS_NATS_H

#include <nats/nats.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "changes/rows/line.h"
#include "changes/sinks/receipts.h"
#include "changes/sinks/subject.h"

#define ANSWER_MS 10000
#define ID_HEADER "Nats-Msg-Id"
#define SAFE_HEADER "Marmot-Safe"
#define FILTER_HEADER "Marmot-Filter"

struct nats_target {
    char *servers[16]; /* URLs without a path */
    int n_servers;
    bool tls;     /* a server is given as tls://, so all must use TLS */
    char *stream; /* NULL: core NATS */
    const char *db;
    char *tables;    /* the value of ?tables=; NULL: all */
    char filter[17]; /* its hash, the value of FILTER_HEADER */
    bool resumes;    /* this receiver has acknowledged events before */
};

struct link {
    const struct nats_target *target;
    natsConnection *nc;
    jsCtx *js;        /* NULL without a stream */
    size_t bytes_max; /* The maximum size of a message. */
    bool checked;     /* tail_check() has succeeded over this connection. */
    char why[500];
};

/* What the stream has of this database and filter. It outlives connections. */
struct cursor {
    bool current;  /* it was read over the present connection */
    uint64_t safe; /* the stream has every transaction up to this txid */
    /* The events after `safe` that the stream had when the program started, as
     * sorted struct stored_event. They are read only once: later, the stream
     * also has events that this program will not be given again. */
    struct buf stored;
    bool stored_known;
    /* The id of this filter's newest message. */
    char last_id[SUBJECT_ID_BYTES];
    uint64_t last_hash; /* The cursor_hash() of that message. */
};

/* ---- link.c ---- */

/* URL: nats://SERVER[,SERVER...][/STREAM][?...]. Returns 0, or -1 if the URL is
 * not valid. */
int target_parse(struct nats_target *t, const char *url, const char *db);
void target_free(struct nats_target *t);

/* Connects, and creates the stream if it is missing. */
int link_open(struct link *l, const struct nats_target *t);
void link_close(struct link *l);

/* Both describe a failure in l->why and return -1. */
int link_fail(struct link *l, const char *what, natsStatus status);
int link_fail_stream(struct link *l, const char *what, natsStatus status,
                     jsErrCode code);

/* ---- cursor.c ---- */

void cursor_init(struct cursor *c);
void cursor_close(struct cursor *c);

/* Reads the end of the stream. `next` is the next event to be sent. */
int cursor_read(struct cursor *c, struct link *l,
                const struct rows_place *next);

/* Returns true if the stream has this event. Call it once for each event: two
 * equal events need two stored messages. */
bool cursor_take(struct cursor *c, uint64_t txid, uint64_t hash);

/* Hashes an event without its timestamp and its number in the transaction,
 * which may differ between nodes. Returns 0 if the text is not an event. */
uint64_t cursor_hash(const char *line, size_t len);

/* ---- stream.c ---- */

int stream_open(struct link *l);

/* Sets *differs if the stream's message `sequence` is another event. A message
 * that was already consumed and deleted counts as the same event. */
int stream_compare(struct link *l, uint64_t sequence, uint64_t hash,
                   bool *differs);

/* Events that are being sent. publish_lines advances over those that are
 * stored, so a retry continues where the failure occurred. */
struct batch {
    const char *lines;
    size_t len;
    uint64_t txid; /* the transaction that the last event completes, or 0 */
};
int publish_lines(struct link *l, struct cursor *c, struct batch *b);

/* ---- tail.c ---- */

/* Loads the receipts, before any thread starts. `path` may be NULL. */
void tail_open(const char *path);
bool tail_has_receipts(void);
/* Publishes a gap for each database whose last messages the stream has lost.
 * Call it before publish_lines(). */
int tail_check(struct link *l);
/* Records a message of l->target->db that the stream has acknowledged. */
int tail_note(struct link *l, const struct rows_place *place, uint64_t sequence,
              uint64_t hash);
/* Makes a database's receipt durable, before the node learns of the delivery.
 */
void tail_save(const char *db);

#endif
