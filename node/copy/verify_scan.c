/* The verification of one node's copy.
 *
 * The node keeps a hash per page, and every transaction of the log carries the
 * checksum after it, which is the XOR of them: so the hashes are the same on
 * all nodes at a position. A verification is therefore a scrub (scrub.c) of one
 * snapshot at full speed: a page that does not match its hash is corrupt here,
 * whatever the other nodes have, and is repaired. */
#include "node/copy/verify_scan.h"

#include <stdlib.h>

#include "base/out_of_memory.h"
#include "node/copy/consistent_read.h"
#include "node/copy/scrub.h"
#include "node/core/group_state.h"
#include "node/core/send.h"
#include "node/node.h"
#include "replication/database.h"
#include "wire/page.h"
#include "wire/verify.h"

#define SCANS_MAX 4u
#define CHUNK_BYTES 1048576u

struct scan {
    struct consistent_read read;
    uint64_t peer; /* This is the id of the requesting node. */
    struct verify_answer answer;
    /* These hold the result of the last chunk. */
    struct image_found found;
    uint32_t numbers[CHUNK_BYTES / PAGE_SIZE_MIN];
};

static void tell(struct node *n, uint64_t peer, unsigned group,
                 const struct verify_answer *a)
{
    struct buf out;

    buf_init(&out, PACKET_BYTES_MAX);
    if (n->groups != NULL && verify_answer_encode(a, &out) == 0) {
        send_to_node(n, peer, MESSAGE_VERIFY_ANSWER, group, &out);
    }
    buf_close(&out);
}

static struct scan *scan_of(struct consistent_read *r)
{
    return LIST_ENTRY(r, struct scan, read);
}

/* The requester gives up on a node that stays silent. */
static void tell_progress(struct consistent_read *r)
{
    struct scan *s = scan_of(r);

    tell(r->node, s->peer, r->db->group, &s->answer);
}

static void on_closed(struct consistent_read *r, int rv)
{
    struct scan *s = scan_of(r);
    struct verify_answer *a = &s->answer;

    if (rv != 0) {
        a->state = VERIFY_BUSY;
    }
    tell(r->node, s->peer, r->db->group, a);
    if (a->state == VERIFY_DONE && a->damaged > 0) {
        /* The scrub finds the pages that the answer does not list. */
        copy_pages_corrupt(r->db, a->listed, a->n_listed);
        scrub_restart(r->db);
    }
    r->node->n_scans--;
    free(s);
}

static int run_chunk(struct consistent_read *r)
{
    struct scan *s = scan_of(r);
    uint32_t count = CHUNK_BYTES / r->page_size;

    return image_source_verify(r->source, s->answer.done + 1, count, count,
                               s->numbers, &s->found);
}

static void add_chunk(struct verify_answer *a, const struct scan *s)
{
    a->done += s->found.covered;
    a->found ^= s->found.sum;
    a->damaged += s->found.count;
    for (uint32_t i = 0; i < s->found.count && a->n_listed < VERIFY_LISTED_MAX;
         i++) {
        a->listed[a->n_listed++] = s->numbers[i];
    }
}

static void chunk_done(struct consistent_read *r, int rv)
{
    struct scan *s = scan_of(r);
    struct verify_answer *a = &s->answer;

    if (rv == 0) {
        add_chunk(a, s);
    }
    if (rv != 0 || a->done == a->pages) {
        a->state = rv != 0 ? VERIFY_FAILED : VERIFY_DONE;
        consistent_read_end(r);
        return;
    }
    tell_progress(r);
    consistent_read_run(r, run_chunk, chunk_done);
}

static void on_opened(struct consistent_read *r)
{
    struct verify_answer *a = &scan_of(r)->answer;

    a->pages = image_source_pages(r->source);
    a->position = r->version.position;
    a->expected = r->version.checksum;
    consistent_read_run(r, run_chunk, chunk_done);
}

static void begin(struct node *n, uint64_t peer, unsigned group,
                  const struct verify_ask *ask)
{
    struct machine_db *m =
        machine_find_uuid(&n->group[group].machine, &ask->db);
    struct verify_answer answer = {
        .db = ask->db, .id = ask->id, .state = VERIFY_WORKING};
    struct scan *s;

    if (m == NULL || m->local == NULL || n->n_scans >= SCANS_MAX) {
        answer.state =
            m == NULL || m->local == NULL ? VERIFY_ABSENT : VERIFY_BUSY;
        tell(n, peer, group, &answer);
        return;
    }
    s = must_alloc(sizeof *s);
    s->peer = peer;
    s->answer = answer;
    s->read.opened = on_opened;
    s->read.closed = on_closed;
    s->read.delayed = tell_progress;
    s->read.awaits_job = true;
    s->read.check_first = 1;
    s->read.check_count = UINT32_MAX;
    s->read.finite = true;
    n->n_scans++;
    consistent_read_begin(n, m->local, &s->read);
}

void verify_scan_ask(struct node *n, uint64_t peer, unsigned group,
                     const void *payload, size_t len)
{
    struct verify_ask ask;

    if (verify_ask_decode(payload, len, &ask) == 0) {
        begin(n, peer, group, &ask);
    }
}
