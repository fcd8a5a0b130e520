/* What must hold after a fault of a database file (file_faults.c).
 *
 * check.c and check_end.c verify that no acknowledged commit is lost, that the
 * copies converge and that health clears. This file adds that no content is
 * replaced without being saved, and that a reader keeps its snapshot. */
#include <string.h>

#include "base/out_of_memory.h"
#include "replication/copy/file_position.h"
#include "replication/copy/health.h"
#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/file_faults.h"
#include "tests/sim/guest.h"
#include "tests/sim/wrap.h"

#define LOOK_US (100 * MS)
#define READER_LOOK_US SECOND
/* The job that copies a dropped file ends within this time. */
#define COPY_US SECOND
/* The node's timer finds a deletion within this time, even between jobs. */
#define NOTICE_US (4 * SECOND)

/* Content that somebody has put at a path, and that the cluster lacks. */
struct foreign {
    struct foreign *next;
    struct file *file;
    struct file_state content;
};

struct long_reader {
    struct program program;
    uint32_t frames;
    uint64_t sum, tamperings;
};

struct file_event {
    struct file *file;
    uint64_t life, tamperings;
    struct uuid db; /* The file followed this database, if it is not none. */
};

static void after(struct file *f, uint64_t us,
                  void (*run)(struct sim *s, void *data))
{
    struct file_event *e = sim_after(f->node->sim, us, run, sizeof *e);
    const struct database *db =
        f->node->alive ? node_db(f->node, f->place) : NULL;

    *e = (struct file_event){
        .file = f, .life = f->node->life, .tamperings = f->tamperings};
    if (db != NULL && db->m != NULL) {
        e->db = db->m->uuid;
    }
}

/* ---- from the fault to the repair ---------------------------------------- */

static bool is_repaired(struct file *f)
{
    const struct database *db = node_db(f->node, f->place);
    const struct model_state *state;

    if (db == NULL || db->m == NULL || !node_is_ready(f->node, f->place) ||
        copy_is_busy(db) || db->import != NULL || db->copy.stale ||
        !file_is_open_by_node(f)) {
        return false;
    }
    state = model_state(model_find(f->node->sim->check, &db->m->uuid),
                        db->copy.at.position.txid);
    return state != NULL && state->sum == file_now(f)->sum &&
           check_is_a_state(f->node->sim, f->place, file_synced(f)) &&
           file_wal_is_valid(f);
}

static void on_look(struct sim *s, void *data)
{
    struct file *f = ((struct file_event *)data)->file;

    if (is_repaired(f)) {
        trace(s, f->node->number + 1, "fault_over", f->place, 0, 0);
        f->tampered = false;
    } else {
        after(f, LOOK_US, on_look);
    }
}

void check_tampered(struct file *f)
{
    f->tamperings++;
    if (!f->tampered) {
        f->tampered = true;
        after(f, SECOND, on_look);
    }
}

static void on_notice_due(struct sim *s, void *data)
{
    const struct file_event *e = data;
    struct file *f = e->file;
    struct database *db = node_db(f->node, f->place);
    struct diagnosis d;

    if (f->node->life != e->life || f->node->node.stopping || db == NULL ||
        db->m == NULL || db->m->pages == 0 || copy_is_leaving(db) ||
        f->tamperings != e->tamperings || file_inode(f, FILE_PART_DB) != NULL) {
        return;
    }
    /* A new database of that name has no file until its first commit is
     * applied. */
    if ((uuid_is_none(&e->db) ? copy_is_busy(db)
                              : !uuid_equal(&e->db, &db->m->uuid)) &&
        db->copy.at.pages == 0) {
        return;
    }
    /* The copy is empty until the program has written the first commit. */
    if (db->copy.at.pages == 0 && db->owner != NULL) {
        check_deletion_reported(f);
        return;
    }
    health_look(db, &d);
    if (d.trouble == TROUBLE_NONE) {
        violation(s, "node %u db %u: its file is gone, and it is healthy",
                  f->node->number + 1, f->place);
    }
}

void check_deletion_reported(struct file *f)
{
    after(f, NOTICE_US, on_notice_due);
}

WRAP(void, restore_recreate, (struct node * n, struct database *db));

/* Only a node without peers lets a new file replace the database. */
void sim_restore_recreate(struct node *n, struct database *db)
{
    struct sim_node *node = sim_node_of(n);

    if (n->n_members > 1) {
        violation(node->sim,
                  "node %u db %u: a local file replaces the database",
                  node->number + 1, place_of(db));
    }
    real_restore_recreate(n, db);
}

/* ---- nothing is replaced without being saved ----------------------------- */

void check_must_keep(struct file *f, const struct file_state *content)
{
    struct check *c = f->node->sim->check;
    struct foreign *added = must_alloc(sizeof *added);

    *added = (struct foreign){c->foreign, f, *content};
    c->foreign = added;
    check_brought(f->node->sim, content);
}

/* A null `f` stands for all files. */
static void release(struct check *c, const struct file *f,
                    const struct file_state *content)
{
    for (struct foreign **at = &c->foreign; *at != NULL;) {
        struct foreign *one = *at;

        if ((f == NULL || one->file == f) &&
            (content == NULL || pages_are_same(&one->content, content))) {
            *at = one->next;
            free(one);
        } else {
            at = &one->next;
        }
    }
}

