/* Publishes a gap for each database whose last messages the stream has lost.
 *
 * JetStream acknowledges a message before it syncs. After a power loss, the
 * stream either ends before an acknowledged sequence number, or has given that
 * number to another message. Retention, consumers and purges do neither.
 *
 * A stream loses only its tail, so all receipts are valid if the newest is. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "changes/sinks/nats.h"

/* In a NATS cluster, the stream's server can restart while the connection stays
 * open. A host does not reboot within this time. */
#define CHECK_MS 1000u

/* All threads share this state. tail_check() holds the mutex while it publishes
 * gaps, so that no later event overtakes them. */
static struct {
    pthread_mutex_t mutex;
    struct receipts receipts;
    uint64_t checked_ms; /* The last check succeeded at this time. */
    int file_error;      /* This error was printed last. */
} tail = {.mutex = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP};

/* Delivery continues without the file, for example on a full disk. */
static void report_file_error(int rv)
{
    if (rv != 0 && rv != tail.file_error) {
        fprintf(stderr,
                "marmot-nats: cannot keep receipts in the -changes directory: "
                "%s. Until you fix that, a restarted node cannot tell whether "
                "the stream has lost messages\n",
                strerror(-rv));
    }
    tail.file_error = rv;
}

void tail_open(const char *path)
{
    report_file_error(receipts_open(&tail.receipts, path));
}

bool tail_has_receipts(void)
{
    bool any;

    pthread_mutex_lock(&tail.mutex);
    any = tail.receipts.n > 0;
    pthread_mutex_unlock(&tail.mutex);
    return any;
}

int tail_note(struct link *l, const struct rows_place *place, uint64_t sequence,
              uint64_t hash)
{
    struct receipt r = {.txid = place->txid,
                        .sequence = sequence,
                        .hash = hash,
                        .time = time(NULL)};
    int rv;

    snprintf(r.db, sizeof r.db, "%s", l->target->db);
    memcpy(r.history, place->history, sizeof r.history);
    pthread_mutex_lock(&tail.mutex);
    rv = receipts_put(&tail.receipts, &r);
    pthread_mutex_unlock(&tail.mutex);
    return rv == 0 ? 0 : link_fail(l, "cannot keep a receipt", NATS_NO_MEMORY);
}

void tail_save(const char *db)
{
    const struct receipt *r;

    pthread_mutex_lock(&tail.mutex);
    r = receipts_find(&tail.receipts, db);
    if (r != NULL && tail.receipts.fd >= 0) {
        int rv = receipts_write(&tail.receipts, r);
        pthread_mutex_unlock(&tail.mutex);
        rv = rv == 0 && fdatasync(tail.receipts.fd) != 0 ? -errno : rv;
        pthread_mutex_lock(&tail.mutex);
        report_file_error(rv);
    }
    pthread_mutex_unlock(&tail.mutex);
}

static int mark_if_lost(struct link *l, struct receipt *r, uint64_t last)
{
    bool lost = r->sequence > last;
    int rv = lost || r->sequence == 0
                 ? 0
                 : stream_compare(l, r->sequence, r->hash, &lost);

    if (lost) {
        r->sequence = 0;
        report_file_error(receipts_write(&tail.receipts, r));
    }
    return rv;
}

/* `last` is the stream's last sequence number. */
static int mark_lost(struct link *l, uint64_t last)
{
    struct receipt *all = tail.receipts.all, *newest = all;
    int rv;

    for (size_t i = 1; i < tail.receipts.n; i++) {
        newest = all[i].sequence > newest->sequence ? &all[i] : newest;
    }
    rv = mark_if_lost(l, newest, last);
    for (size_t i = 0; rv == 0 && newest->sequence == 0 && i < tail.receipts.n;
         i++) {
        rv = mark_if_lost(l, &all[i], last);
    }
    return rv;
}

/* If another node has published later events meanwhile, the start of the loss
 * is unknown, and the gap covers everything up to those events. */
static int publish_gap(struct link *l, const struct receipt *lost)
{
    struct rows_place place = {.txid = lost->txid};
    struct cursor found = {.stored_known = true}, blank = {.current = true};
    char line[512];
    struct batch batch = {.lines = line};
    uint64_t since;

    memcpy(place.history, lost->history, sizeof place.history);
    if (cursor_read(&found, l, &place) != 0) {
        return -1;
    }
    since = found.safe < lost->txid ? found.safe : 0;
    batch.txid = found.safe < lost->txid ? lost->txid : found.safe;
    batch.len = (size_t)snprintf(
        line, sizeof line,
        "{\"op\":\"gap\",\"why\":\"the NATS stream lost messages that it had "
        "acknowledged\",\"ts_ms\":%" PRId64
        ",\"source\":{\"db\":\"%s\",\"since\":%" PRIu64 ",\"txid\":%" PRIu64
        ",\"row\":0,\"rows\":1,\"history\":\"%s\"}}\n",
        (int64_t)time(NULL) * 1000, lost->db, since, batch.txid, lost->history);
    if (publish_lines(l, &blank, &batch) != 0) {
        return -1;
    }
    fprintf(stderr,
            "marmot-nats: %s: stream %s lost acknowledged messages, so a gap "
            "was published up to txid %" PRIu64
            ". Give the stream three replicas to survive a power loss\n",
            lost->db, l->target->stream, batch.txid);
    tail_save(lost->db);
    return 0;
}

/* The receipt of each gap replaces the lost receipt. */
static int publish_gaps(struct link *l)
{
    const struct nats_target *own = l->target;
    struct nats_target other = *own;
    struct receipt r;
    int rv = 0;

    other.db = r.db;
    l->target = &other;
    for (size_t i = 0; rv == 0 && i < tail.receipts.n; i++) {
        r = tail.receipts.all[i];
        rv = r.db[0] != '\0' && r.sequence == 0 ? publish_gap(l, &r) : 0;
    }
    l->target = own;
    return rv;
}

static int check(struct link *l)
{
    jsStreamInfo *info = NULL;
    jsErrCode e = 0;
    natsStatus s = js_GetStreamInfo(&info, l->js, l->target->stream, NULL, &e);
    int rv;

    if (s != NATS_OK) {
        return link_fail_stream(l, "cannot use", s, e);
    }
    rv = mark_lost(l, info->State.LastSeq);
    jsStreamInfo_Destroy(info);
    return rv != 0 ? rv : publish_gaps(l);
}

int tail_check(struct link *l)
{
    int rv = 0;

    pthread_mutex_lock(&tail.mutex);
    if (l->js != NULL && tail.receipts.n > 0 &&
        (!l->checked || clock_ms() - tail.checked_ms > CHECK_MS)) {
        rv = check(l);
        tail.checked_ms = rv == 0 ? clock_ms() : 0;
    }
    pthread_mutex_unlock(&tail.mutex);
    l->checked = rv == 0;
    return rv;
}
