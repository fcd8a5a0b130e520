/* Catalog changes as transactions. An entry may arrive late or more than once,
 * so each one names the state that it was based on:
 *
 * - ENROLL is accepted only if its name has not been released since. A late
 *   copy therefore cannot bring back a dropped or renamed database. With the id
 *   of an empty database, it adds the permissions that were not known before.
 * - FORMER_NAME has the same condition, and counts as a release itself.
 * - RECREATE and REPLACE are accepted only at the position at which the file
 *   changed, so they never discard a commit that was made afterwards.
 * - DROP and RENAME are accepted only if the name still means that database.
 * - CHMOD also requires that no other CHMOD has been accepted since.
 * - SHARDS is accepted only if the number of shards is still the same.
 *
 * The shard records the verdict of each command under its token, and decides a
 * token once. If the record of an earlier copy could have been overwritten, the
 * entry is ignored, and its proposer sends it again with a newer base. */
#include <string.h>

#include "replication/fsm/state_machine_internal.h"

/* The simulation overrides this macro to disable one rule at a time. */
#ifndef CATALOG_RULE
#define CATALOG_RULE(name, holds) (holds)
#endif

void machine_release_name(struct machine *m, const char *name)
{
    if (m->catalog.active) {
        m->catalog.releases[catalog_bucket(name)]++;
    }
}

struct catalog_drop *machine_find_drop(struct machine *m, const struct uuid *u)
{
    for (unsigned i = m->catalog.n_drops; i-- > 0;) {
        if (memcmp(m->catalog.drops[i].db.b, u->b, UUID_STEM_BYTES) == 0) {
            return &m->catalog.drops[i];
        }
    }
    return NULL;
}

void machine_forget_drop(struct machine *m, const struct uuid *stem)
{
    struct catalog_drop *d = machine_find_drop(m, stem);

    if (d != NULL) {
        const struct catalog_drop *last =
            &m->catalog.drops[--m->catalog.n_drops];
        memmove(d, d + 1, (size_t)(last - d) * sizeof *d);
    }
}

void machine_drop_db(struct machine *m, struct machine_db *db)
{
    struct catalog_state *c = &m->catalog;
    struct catalog_drop drop = {.db = db->uuid, .tenure = TENURE_NONE};

    if (db->made_anew || db->deleted) {
        memcpy(drop.name, db->name, sizeof drop.name);
    }
    if (machine_has_tenures(m) && (db->replaced || db->import_follows)) {
        drop.tenure = db->tenure;
    }
    machine_forget_drop(m, &db->uuid);
    if (c->n_drops == CATALOG_DROPS) {
        machine_forget_drop(m, &c->drops[0].db);
    }
    c->drops[c->n_drops++] = drop;
    m->events->dropped(m->events->data, db);
    machine_forget(m, db);
}

void machine_rename_ended(struct machine *m, bool adopted)
{
    for (unsigned i = 0; i < CATALOG_VERDICTS; i++) {
        struct catalog_verdict *v = &m->catalog.verdicts[i];
        if (v->verdict == CHANGE_MOVING) {
            v->verdict = adopted ? CHANGE_ACCEPTED : CHANGE_NOT_ADOPTED;
        }
    }
}

static enum change_verdict check_database(struct machine *m,
                                          const struct entry_change *e)
{
    const struct machine_db *db = machine_find_uuid(m, &e->db);

    if (db == NULL || !CATALOG_RULE(NAME, strcmp(db->name, e->name) == 0)) {
        return CHANGE_STALE;
    }
    if (e->action < CHANGE_DROP &&
        !CATALOG_RULE(POSITION, position_equal(&db->position, &e->position))) {
        return CHANGE_STALE;
    }
    if (e->action == CHANGE_CHMOD && e->base != db->chmods) {
        return CHANGE_STALE;
    }
    if (db->frozen || (e->action == CHANGE_RENAME && m->moves.active)) {
        return CHANGE_BUSY;
    }
    if (e->action == CHANGE_RENAME && e->to == m->group &&
        !machine_may_rename(m, db, e->new_name, &e->file)) {
        return CHANGE_NAME_TAKEN;
    }
    return CHANGE_ACCEPTED;
}

