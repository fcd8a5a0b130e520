/* Databases that get another name, and with it perhaps another group, as the
 * log alone says it. While one moves it is in two groups: frozen in the old
 * one, and alive in the new one as soon as that has taken it. */
#include <string.h>

#include "tests/sim/check.h"
#include "wire/snapshot.h"

static void freeze(struct model_moves *v, struct model_db *m, unsigned group,
                   const struct entry_move *e)
{
    v->active = true;
    v->db = m;
    memcpy(v->name, e->name, sizeof v->name);
    m->in[group].frozen = true;
    model_drop_parts(m);
}

static void begin(struct sim *s, unsigned group, const struct entry_move *e)
{
    struct model_moves *v = &s->check->moves[group];
    struct model_db *m = model_find(s->check, &e->db);
    bool here = e->group == group;

    if (m == NULL || !m->in[group].here || v->active ||
        e->number != v->number + 1 ||
        (here && model_is_taken(s->check, group, e->name))) {
        return;
    }
    v->number = e->number;
    trace(s, 0, "move", m->place, group, e->group);
    if (here) {
        model_release(s->check, group, m->in[group].name);
        memcpy(m->in[group].name, e->name, sizeof m->in[group].name);
        s->report.renames++;
    } else {
        freeze(v, m, group, e);
        s->check->epochs[group] += s->check->epochs[group] != 0;
    }
}

/* The first word about a move counts. */
static void adopt(struct sim *s, unsigned group, const struct entry_move *e)
{
    uint64_t *decided = &s->check->moves[group].decided[e->group];
    const struct model_moves *v = &s->check->moves[e->group];
    struct unpack u = e->state;
    struct snapshot_db d;
    struct model_db *m;

    if (e->number <= *decided) {
        return;
    }
    *decided = e->number;
    snapshot_next(&u, &d);
    m = model_find(s->check, &d.db);
    if (!e->adopted || m->in[group].here ||
        model_is_taken(s->check, group, d.name)) {
        return;
    }
    if (!v->active || v->db != m || strcmp(v->name, d.name) != 0 ||
        !position_equal(&d.position, &m->position)) {
        violation(s, "%s: group %u takes what group %u has not given",
                  sim_places[m->place], group, e->group);
    }
    m->in[group].here = true;
    m->in[group].position = d.position;
    m->in[group].arrived = s->check->index;
    memcpy(m->in[group].name, d.name, sizeof m->in[group].name);
    s->report.renames++;
    trace(s, 0, "adopted", m->place, group, d.position.txid);
}

static void end(struct sim *s, unsigned group, const struct entry_move *e)
{
    struct model_moves *v = &s->check->moves[group];

    if (!v->active || e->number != v->number ||
        !uuid_equal(&v->db->uuid, &e->db)) {
        return;
    }
    if (e->adopted) {
        model_release(s->check, group, v->db->in[group].name);
    }
    v->active = false;
    v->db->in[group].frozen = false;
    v->db->in[group].here = !e->adopted;
    v->db->in[group].has_left |= e->adopted;
}

void model_move(struct sim *s, unsigned group, const struct entry *e)
{
    if (e->kind == ENTRY_MOVE) {
        begin(s, group, &e->move);
    } else if (e->kind == ENTRY_ADOPT) {
        adopt(s, group, &e->move);
    } else if (e->kind == ENTRY_MOVED) {
        end(s, group, &e->move);
    }
}
