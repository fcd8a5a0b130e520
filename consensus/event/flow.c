/* Flow control for the entries that a leader sends.
 *
 * C-Raft decides which entries a server needs, and this file decides how many
 * are sent at once. Unacknowledged bytes are bounded, so that a lagging server
 * does not fill the memory with copies. No entry is sent twice on one
 * connection unless it was rejected: C-Raft treats a server with a slow disk as
 * unreachable, and would resend at every heartbeat.
 *
 *   end      the last index that C-Raft considers sent
 *   next     the last index actually sent, plus one
 *   acked    the last index that the server has acknowledged */
#include <string.h>

#include "base/clock.h"
#include "base/failpoint.h"
#include "consensus/event/server.h"

/* The limit of unacknowledged bytes for one server. */
#define WINDOW_BYTES (16u << 20)
/* C-Raft asks for a message with each new entry. A backlogged link gets one
 * at most this often. */
#define OVERTAKE_MS 50u

static struct flow *find(struct core *c, raft_id id)
{
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (c->flows[i].id == id) {
            return &c->flows[i];
        }
    }
    return NULL;
}

/* Finds or creates a server's flow. Flows of removed servers are reused. */
static struct flow *take(struct core *c, raft_id id)
{
    struct flow *f = find(c, id);

    for (unsigned i = 0; f == NULL && i < NODES_MAX; i++) {
        if (core_role(c, c->flows[i].id) < 0) {
            f = &c->flows[i];
            memset(f, 0, sizeof *f);
            f->id = id;
            f->lost = true;
        }
    }
    return f;
}

void flow_reset(struct core *c)
{
    memset(c->flows, 0, sizeof c->flows);
}

/* ---- requests from C-Raft ------------------------------------------------ */

void flow_append(struct core *c, const struct raft_message *m)
{
    const struct raft_append_entries *ae = &m->append_entries;
    struct flow *f = take(c, m->server_id);

    if (f == NULL) {
        return; /* there are as many slots as servers */
    }
    if (f->lost || ae->prev_log_index > f->end) {
        f->next = ae->prev_log_index + 1;
        f->acked = ae->prev_log_index;
        f->bytes = 0;
        f->probing = true;
        f->lost = false;
    }
    f->end = ae->prev_log_index + ae->n_entries;
    f->beat = true;
    if (ae->n_entries > 0) {
        f->snapshot = 0; /* The snapshot is installed or abandoned. */
    }
}

void flow_answered(struct core *c, raft_id id,
                   const struct raft_append_entries_result *result)
{
    struct flow *f = find(c, id);

    if (f == NULL || result->term != raft_current_term(&c->raft)) {
        return;
    }
    if (result->rejected != 0) {
        f->lost = true;
        return;
    }
    f->probing = false;
    while (f->acked < result->last_log_index && f->acked + 1 < f->next) {
        const struct raft_entry *e = entries_at(&c->log, ++f->acked);
        size_t len = e == NULL ? 0 : e->buf.len;
        f->bytes = f->bytes > len ? f->bytes - len : 0;
    }
    if (f->acked + 1 == f->next) {
        f->bytes = 0;
    }
}

/* If a server has not answered between two timeouts, the library sends it the
 * next entry only with a heartbeat. The library's own heartbeats do not ensure
 * an answer, because a timeout can be due for another server alone. */
void flow_beat_all(struct core *c)
{
    for (unsigned i = 0; core_leads(c) && i < NODES_MAX; i++) {
        struct flow *f = &c->flows[i];
        f->beat = f->beat || (f->id != 0 && !f->lost && !f->probing &&
                              f->snapshot == 0 && core_role(c, f->id) >= 0);
    }
}

/* ---- sending ------------------------------------------------------------- */

static void emit(struct core *c, const struct flow *f, raft_index prev,
                 unsigned n)
{
    const struct core_host_options *o = &c->host->options;
    struct raft_message m = {.type = RAFT_APPEND_ENTRIES, .server_id = f->id};
    struct raft_append_entries *ae = &m.append_entries;

    ae->term = raft_current_term(&c->raft);
    ae->prev_log_index = prev;
    ae->prev_log_term = prev == 0 ? 0 : core_term_of(c, prev);
    ae->leader_commit = raft_commit_index(&c->raft);
    ae->n_entries = n;
    if (n > 0) {
        /* The cast is safe, because the entries are only read. */
        ae->entries =
            (struct raft_entry *)(uintptr_t)entries_at(&c->log, prev + 1);
    }
    FAILPOINT_IF(n > 0, "raft.append");
    o->send(o->data, f->id, c->options.group, &m);
}

