/* Watches the parts files, which the log's entries only name.
 *
 * When a large transaction is accepted, the loss of any one disk must leave a
 * synced file of it. Deleting that file later is like compacting the log, so
 * check_disks.c judges it. */
#include "tests/sim/parts_files.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/out_of_memory.h"
#include "node/copy/redundancy.h"
#include "node/large/large_internal.h"
#include "tests/sim/wrap.h"

#define GONE_US (60 * SECOND)

struct watched_file {
    struct watched_file *next;
    struct parts_id id;
    struct piece *parts;
    uint32_t n_parts;
    /* These nodes have synced the file, and not deleted it; a mask. A disk that
     * the operator erases later is the one lost disk, so it still counts. */
    unsigned holders;
    bool is_accepted;
};

static struct watched_file *watch(const struct parts_id *id)
{
    struct watched_file **link = &sim_now->check->parts_files;

    while (*link != NULL && !parts_id_equal(&(*link)->id, id)) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = must_alloc(sizeof **link);
        (*link)->id = *id;
    }
    return *link;
}

static unsigned node_bit(const struct parts_file *f)
{
    return 1u << strtoul(f->directory, NULL, 10);
}

WRAP(int, parts_file_append, (struct parts_file *, struct piece, bool));
WRAP(int, parts_file_finish, (struct parts_file * f));
WRAP(void, large_start, (struct node * n));
WRAP(bool, large_delete_file, (struct large_txn * t));
WRAP(void, redundancy_forget,
     (struct node *, unsigned, struct machine_db *, uint64_t));
WRAP(void *, mmap, (void *, size_t, int, int, int, off_t));

int sim_parts_file_append(struct parts_file *f, struct piece bytes,
                          bool is_part)
{
    if (is_part) {
        struct watched_file *w = watch(&f->id);

        w->parts = must_grow(w->parts, (w->n_parts + 1) * sizeof *w->parts);
        w->parts[w->n_parts++] = piece_keep(piece_of(bytes.bytes, bytes.len));
    }
    return real_parts_file_append(f, bytes, is_part);
}

int sim_parts_file_finish(struct parts_file *f)
{
    int rv = real_parts_file_finish(f);

    if (rv == 0) {
        watch(&f->id)->holders |= node_bit(f);
    }
    return rv;
}

/* A node can die in parts_file_finish() after the rename. Its next start then
 * finds a complete file, which counts if all its bytes are synced. */
void sim_large_start(struct node *n)
{
    const struct sim_node *host = sim_node_of(n);
    const struct directory *d = &host->disk.files;

    real_large_start(n);
    for (unsigned i = 0; i < d->n_names; i++) {
        struct parts_id id;
        bool is_complete;

        if (parts_file_parse_name(d->names[i].text, &id, &is_complete) &&
            is_complete && d->names[i].inode->undo == NULL) {
            watch(&id)->holders |= 1u << host->number;
        }
    }
}

bool sim_large_delete_file(struct large_txn *t)
{
    struct sim_node *n = sim_node_of(t->node);
    bool was_complete = t->has_file && t->state == PARTS_COMPLETE;
    bool is_gone = real_large_delete_file(t);
    struct watched_file *w = watch(&t->file.id);

    if (is_gone && !fs_is_dead(n)) {
        w->holders &= ~node_bit(&t->file);
        if (was_complete && w->is_accepted) {
            check_disks_compacted(n, &w->id.db, w->id.txid);
        }
    }
    return is_gone;
}

void sim_redundancy_forget(struct node *n, unsigned group, struct machine_db *m,
                           uint64_t txid)
{
    real_redundancy_forget(n, group, m, txid);
    check_disks_shown(sim_now, m);
}

/* A parts file does not change while it is mapped, so a copy will do. */
void *sim_mmap(void *at, size_t len, int protection, int flags, int fd,
               off_t offset)
{
    const struct descriptor *d = descriptor_of(fd);
    void *copy;

    if (d == NULL) {
        return real_mmap(at, len, protection, flags, fd, offset);
    }
    copy = real_mmap(NULL, len, PROT_READ | PROT_WRITE,
                     MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (copy != MAP_FAILED) {
        (void)inode_read(d->inode, copy, len, (size_t)offset);
    }
    return copy;
}

void parts_files_accept(struct sim *s, struct model_db *m, unsigned group,
                        const struct entry_txn *e)
{
    struct parts_id id = parts_id_of(&e->db, e->base.txid + 1, &e->token);
    struct watched_file *w = watch(&id);
    unsigned holders = (unsigned)__builtin_popcount(w->holders);

    for (uint32_t i = 0; i < w->n_parts; i++) {
        file_put_entry(&m->now, w->parts[i].bytes, w->parts[i].len);
    }
    w->is_accepted = true;
    s->report.large++;
    if (holders < (check_shard_voters(s, group) > 1 ? 2u : 1u)) {
        violation(s,
                  "%s: transaction %" PRIu64
                  " is accepted, and only %u disks have its pages",
                  sim_places[m->place], id.txid, holders);
    }
}

unsigned parts_files_count(const struct sim_node *n)
{
    unsigned count = 0;

    for (unsigned i = 0; i < n->disk.files.n_names; i++) {
        count += strstr(n->disk.files.names[i].text, ".parts") != NULL;
    }
    return count;
}

void parts_files_check_gone(struct sim *s)
{
    uint64_t until = s->now_us + GONE_US;

    for (unsigned k = 0; k < s->n_nodes; k++) {
        const struct sim_node *n = &s->nodes[k];

        while (n->alive && !n->out && parts_files_count(n) > 0 &&
               sim_pass(s, SECOND)) {
            if (s->now_us >= until) {
                violation(s, "node %u keeps a parts file", k + 1);
            }
        }
    }
}

void parts_files_free(struct check *c)
{
    struct watched_file *w;

    while ((w = c->parts_files) != NULL) {
        c->parts_files = w->next;
        for (uint32_t i = 0; i < w->n_parts; i++) {
            piece_drop(w->parts[i]);
        }
        free(w->parts);
        free(w);
    }
}
