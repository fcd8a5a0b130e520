#include "node/hosting/singleton_commands.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/hosting/applications.h"
#include "node/hosting/roles.h"
#include "replication/lease/lease.h"
#include "wire/maintenance.h"

/* ---- switchover ---------------------------------------------------------- */

static int switch_over(struct node *n, const struct role *r,
                       const struct pane_singleton_change *c, char *why,
                       size_t size)
{
    const struct singleton *role = &r->state;

    if (maintenance_is_on(role)) {
        snprintf(
            why, size,
            "%1$s is stopped for maintenance. Run marmot resume %1$s first",
            r->name);
        return ERR_MISMATCH;
    }
    if (singleton_is_paused(role)) {
        snprintf(why, size, "%s is paused for a restore. Try again afterwards",
                 r->name);
        return ERR_MISMATCH;
    }
    if (c->generation != 0 && (c->generation != role->generation ||
                               role->phase == SINGLETON_VACANT)) {
        return 0; /* That instance has already given up the role. */
    }
    if (c->to != 0 && member_find(n, c->to) == NULL) {
        snprintf(why, size, "there is no node %" PRIu64 ". See marmot status",
                 c->to);
        return ERR_NOT_FOUND;
    }
    if (role->phase == SINGLETON_VACANT) {
        snprintf(why, size,
                 "%s has no active instance. Start one with marmot run "
                 "-singleton %s -- PROGRAM",
                 r->name, r->name);
        return ERR_MISMATCH;
    }
    if (role->phase == SINGLETON_HELD && role->node != c->to) {
        role_propose_phase(n, r, SINGLETON_REQUESTED, c->to);
    }
    return 0;
}

int singleton_evacuate(struct node *n, uint64_t id, char *why, size_t size)
{
    int rv = 0;

    for_each_role (r, n) {
        if (r->state.node != id || !role_is_held(n, r) ||
            singleton_is_paused(&r->state) || !member_reached(n, id) ||
            role_standbys(n, r) == 0) {
            continue;
        }
        if (r->state.phase == SINGLETON_HELD && !maintenance_is_on(&r->state)) {
            role_propose_phase(n, r, SINGLETON_REQUESTED, 0);
        }
        snprintf(why, size,
                 "it is still handing singleton %s over to a standby. Try "
                 "again when marmot status shows the role on another node",
                 r->name);
        rv = ERR_BUSY;
    }
    return rv;
}

/* ---- retire -------------------------------------------------------------- */

static int retire(struct node *n, const struct role *r, bool *done, char *why,
                  size_t size)
{
    char label[NODE_LABEL_BYTES];

    if (role_is_held(n, r)) {
        snprintf(
            why, size,
            "%s has the role of %s. Stop marmot run -singleton on all hosts "
            "first, or the companions",
            member_label(n, r->state.node, label), r->name);
        return ERR_MISMATCH;
    }
    if (maintenance_is_on(&r->state) && role_any_companion(n, r) != NULL) {
        snprintf(
            why, size,
            "%1$s is stopped for maintenance, and this would start it. Run "
            "marmot resume %1$s, or first disconnect it on all hosts",
            role_any_companion(n, r)->name);
        return ERR_MISMATCH;
    }
    *done = !singleton_is_used(&r->state) && !maintenance_is_on(&r->state);
    if (!*done) {
        role_retire(n, r);
    }
    return 0;
}

/* ---- drop ---------------------------------------------------------------- */

static bool is_running(const struct node *n, const struct role *r)
{
    return role_is_held(n, r) && !singleton_is_paused(&r->state) &&
           !(maintenance_is_on(&r->state) && r->state.phase == SINGLETON_HELD);
}

/* As in a restore, a database without a singleton of its own may belong to any.
 * DB.files is in use only while the active host mirrors a directory. */
static bool may_use(struct node *n, const struct role *r, const char *name)
{
    const struct singleton_report *holder = role_report_of(n, r, r->state.node);
    const struct role *own = role_find(n, name);
    size_t len = strlen(r->name);

    if (own != NULL && singleton_is_used(&own->state)) {
        return own == r;
    }
    if (strncmp(name, r->name, len) == 0 &&
        strcmp(name + len, MIRROR_DB_SUFFIX) == 0) {
        return holder == NULL || holder->details.directories > 0;
    }
    return catalog_find(n, name) != NULL;
}

bool singleton_refuses_drop(struct node *n, const char *name, char *why,
                            size_t size)
{
    for_each_role (r, n) {
        const struct application_report *a = role_any_companion(n, r);

        if (is_running(n, r) && may_use(n, r, name)) {
            snprintf(why, size,
                     "cannot drop %1$s, because the singleton %2$s is running "
                     "and would continue without its rows. Run marmot stop "
                     "%2$s first, or add -online if it does not use %1$s",
                     name, a != NULL ? a->name : r->name);
            return true;
        }
    }
    return false;
}

/* ---- maintenance --------------------------------------------------------- */

static int set_maintenance(struct node *n, struct role *r,
                           struct pane_singleton_change *c, char *why,
                           size_t size)
{
    if (!singleton_is_used(&r->state) && !maintenance_is_on(&r->state) &&
        role_report_of(n, r, n->env.node_id) == NULL) {
        snprintf(why, size,
                 "%s is neither an application nor a singleton. marmot status "
                 "lists both",
                 r->name);
        return ERR_NOT_FOUND;
    }
    c->done = role_set_maintenance(n, r, c->kind == PANE_STOP);
    return 0;
}

/* ---- drill --------------------------------------------------------------- */

/* The token reaches the other hosts with the reports of this host's companion.
 */
static int request_inspection(struct node *n, struct role *r, uint64_t token,
                              char *why, size_t size)
{
    const struct singleton_report *here = role_report_of(n, r, n->env.node_id);
    uint64_t running = application_any_drill(n, r);

    if (here == NULL || !here->details.observed.present) {
        snprintf(why, size,
                 "no companion reports %s to this node. A "
                 "drill needs marmot connect; test marmot run -singleton with "
                 "marmot switchover",
                 r->name);
        return ERR_MISMATCH;
    }
    if (running != 0 && running / DRILL_ROUNDS != token / DRILL_ROUNDS) {
        snprintf(why, size,
                 "another drill is running. Wait until it has ended");
        return ERR_MISMATCH;
    }
    application_note_drill(n, r, token);
    return 0;
}

int singleton_command(struct node *n, struct pane_singleton_change *change,
                      char *why, size_t size)
{
    uint64_t instance = singleton_pause_instance(change->token);
    struct role *r;

    if (role_find(n, change->db) == NULL &&
        catalog_group(n, change->db) == NULL) {
        snprintf(why, size,
                 "this node has no database %s. See marmot list, or marmot "
                 "status for the names of applications",
                 change->db);
        return ERR_NOT_FOUND;
    }
    r = role_get(n, change->db);
    if (roles_unavailable(n, r->shard, why, size)) {
        return ERR_NO_LEADER;
    }
    switch (change->kind) {
    case PANE_SWITCHOVER:
        return switch_over(n, r, change, why, size);
    case PANE_PAUSE:
        change->done = role_pause(n, r, instance);
        return 0;
    case PANE_RESUME:
        change->done = role_resume(n, r, instance);
        return 0;
    case PANE_DRILL:
        return request_inspection(n, r, change->token, why, size);
    case PANE_STOP:
    case PANE_START:
        return set_maintenance(n, r, change, why, size);
    default:
        return retire(n, r, &change->done, why, size);
    }
}