void check_discarded(struct file *f)
{
    release(f->node->sim->check, f,
            file_view(file_inode(f, FILE_PART_DB), NULL, NULL));
    release(f->node->sim->check, f, file_now(f));
}

void check_crashed(struct file *f)
{
    const struct file_state *alone =
        file_view(file_inode(f, FILE_PART_DB), NULL, NULL);

    if (exempt(f->node->sim, EXEMPT_TAMPERED,
               f->tampered && file_inode(f, FILE_PART_WAL) != NULL)) {
        release(f->node->sim->check, f, alone);
    }
}

void check_adopted(struct sim *s, const struct file_state *content)
{
    release(s->check, NULL, content);
}

void check_files_free(struct check *c)
{
    release(c, NULL, NULL);
}

bool check_is_saved(struct file *f, const struct file_state *content)
{
    const struct directory *d = &f->node->data;
    const char *place = sim_places[f->place];
    char wal[NAME_MAX + 8];

    for (unsigned i = 0; i < d->n_names; i++) {
        const char *name = d->names[i].text;

        snprintf(wal, sizeof wal, "%s-wal", name);
        if (strncmp(name, place, strlen(place)) == 0 &&
            (strstr(name, ".before-marmot-") != NULL ||
             strstr(name, ".dropped-") != NULL) &&
            pages_are_same(file_view(d->names[i].inode, fs_find(d, wal), NULL),
                           content)) {
            return true;
        }
    }
    return false;
}

/* The node never opens an empty file, and logs that it may lack commits. */
static bool lacks_pending_commit(const struct copy *c)
{
    return c->state == DB_READY && c->located && !c->stale &&
           c->at.position.txid != 0 && !copy_has_gap(c, UINT64_MAX);
}

/* If the node has not opened the file, lacks disk space or permissions, or
 * cannot sync the copy, it renames the -wal as well. */
void check_saved_whole(struct file *f)
{
    struct sim_node *n = f->node;
    uint64_t since_us = n->sim->now_us - COPY_US;
    uint64_t sum = file_now(f)->sum;
    const struct copy *copy = &node_db(n, f->place)->copy;

    if ((file_view(file_inode(f, FILE_PART_DB), NULL, NULL)->sum != sum ||
         lacks_pending_commit(copy)) &&
        !exempt(n->sim, EXEMPT_TAMPERED, f->tampered) &&
        !exempt(n->sim, EXEMPT_FAILED_SYNC,
                f->left_unsynced || f->sync_failed_us >= since_us) &&
        !exempt(n->sim, EXEMPT_SAVED_WITH_WAL,
                !copy->scanned || f->writers > 0 ||
                    n->data_full_until_us >= since_us ||
                    f->forbidden_until_us >= since_us)) {
        violation(
            n->sim,
            "node %u db %u: a dropped file is saved without its last commits",
            n->number + 1, f->place);
    }
}

/* No other node may have the content, so it must survive a power cut. */
void check_enrolling(struct file *f)
{
    if (f->writers == 0 && file_now(f)->pages > 0 &&
        file_synced(f)->sum != file_now(f)->sum &&
        !exempt(f->node->sim, EXEMPT_TAMPERED, f->tampered) &&
        !exempt(f->node->sim, EXEMPT_FAILED_SYNC, f->left_unsynced)) {
        violation(f->node->sim,
                  "node %u db %u: it enrolls a file that is not synced",
                  f->node->number + 1, f->place);
    }
}

void check_kept_at_end(struct sim *s)
{
    for (struct foreign *one = s->check->foreign; one != NULL;
         one = one->next) {
        if (!one->file->node->out &&
            !pages_are_same(file_now(one->file), &one->content) &&
            !check_is_saved(one->file, &one->content)) {
            violation(s,
                      "node %u db %u: a file was replaced without being saved",
                      one->file->node->number + 1, one->file->place);
        }
    }
}

/* ---- a reader that never ends -------------------------------------------- */

static uint64_t reader_sees(const struct long_reader *r)
{
    return program_sum_at(&r->program, r->frames);
}

static void on_read(struct sim *s, void *data)
{
    struct file *f = ((struct file_event *)data)->file;
    const struct long_reader *r = f->reader;

    if (r == NULL || r->tamperings != f->tamperings) {
        return;
    }
    if (reader_sees(r) != r->sum) {
        violation(s, "node %u db %u: a reader's snapshot has changed",
                  f->node->number + 1, f->place);
    }
    after(f, READER_LOOK_US, on_read);
}

bool reader_begin(struct file *f)
{
    struct long_reader *r;

    if (f->reader != NULL || f->tampered || !node_is_ready(f->node, f->place) ||
        file_now(f)->pages == 0) {
        return false;
    }
    f->reader = r = must_alloc(sizeof *r);
    if (!program_open(&r->program, f, false)) {
        reader_end(f);
        return false;
    }
    r->frames = program_begin_read(&r->program);
    r->sum = reader_sees(r);
    r->tamperings = f->tamperings;
    after(f, READER_LOOK_US, on_read);
    return true;
}

void reader_end(struct file *f)
{
    if (f->reader != NULL) {
        program_close(&f->reader->program);
        free(f->reader);
        f->reader = NULL;
    }
}
