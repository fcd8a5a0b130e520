/* The log has only a chmod that restricts a file. The node that sees any chmod
 * therefore writes it to the index, and the last change wins. When a node first
 * looks at a file, a difference from the index may be older than a peer's
 * change. It then counts only if it is stricter, or if there are no peers. */
#include "node/archive/permissions.h"

#include "node/archive/state.h"
#include "node/core/catalog.h"
#include "vfs/file/restricted.h"

static bool is_same(const struct file_access *a, const struct file_access *b)
{
    return a->mode == b->mode && strcmp(a->owner, b->owner) == 0;
}

static bool is_stricter(uint32_t mode, uint32_t than)
{
    return mode != 0 && mode != than && (than == 0 || (mode & ~than) == 0);
}

bool permissions_apply(const struct tracked *t, struct file_access *recorded)
{
    const struct permissions *p = &t->permissions;
    struct file_access next = p->seen;

    /* A copy that the node has created does not show the original's owner. */
    if (next.mode != 0 && next.owner[0] == '\0') {
        memcpy(next.owner, recorded->owner, sizeof next.owner);
    }
    if (is_same(&next, recorded) ||
        !(p->state == PERMISSIONS_CHANGED ||
          (p->state == PERMISSIONS_FOUND &&
           is_stricter(next.mode, recorded->mode)))) {
        return false;
    }
    *recorded = next;
    return true;
}

static void look(const struct node *n, struct tracked *t)
{
    struct permissions *p = &t->permissions;
    struct file_access now;

    p->is_current = restricted_read(catalog_find_uuid(n, &t->uuid)->path,
                                    n->options->db_dir, &now);
    if (!p->is_current) {
        return;
    }
    if (p->state == PERMISSIONS_UNKNOWN) {
        p->state = n->n_members > 1 ? PERMISSIONS_FOUND : PERMISSIONS_CHANGED;
    } else if (!is_same(&now, &p->seen)) {
        p->state = PERMISSIONS_CHANGED;
    }
    p->seen = now;
}

void permissions_review(struct archiver *a, struct tracked *t)
{
    struct file_access recorded;

    if (!t->permissions.is_current && t->offer != OFFER_NONE) {
        look(a->node, t);
    }
    if (t->permissions.state <= PERMISSIONS_RECORDED || t->row == NULL) {
        return;
    }
    recorded = t->row->access;
    if (permissions_apply(t, &recorded)) {
        timing_record_by(a, archiver_now_us(a) + SECOND_US);
    } else if (!a->indexer.is_appending || !task_is_running(&a->indexer.task)) {
        t->permissions.state = PERMISSIONS_RECORDED;
    }
}
