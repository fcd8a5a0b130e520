/* Crashes, and what operators and programs without Marmot do to the victim. */
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "node/copy/member_record.h"
#include "node/core/catalog.h"
#include "tests/sim/directory/run.h"
#include "tests/sim/scale/value_db.h"

#define FOREIGN_VALUE UINT64_C(1000000)

static struct run *current;

const char *run_path(const struct sim_node *n, unsigned name)
{
    static char paths[2][32];
    static unsigned turn;

    turn ^= 1;
    snprintf(paths[turn], sizeof *paths, "/%u/f%u.db", n->number, name);
    return paths[turn];
}

/* ---- crashes ------------------------------------------------------------- */

static bool is_moving(const struct sim_node *n)
{
    return fs_find(&n->disk.files, MEMBER_MOVING_FILE) != NULL;
}

static bool is_enrolling(const struct sim_node *n)
{
    for_each_database (db, &n->node) {
        if (!uuid_is_none(&db->proposed) && !db->copy.record.member) {
            return true;
        }
    }
    return false;
}

static void on_restart(struct sim *s, void *data)
{
    node_boot(&s->nodes[*(const unsigned *)data]);
}

static void on_crash(struct sim *s, void *data)
{
    struct sim_node *n = &s->nodes[*(const unsigned *)data];
    bool power = chance(s, 1, 3);
    uint64_t down_us = draw(s, chance(s, 1, 3) ? 8 * SECOND : 500 * MS);

    trace(s, n->number + 1, "crash", power, 0, 0);
    current->counts->crashes++;
    current->counts->crashes_in_move += is_moving(n);
    current->counts->crashes_in_enrollment += is_enrolling(n);
    host_kill(n);
    n->mute = false;
    if (power) {
        directory_power_cut(&n->data, false);
        directory_power_cut(&n->disk.files, false);
    }
    if (current->upgrades && !is_moving(n) && chance(s, 1, 2)) {
        records_downgrade(n);
    }
    *(unsigned *)sim_after(s, down_us, on_restart, sizeof n->number) =
        n->number;
}

static void crash(struct sim_node *n)
{
    n->mute = true;
    *(unsigned *)sim_after(n->sim, 0, on_crash, sizeof n->number) = n->number;
}

void disturb_crash(struct sim_node *n)
{
    if (current->crashes && n->alive && !n->mute && !n->dying &&
        n->node.groups != NULL) {
        crash(n);
    }
}

static void maybe_crash(struct sim_node *n)
{
    if (!n->alive || n->mute || n->dying) {
        return;
    }
    if (n->node.groups != NULL) {
        if (chance(n->sim, 1, is_moving(n) || is_enrolling(n) ? 120 : 1500)) {
            disturb_crash(n);
        }
    } else if (current->crashes && !is_moving(n) && records_are_old(n) &&
               chance(n->sim, 1, 20)) {
        current->counts->crashes_in_conversion++;
        crash(n);
    }
}

void disturb_begin(struct run *r)
{
    current = r;
    hosts_after_change = maybe_crash;
}

/* ---- the victim ---------------------------------------------------------- */

/* The new directory is empty, a snapshot, or one that was there before. */
static void mount(struct run *r)
{
    struct directory *data = &r->victim->data, was = *data;
    unsigned k = (unsigned)draw(r->sim, r->n_volumes + 1) % VOLUMES_MAX;

    if (k == r->n_volumes) {
        fs_as_program = true;
        r->volumes[k] =
            chance(r->sim, 1, 2) ? directory_copy(data) : (struct directory){0};
        r->volumes[k].number = ++r->n_volumes;
        fs_as_program = false;
    }
    trace(r->sim, r->victim->number + 1, "mount", r->volumes[k].number, 0, 0);
    *data = r->volumes[k];
    r->volumes[k] = was;
    for (unsigned i = 0; i < r->next_name; i++) {
        r->files[i].tainted = true;
    }
    r->counts->mounts++;
}

static void overwrite(const char *path, const char *text, size_t len)
{
    int fd = open(path, O_RDWR | O_TRUNC);

    if (fd >= 0) {
        (void)!write(fd, text, len);
        close(fd);
    }
}

static void change_file(struct run *r, unsigned name, unsigned other)
{
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_SHM,
                                           SIDECAR_SOCKET};
    const char *path = run_path(r->victim, name);
    uint64_t kind = draw(r->sim, 6);
    char beside[64];

    trace(r->sim, r->victim->number + 1, "change", name, kind, 0);
    sidecar_path(beside, sizeof beside, path, ".upload");
    if (kind < 2) {
        value_db_write(kind == 0 ? beside : path,
                       FOREIGN_VALUE + r->next_value++);
    }
    fs_as_program = true;
    if (kind == 0) {
        (void)rename(beside, path);
    } else if (kind == 2) {
        (void)rename(path, run_path(r->victim, other));
    } else if (kind == 3) {
        overwrite(path, "no database", chance(r->sim, 1, 2) ? 11 : 0);
    } else if (kind == 4) {
        overwrite(sidecar_path(beside, sizeof beside, path, SIDECAR_WAL), "",
                  0);
    }
    for (unsigned i = 0; kind == 5 && i < 4; i++) {
        if (chance(r->sim, 1, 2)) {
            (void)unlink(
                sidecar_path(beside, sizeof beside, path, suffixes[i]));
        }
    }
    fs_as_program = false;
    r->files[name].tainted = r->files[other].tainted = true;
    r->counts->changes++;
}

void disturb_victim(struct run *r)
{
    unsigned name = (unsigned)draw(r->sim, LIVE_NAMES);

    if (chance(r->sim, 3, 4)) {
        change_file(r, name, (unsigned)draw(r->sim, LIVE_NAMES));
    } else {
        mount(r);
    }
}