enum change_verdict machine_check_change(struct machine *m,
                                         const struct entry_change *e)
{
    bool current;

    if (change_is_based_on_name(e)) {
        current = CATALOG_RULE(
            RELEASE, e->base == m->catalog.releases[catalog_bucket(e->name)]);
    } else if (e->action == CHANGE_SHARDS) {
        current = machine_may_grow(m, e->from, e->to);
    } else {
        return check_database(m, e);
    }
    return current ? CHANGE_ACCEPTED : CHANGE_STALE;
}

static void enroll(struct machine *m, const struct entry_change *e)
{
    struct entry_enroll enroll = {.db = e->token,
                                  .node = e->node,
                                  .page_size = e->page_size,
                                  .pages = e->pages,
                                  .checksum = e->checksum,
                                  .access = e->access};
    struct machine_db *db = machine_find_uuid(m, &e->token);

    /* No verdict depends on `access`. */
    if (db != NULL && db->page_size == 0 && db->access.mode == 0) {
        db->access = e->access;
    }
    memcpy(enroll.name, e->name, sizeof enroll.name);
    machine_enroll(m, &enroll, e->file.path);
}

static void set_former_name(struct machine *m, const struct entry_change *e)
{
    struct former_name f = {.db = e->db, .confirmed = true};

    memcpy(f.name, e->name, sizeof f.name);
    memcpy(f.new_name, e->new_name, sizeof f.new_name);
    machine_release_name(m, e->name);
    if (e->new_name[0] == '\0' || machine_find(m, e->name) != NULL) {
        machine_forget_former_name(m, e->name);
    } else {
        machine_add_former_name(m, &f);
    }
}

static void restrict_db(struct machine *m, struct machine_db *db,
                        const struct file_access *access)
{
    db->access = *access;
    db->chmods++;
    if (m->events->restricted != NULL) {
        m->events->restricted(m->events->data, db);
    }
}

static void carry_out(struct machine *m, const struct entry_change *e)
{
    struct entry_shards grow = {
        .action = SHARDS_BEGIN, .from = e->from, .to = e->to};
    struct entry_move move = {
        .db = e->db, .number = m->moves.number + 1, .group = e->to};
    struct machine_db *db = machine_find_uuid(m, &e->db);

    if (e->action == CHANGE_ENROLL) {
        enroll(m, e);
    } else if (e->action == CHANGE_FORMER_NAME) {
        set_former_name(m, e);
    } else if (e->action == CHANGE_CHMOD) {
        restrict_db(m, db, &e->access);
    } else if (e->action == CHANGE_SHARDS) {
        machine_shards(m, &grow);
    } else if (e->action == CHANGE_RENAME) {
        memcpy(move.name, e->new_name, sizeof move.name);
        machine_move_file(m, &move, &e->file);
    } else {
        db->made_anew = e->action != CHANGE_DROP;
        db->deleted = e->new_name[0] != '\0';
        db->import_follows = db->deleted && e->to == DROP_FOR_IMPORT;
        db->replaced = e->action == CHANGE_REPLACE;
        machine_release_name(m, db->name);
        machine_drop_db(m, db);
    }
}

static bool is_undecided(const struct catalog_state *c,
                         const struct entry_change *e)
{
    return e->base <= c->decided && c->decided - e->base <= CATALOG_VERDICTS &&
           catalog_verdict_of(c, &e->token) == 0;
}

void machine_change(struct machine *m, const struct entry_change *e)
{
    struct catalog_state *c = &m->catalog;
    enum change_verdict verdict = machine_check_change(m, e);
    bool command = e->action >= CHANGE_DROP && e->action <= CHANGE_SHARDS;

    c->active = true;
    if (command && !CATALOG_RULE(ONCE, is_undecided(c, e))) {
        m->ignored++;
        return;
    }
    if (command) {
        bool moves = verdict == CHANGE_ACCEPTED && e->action == CHANGE_RENAME &&
                     e->to != m->group;
        c->verdicts[c->decided++ % CATALOG_VERDICTS] =
            (struct catalog_verdict){e->token, moves ? CHANGE_MOVING : verdict};
    }
    if (verdict == CHANGE_ACCEPTED) {
        carry_out(m, e);
    } else {
        m->ignored++;
    }
}
