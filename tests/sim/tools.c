/* The operator's `marmot backup` and `marmot verify`, as the admin server calls
 * them. A backup must be the database at the transaction that it names, and a
 * verification must find no corruption where no fault has been. */
#include <inttypes.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "node/admin/verify.h"
#include "node/transfer/backup.h"
#include "replication/database.h"
#include "tests/sim/check.h"
#include "tests/sim/file_faults.h"

#define PAUSE_MAX_US (4 * SECOND)
#define POLL_MAX_US (200 * MS)

/* Each node runs at most one tool at a time. */
struct tool {
    struct sim_node *node;
    unsigned place, content;
    /* These nodes had a tampered file when it began, as a mask. */
    unsigned tampered;
    uint64_t tamperings[SIM_NODES_MAX];
    struct pane_verify *verify;
    struct pane_backup *backup;
    struct file_state copy;
    size_t received;
};

struct poll {
    struct sim_node *node;
    uint64_t life;
};

static void ignore_wake(void *arg)
{
    (void)arg;
}

static bool was_intact(const struct tool *t, unsigned k)
{
    return (t->tampered >> k & 1) == 0 &&
           t->node->sim->nodes[k].files[t->place].tamperings ==
               t->tamperings[k];
}

void tools_close(struct sim_node *n)
{
    struct tool *t = n->tool;

    if (t != NULL && t->verify != NULL) {
        verify_close(t->verify);
    }
    if (t != NULL && t->backup != NULL) {
        backup_close(t->backup);
    }
    free(t);
    n->tool = NULL;
}

static void check_backup(struct tool *t, const struct pane_backup_head *head)
{
    struct sim *s = t->node->sim;
    const struct model_state *state =
        model_state(s->check->dbs[t->content - 1], head->txid);

    t->copy.pages = head->pages;
    s->report.backups++;
    if ((state == NULL || state->sum != head->checksum ||
         file_sum(&t->copy) != head->checksum) &&
        !exempt(s, EXEMPT_TAMPERED, !was_intact(t, t->node->number))) {
        violation(s, "node %u db %u: a backup is not the database at %" PRIu64,
                  t->node->number + 1, t->place, head->txid);
    }
}

/* Returns true when the backup has ended. */
static bool poll_backup(struct tool *t)
{
    struct pane_backup_head head;
    int rv = backup_head(t->backup, &head);
    long got;

    if (rv != 0) {
        return rv != ERR_BUSY;
    }
    got = backup_read(t->backup, (uint8_t *)t->copy.images + t->received,
                      sizeof t->copy.images - t->received);
    t->received += got > 0 ? (size_t)got : 0;
    if (t->received == (size_t)head.pages * SIM_PAGE) {
        check_backup(t, &head);
        return true;
    }
    return got < 0;
}

static void check_verified(void *arg, const struct pane_verified *one)
{
    const struct tool *t = arg;

    if (one->state == PANE_VERIFY_DONE && one->damaged > 0 &&
        !exempt(t->node->sim, EXEMPT_TAMPERED,
                !was_intact(t, (unsigned)one->id - 1))) {
        violation(t->node->sim,
                  "node %" PRIu64 " db %u: an intact file fails verification",
                  one->id, t->place);
    }
}

static void poll_later(struct sim_node *n);

static void on_poll(struct sim *s, void *data)
{
    const struct poll *p = data;
    struct tool *t = p->node->tool;

    (void)s;
    if (p->node->life != p->life) {
        return;
    }
    if (t->backup != NULL ? poll_backup(t)
                          : verify_look(t->verify, check_verified, t)) {
        tools_close(p->node);
    } else {
        poll_later(p->node);
    }
    node_turn_soon(p->node);
}

static void poll_later(struct sim_node *n)
{
    struct poll *p =
        sim_after(n->sim, draw(n->sim, POLL_MAX_US), on_poll, sizeof *p);

    *p = (struct poll){n, n->life};
}

static void start(struct sim_node *n, unsigned place, bool is_backup)
{
    const struct database *db = node_db(n, place);
    char why[TEXT_MAX];
    struct tool *t;

    if (n->tool != NULL || !node_listens(n) || n->mute || db == NULL ||
        db->m == NULL) {
        return;
    }
    n->tool = t = must_alloc(sizeof *t);
    t->node = n;
    t->place = place;
    t->content = check_content(n->sim, db);
    for (unsigned k = 0; k < n->sim->n_nodes; k++) {
        t->tampered |= (unsigned)n->sim->nodes[k].files[place].tampered << k;
        t->tamperings[k] = n->sim->nodes[k].files[place].tamperings;
    }
    trace(n->sim, n->number + 1, is_backup ? "backup" : "verify", place, 0, 0);
    if ((is_backup ? backup_open(&n->node, db->name, ignore_wake, t, &t->backup,
                                 why, sizeof why)
                   : verify_open(&n->node, db->name, ignore_wake, t, &t->verify,
                                 why, sizeof why)) != 0) {
        tools_close(n);
        return;
    }
    poll_later(n);
    node_turn_soon(n);
}

void tools_backup(struct sim_node *n, unsigned place)
{
    start(n, place, true);
}

void tools_verify(struct sim_node *n, unsigned place)
{
    start(n, place, false);
}

/* A corrupt page that nobody writes is found by the daily scrub. A run is too
 * short for that, so after the faults the operator verifies such files. */
static void on_tool(struct sim *s, void *data)
{
    (void)data;
    if (s->faulty) {
        struct sim_node *n = &s->nodes[draw(s, s->n_nodes)];
        unsigned place = (unsigned)draw(s, SIM_DBS);

        start(n, place, chance(s, 1, 2));
    }
    for (unsigned k = 0; !s->faulty && k < s->n_nodes; k++) {
        unsigned first = (unsigned)draw(s, SIM_DBS);

        for (unsigned i = 0; i < SIM_DBS; i++) {
            if (s->nodes[k].files[(first + i) % SIM_DBS].tampered) {
                tools_verify(&s->nodes[k], (first + i) % SIM_DBS);
            }
        }
    }
    sim_after(s, draw(s, PAUSE_MAX_US), on_tool, 0);
}

void tools_begin(struct sim *s)
{
    sim_after(s, draw(s, PAUSE_MAX_US), on_tool, 0);
}
