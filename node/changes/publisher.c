/* The state of one publisher, which all parts of -publish use. */
#include "node/changes/capture.h"
#include "node/changes/publish.h"
#include "node/core/catalog.h"

#define AWAKE_US (SILENT_US + 2000000u) /* This is enough for an election. */

void publish_save_later(struct publisher *p)
{
    if (p->noted != p->safe && list_empty(&p->unsaved)) {
        list_push(&publishing(p->node)->unsaved, &p->unsaved);
    }
}

/* The peers' timeouts restart, because peers need not report while the
 * publisher sleeps. */
void publish_keep_awake(struct publisher *p)
{
    uint64_t now = p->node->env.now_us(p->node);

    if (list_empty(&p->awake)) {
        list_push(&publishing(p->node)->awake, &p->awake);
        p->lower_us = p->other_us = now;
        p->peer_us = p->peer_us == 0 ? 0 : now;
    }
    p->sleep_us = now + AWAKE_US;
}

struct lines_shown publish_stored(const struct publisher *p)
{
    const struct database *db = catalog_find_uuid(p->node, &p->db);

    if (p->backlog != NULL) {
        return p->backlog->shown;
    }
    return db != NULL && db->capture != NULL ? db->capture->shown
                                             : (struct lines_shown){0};
}

bool publish_has_events(const struct publisher *p)
{
    return publish_stored(p).last > p->safe;
}

bool publish_lacks_only_drop(const struct publisher *p)
{
    return p->backlog != NULL && !p->is_awaited &&
           p->safe + 1 == p->backlog->shown.last;
}

void publish_is_safe(struct publisher *p, uint64_t txid)
{
    if (!p->begun || txid > p->safe) {
        p->safe = txid;
        p->begun = true;
        p->why[0] = '\0';
        publish_note_progress(p);
        publish_save_later(p);
        publish_keep_awake(p);
    }
}

struct publisher *publish_find(struct node *n, const struct uuid *db,
                               uint64_t hash)
{
    for_each_hashed (l, &publishing(n)->by_database,
                     hash_bytes(db->b, sizeof db->b)) {
        struct publisher *p = LIST_ENTRY(l, struct publisher, by_database);
        if (uuid_equal(&p->db, db) && p->hash == hash) {
            return p;
        }
    }
    return NULL;
}
