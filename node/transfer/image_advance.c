/* Keeps an incomplete image current, so that a long fetch needs no long log.
 *
 * The *image* is the new file or the patch that a fetch fills. Its pages come
 * from a *snapshot*, a consistent read on the source. A *pass* compares the
 * hashes of all pages once, from the first to the last.
 *
 * The transactions after the snapshot wait in memory and in the log. When the
 * log has to be compacted, the fetch *renews* its snapshot:
 *
 * 1. It ends the transfer, and asks the same source for a new snapshot.
 * 2. It applies the transactions between the two snapshots to the pages that it
 *    has. A change of a page that it lacks is skipped.
 * 3. It lets the log drop those transactions, and continues its pass.
 *
 * A page that has arrived therefore stays current, and the fetch ends however
 * fast the database is written. No result depends on step 2. If transactions
 * were missing, some pages are wrong, and another pass finds them by their
 * hashes. An image is installed only if it has the checksum of the snapshot. */
#include "base/err.h"
#include "node/copy/batch.h"
#include "node/transfer/image_fetch.h"
#include "replication/copy/file_position.h"

void image_advance_take(struct database *db, struct list *out)
{
    struct image_fetch *f = db->fetch;
    uint64_t goal = f->version.position.txid, logged = db->m->position.txid;
    bool has_image = f->writer != NULL || f->patch != NULL;

    for (const struct list *l = db->copy.pending.next;
         has_image && l != &db->copy.pending; l = l->next) {
        const struct pending *p = LIST_ENTRY(l, struct pending, link);
        if (p->position.txid > f->txid && p->position.txid <= goal &&
            p->page_size == f->page_size) {
            list_push(out, &pending_copy(db, p)->link);
        }
    }
    /* A new pass does not wait for the log, because it compares all pages. */
    if (!f->renewing || goal <= logged) {
        f->txid = goal;
    } else if (logged > f->txid) {
        f->txid = logged;
    }
}

static int read_page(void *fetch, uint32_t number, uint8_t *image)
{
    struct image_fetch *f = fetch;

    return f->patch != NULL ? image_patch_read(f->patch, number, image)
                            : image_writer_read(f->writer, number, image);
}

/* The image is cut last, because a transaction may copy pages from its end. */
static int apply_commits(struct image_fetch *f, const struct list *commits)
{
    const struct batch_target target = {f, read_page, image_load_page};
    uint32_t pages = LIST_ENTRY(commits->prev, struct pending, link)->db_pages;
    int rv = pages > image_load_sum(f)->pages ? image_load_resize(f, pages) : 0;

    return rv != 0 ? rv : batch_apply_partial(&target, commits);
}

int image_advance_apply(struct image_fetch *f, const struct list *commits)
{
    int rv = batch_has_pages(commits) ? apply_commits(f, commits) : 0;

    return rv != 0 || f->txid < f->version.position.txid
               ? rv
               : image_load_resize(f, f->version.pages);
}

void image_advance_free(struct database *db, struct list *commits)
{
    struct list *l;

    while ((l = list_pop(commits)) != NULL) {
        pending_free(db, LIST_ENTRY(l, struct pending, link));
    }
}