/* Returns how many of the next entries may be sent and fit in one message. */
static unsigned next_message(const struct core *c, const struct flow *f,
                             uint64_t *bytes)
{
    unsigned n = 0;

    *bytes = 0;
    while (f->next + n <= f->end && n < AE_ENTRIES_MAX) {
        const struct raft_entry *e = entries_at(&c->log, f->next + n);
        if (e == NULL || !rules_may_leave(c, f->next + n, e) ||
            (n > 0 && *bytes + e->buf.len > AE_BYTES_MAX)) {
            break;
        }
        *bytes += e->buf.len;
        n++;
    }
    return n;
}

static bool is_backlogged(const struct core *c, const struct flow *f)
{
    return c->options.is_backlogged != NULL &&
           c->options.is_backlogged(c->options.data, f->id);
}

/* This heartbeat overtakes entries, so it names one that the server has. */
static void beat_ahead(struct core *c, struct flow *f)
{
    uint64_t now = clock_ms();

    if (f->beat && now - f->overtook_ms >= OVERTAKE_MS) {
        f->overtook_ms = now;
        f->beat = false;
        emit(c, f, core_term_of(c, f->acked) != 0 ? f->acked : 0, 0);
    }
}

static void pump(struct core *c, struct flow *f)
{
    bool sent = false;
    uint64_t bytes;
    unsigned n;

    if (f->next > 1 && core_term_of(c, f->next - 1) == 0) {
        f->lost = true; /* The entry has been compacted. */
        return;
    }
    if (is_backlogged(c, f)) {
        beat_ahead(c, f);
        return;
    }
    if (!f->probing && f->next <= f->end && c->options.may_send != NULL &&
        !c->options.may_send(c->options.data, f->id)) {
        return;
    }
    while (!(f->probing && (sent || f->acked + 1 < f->next)) &&
           f->bytes < WINDOW_BYTES && !is_backlogged(c, f) &&
           (n = next_message(c, f, &bytes)) > 0) {
        emit(c, f, f->next - 1, n);
        f->next += n;
        f->bytes += bytes;
        sent = true;
    }
    if (f->beat && !sent) {
        emit(c, f, f->next - 1, 0);
    }
    f->beat = false;
}

void flow_pump(struct core *c)
{
    if (!core_leads(c) ||
        c->meta_write > store_durable(c->host->options.store)) {
        return;
    }
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (c->flows[i].id != 0 && !c->flows[i].lost) {
            pump(c, &c->flows[i]);
        }
    }
}

void core_send_waiting(struct core *c)
{
    flow_pump(c);
}

bool core_lacks_more(struct core *c, raft_id id, uint64_t bytes)
{
    const struct flow *f = find(c, id);

    if (f == NULL || f->lost || f->snapshot != 0) {
        return true;
    }
    for (raft_index i = f->next; i <= core_last(c); i++) {
        const struct raft_entry *e = entries_at(&c->log, i);
        if (e == NULL || e->buf.len > bytes) {
            return true;
        }
        bytes -= e->buf.len;
    }
    return false;
}

raft_index core_last_sent(struct core *c, raft_id id)
{
    const struct flow *f = find(c, id);

    return f == NULL || f->lost || f->probing || is_backlogged(c, f)
               ? 0
               : f->next - 1;
}

void core_tell_commit(struct core *c, raft_id id, raft_index match)
{
    struct flow *f = find(c, id);

    if (f != NULL && core_leads(c) && core_term_of(c, match) != 0) {
        emit(c, f, match, 0);
    }
}

/* ---- snapshots ----------------------------------------------------------- */

void flow_snapshot(struct core *c, raft_id id, raft_index index)
{
    struct flow *f = take(c, id);

    if (f != NULL) {
        f->snapshot = index;
    }
}
