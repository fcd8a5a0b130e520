/* How a follower asks for pages. The rest of its fetch is a member's.
 *
 * Its source keeps no snapshot open, so the fetch begins with the state that
 * the feed has announced, and each answer names the snapshot that it came from.
 * An answer from a newer snapshot is a renewal (image_advance.c). The fetch
 * ends as soon as the image has the checksum of its last snapshot.
 *
 * The link has no heartbeats to protect, and its ends notice if it breaks. So
 * there are no timeouts, and requests fill a fixed window. */
#include <sys/param.h>

#include "node/transfer/image_fetch.h"
#include "node/transfer/images.h"
#include "node/transfer/transfers.h"
#include "replication/copy/file_position.h"

#define REQUEST_BYTES (4u << 20)
/* All fetches share this window, but each may have one request. */
#define WINDOW_BYTES (32u << 20)

void image_stream_begin(struct node *n, struct database *db)
{
    const struct machine_db *m = db->m;
    const struct image_message begin = {.id = db->fetch->id,
                                        .position = m->position,
                                        .checksum = m->checksum,
                                        .page_size = m->page_size,
                                        .pages = m->pages};

    image_fetch_begin(n, db, db->fetch->peer, &begin);
}

static struct image_answer *first_held(const struct image_fetch *f)
{
    return list_empty(&f->held)
               ? NULL
               : LIST_ENTRY(f->held.next, struct image_answer, link);
}

static void ask_ahead(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;
    uint32_t count = MIN(FOLLOWER_RANGE_PAGES, REQUEST_BYTES / f->page_size);
    uint32_t window = WINDOW_BYTES / f->page_size / n->transfers->n_fetches;
    uint32_t unwritten =
        first_held(f) == NULL ? 0 : f->next - first_held(f)->first;

    while (f->next + f->asked <= f->version.pages &&
           unwritten + f->asked + count <= MAX(window, count)) {
        struct image_message m = {.position = f->version.position,
                                  .first = f->next + f->asked};

        m.count = MIN(count, f->version.pages - m.first + 1);
        if (!image_fetch_request(n, db, &m)) {
            return;
        }
        f->asked += m.count;
    }
}

/* Starts the job that is due, if any. */
static void use_answers(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;
    const struct image_answer *a = first_held(f);
    bool is_over = a == NULL && f->asked == 0 && f->next > f->version.pages;

    if (image_load_sum(f)->sum == f->version.checksum ||
        (is_over && !f->mixed)) {
        image_answers_free(&f->held);
        image_fetch_install(n, db);
    } else if (is_over) {
        f->next = 1;
        f->mixed = false;
    } else if (a != NULL && a->version.position.txid == f->txid) {
        image_load_write(n, db);
    } else if (a != NULL) {
        f->version = a->version;
        f->mixed = true;
        f->state = FETCH_PREPARING;
        db->image.pages = f->version.pages;
        image_load_prepare(n, db);
    }
}

void image_stream_step(struct node *n, struct database *db)
{
    struct image_fetch *f = db->fetch;

    if (f->state == FETCH_LOADING && !copy_is_busy(db)) {
        pending_abandon(db, f->txid);
        use_answers(n, db);
    }
    if (f->state == FETCH_LOADING) {
        ask_ahead(n, db);
    }
}

void image_stream_pages(struct node *n, struct database *db,
                        const struct image_message *m)
{
    struct image_fetch *f = db->fetch;

    if (f == NULL || f->peer == 0 || f->id != m->id ||
        f->state == FETCH_INSTALLING) {
        return;
    }
    if (m->first != f->next || m->count > f->asked ||
        m->page_size != f->page_size || m->position.txid < f->txid ||
        m->position.txid > db->m->position.txid ||
        image_fetch_keep(f, m) != 0) {
        image_fetch_no(n, db, f->peer, m);
        return;
    }
    f->helped_us = db_now(db);
    f->next += m->count;
    f->asked -= m->count;
    image_fetch_note_progress(db);
    image_stream_step(n, db);
}
