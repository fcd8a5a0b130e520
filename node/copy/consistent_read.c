/* A consistent read of a database may begin when its state stands still for a
 * moment: no job has the file, no session the slot, and the checksum is the one
 * of its position. Who wants one waits here, 5 s at most. */
#include "node/copy/consistent_read.h"
#include "base/err.h"
#include "node/node.h"
#include "replication/commit/slot_kept.h"

#define PATIENCE_US 5000000u
#define AGAIN_US 20000u

void consistent_read_wait(struct node *n, struct database *db,
                          struct consistent_read *s)
{
    s->db = db;
    s->since_us = n->env.now_us(n);
    list_push(&n->consistent_reads, &s->link);
    node_wake(n, db);
}

static void end(struct consistent_read *s, int rv, struct page_reader *reader)
{
    list_remove(&s->link);
    s->opened(s, rv, reader);
}

bool consistent_read_any(const struct node *n, const struct database *db)
{
    for (struct list *l = n->consistent_reads.next; l != &n->consistent_reads;
         l = l->next) {
        if (LIST_ENTRY(l, struct consistent_read, link)->db == db) {
            return true;
        }
    }
    return false;
}

static void try_to_open(struct node *n, struct consistent_read *s, bool still)
{
    struct page_reader *reader;

    if (still && page_reader_open(s->db->apply, &reader) == 0) {
        end(s, 0, reader);
    } else if (n->env.now_us(n) - s->since_us > PATIENCE_US) {
        end(s, ERR_FULL, NULL);
    }
}

void consistent_read_step(struct node *n, struct database *db)
{
    bool still;

    if (!consistent_read_any(n, db)) {
        return;
    }
    still = db->copy.state == DB_READY && !copy_is_busy(db) &&
            db->apply != NULL && !db->copy.stale && db->copy.located &&
            slot_claim(db) && db->checksum.sum == db->copy.at.checksum;
    for (struct list *l = n->consistent_reads.next, *next;
         l != &n->consistent_reads; l = next) {
        struct consistent_read *s = LIST_ENTRY(l, struct consistent_read, link);
        next = l->next;
        if (s->db == db) {
            try_to_open(n, s, still);
        }
    }
    db->env->wake_after(db->env->data, db, AGAIN_US);
}

void consistent_read_end_all(struct node *n)
{
    while (!list_empty(&n->consistent_reads)) {
        end(LIST_ENTRY(list_first(&n->consistent_reads), struct consistent_read,
                       link),
            ERR_CLOSED, NULL);
    }
}
