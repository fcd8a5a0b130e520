/* The questions about the running application. Its *parts* are its running
 * services, and those of its Compose containers that have Marmot. The answer
 * "no" is a problem that keeps the application from being confirmed, so it
 * appears in status and fails the drill. It restarts and moves nothing.
 *
 * 1. Does it use a replicated database? Yes, if one of its processes has one
 *    open, or is known to the node. No, if it has a local database open for
 *    writing instead, or has committed to one while it started. Otherwise the
 *    inspection cannot tell.
 * 2. Does all of it stay up? The companion watches the units
 *    (hosting/companion/unit_watch.h), and inspector_docker.c the containers
 *    that have no unit.
 * 3. Does every process have Marmot, and its security label? See
 *    inspector_processes.c. */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/processes.h"
#include "cli/internal.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"

/* A later commit to a local database may be a backup. */
#define START_MS 60000u

void inspector_add_part(struct inspector *i, unsigned unit, const char *name,
                        const char *cgroup)
{
    struct running_part *part = kept_alloc(sizeof *part);

    *part = (struct running_part){unit, name, cgroup, i->parts};
    i->parts = part;
}

/* ---- the replicated database --------------------------------------------- */

struct database_use {
    bool is_replicated;
    const char *local; /* The path as the application sees it, or "". */
};

/* A local database in a connected directory has been excluded on purpose. */
static void read_open_files(const struct inspector *i,
                            const struct strings *pids,
                            struct database_use *use)
{
    for (const struct open_file *f = processes_open_files(pids); f != NULL;
         f = f->next) {
        if (marker_is_beside(f->reachable)) {
            use->is_replicated = true;
        } else if (f->is_writable && processes_is_database(f->link) &&
                   !application_is_local(i->application, f->path) &&
                   managed_claim_find(f->reachable) == 0) {
            use->local = f->path;
        }
    }
}

/* Many programs open their database only during a request. */
static void ask_node(const struct inspector *i, const struct strings *pids,
                     uint64_t age_ms, struct database_use *use)
{
    json_t *status = node_service_status(), *one, *program;
    size_t k, n;

    json_array_foreach(json_object_get(status, "databases"), k, one)
    {
        json_array_foreach(json_object_get(one, "programs"), n, program)
        {
            use->is_replicated |= strings_has(
                pids, kept_format("%d", (int)show_number(program, "pid")));
        }
    }
    json_array_foreach(json_object_get(status, "applications"), k, one)
    {
        const json_t *commit = json_object_get(one, "local_commit");
        uint64_t ago_ms = show_number(commit, "age_ms");

        if (json_is_object(commit) && ago_ms < age_ms &&
            age_ms - ago_ms < START_MS &&
            strcmp(container_text(one, "name"), i->application->name) == 0) {
            use->local = container_text(commit, "path");
        }
    }
}

/* An answer lasts until a part starts again. The node's status can be long, so
 * an application that opens nothing is asked about only while it starts. */
static void ask_about_database(struct inspector *i)
{
    const json_t *known = json_object_get(i->memo, "database");
    struct database_use use = {.local = ""};
    uint64_t start_ms = 0, age_ms;
    struct strings pids = {0};

    for (const struct running_part *p = i->parts; p != NULL; p = p->next) {
        uint64_t ms =
            strtoull(i->units[p->unit].inactive_exit, NULL, 10) / 1000;

        start_ms = ms > start_ms ? ms : start_ms;
    }
    age_ms = clock_ms() - start_ms;
    if (known != NULL && show_number(known, "start") == start_ms) {
        use.is_replicated = json_is_true(json_object_get(known, "replicated"));
        use.local = kept_format("%s", container_text(known, "local"));
    }
    for (const struct running_part *p = i->parts;
         p != NULL && !use.is_replicated; p = p->next) {
        struct strings own = processes_in_cgroup(p->cgroup);

        strings_add_all(&pids, &own);
    }
    read_open_files(i, &pids, &use);
    if (pids.count > 0 && !use.is_replicated &&
        (age_ms < 2 * (uint64_t)START_MS || i->order->is_drill ||
         use.local[0] != '\0')) {
        ask_node(i, &pids, age_ms, &use);
    }
    json_object_set_new(
        i->memo, "database",
        json_pack("{sI sb ss}", "start", (json_int_t)start_ms, "replicated",
                  use.is_replicated, "local", use.local));
    i->out->uses_database = use.is_replicated;
    if (!use.is_replicated && use.local[0] != '\0') {
        system_fail(
            "it uses the local database %.160s, and no replicated one so far. "
            "Correct the database's path in its settings on that host. If it "
            "needs both, give marmot connect -local with this path",
            use.local);
        inspector_refute(i);
    }
}

/* ---- the questions ------------------------------------------------------- */

void inspector_ask_running(struct inspector *i)
{
    for (unsigned k = 0; k < i->application->n_units; k++) {
        const struct unit *u = &i->units[k];

        if (strcmp(u->active, "active") == 0 && u->cgroup[0] != '\0' &&
            unit_is(u->name, ".service") && !compose_is_unit(u->name)) {
            inspector_add_part(i, k, u->name, u->cgroup);
        }
    }
    if (i->parts != NULL) {
        ask_about_database(i);
    }
}
