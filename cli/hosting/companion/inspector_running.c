/* The questions about the running application. Its *parts* are its running
 * services, and those of its Compose containers that have Marmot. The answer
 * "no" is a problem that keeps the application from being confirmed, so it
 * appears in status and fails the drill.
 *
 * 1. Does it use a replicated database? Yes, if one of its processes has one
 *    open, or is known to the node. No, if it has a substitute
 *    (substitute.h) open for writing instead, or has committed to one. The host
 *    then also fails /health, and is unfit. Otherwise the inspection cannot
 *    tell.
 * 2. Does all of it stay up? The companion watches the units
 *    (hosting/companion/unit_watch.h), and inspector_docker.c the containers
 *    that have no unit.
 * 3. Does every process have Marmot, and its security label? See
 *    inspector_processes.c. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "base/linux_calls.h"
#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/processes.h"
#include "cli/hosting/units/substitute.h"
#include "cli/internal.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"

/* An application without an answer is asked again soon for this long after its
 * start, and for longer if it has a new file that may be a substitute. */
#define START_MS 10000u
#define YOUNG_START_MS 60000u
/* A job's scratch database can have any tables, but does not get older. */
#define SCRATCH_S 3
/* The databases of many tenants have the same tables. */
#define COMPARED_MAX 16u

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
    struct strings pids, replicated;
    /* The paths as the application sees them, of the local databases that it
     * writes and of those that a main process has open. */
    struct strings locals, held;
};

static bool is_of_main_process(const struct inspector *i,
                               const struct open_file *f)
{
    for (const struct running_part *p = i->parts; p != NULL; p = p->next) {
        if (atoi(f->link + strlen("/proc/")) == atoi(i->units[p->unit].pid)) {
            return true;
        }
    }
    return false;
}

/* A local database in a connected directory has been excluded on purpose. */
static void read_open_files(const struct inspector *i, struct database_use *use)
{
    for (const struct open_file *f = processes_open_files(&use->pids);
         f != NULL; f = f->next) {
        if (marker_is_beside(f->reachable)) {
            use->is_replicated = true;
        } else if (f->is_writable && processes_is_database(f->link) &&
                   managed_claim_find(f->reachable) == 0) {
            strings_add(&use->locals, f->path);
            if (is_of_main_process(i, f)) {
                strings_add(&use->held, f->path);
            }
        }
    }
}

/* Many programs open their database only during a request. Returns false if the
 * node does not answer. */
static bool ask_node(const struct inspector *i, uint64_t age_ms,
                     struct database_use *use)
{
    json_t *status = node_service_status(), *one, *program;
    size_t k, n;

    json_array_foreach(json_object_get(status, "databases"), k, one)
    {
        json_array_foreach(json_object_get(one, "programs"), n, program)
        {
            use->is_replicated |= strings_has(
                &use->pids,
                kept_format("%d", (int)show_number(program, "pid")));
        }
        if (use->replicated.count < COMPARED_MAX &&
            !field_is_true(one, "internal")) {
            strings_add(&use->replicated, field_text(one, "path"));
        }
    }
    json_array_foreach(json_object_get(status, "applications"), k, one)
    {
        const json_t *commit = json_object_get(one, "local_commit");

        if (json_is_object(commit) && show_number(commit, "age_ms") < age_ms &&
            strcmp(field_text(one, "name"), i->application->name) == 0) {
            strings_add(&use->locals, field_text(commit, "path"));
        }
    }
    return status != NULL;
}

/* Returns the path of a substitute, or "". */
static const char *find_substitute(const struct inspector *i,
                                   const struct database_use *use,
                                   uint64_t age_ms)
{
    for (unsigned k = 0; k < use->locals.count; k++) {
        const char *path = use->locals.items[k], *reachable = NULL;
        struct linux_statx st = {0};

        for (unsigned n = 0; n < use->pids.count && st.stx_ino == 0; n++) {
            reachable =
                kept_format("/proc/%s/root%s", use->pids.items[n], path);
            (void)linux_statx(AT_FDCWD, reachable, 0,
                              LINUX_STATX_INO | LINUX_STATX_BTIME, &st);
        }
        if (st.stx_ino == 0 ||
            application_declares_local(i->application, path) ||
            !substitute_matches(reachable, &use->replicated)) {
            continue;
        }
        if (time(NULL) - st.stx_btime_sec > SCRATCH_S ||
            strings_has(&use->held, path)) {
            return path;
        }
        i->out->is_undecided |= age_ms < YOUNG_START_MS;
    }
    return "";
}

/* The answer "yes" lasts until a part starts again. */
static void ask_about_database(struct inspector *i, const json_t *known)
{
    struct database_use use = {0};
    uint64_t start_ms = 0, age_ms;

    for (const struct running_part *p = i->parts; p != NULL; p = p->next) {
        uint64_t ms =
            strtoull(i->units[p->unit].inactive_exit, NULL, 10) / 1000;

        start_ms = ms > start_ms ? ms : start_ms;
    }
    age_ms = clock_ms() - start_ms;
    if (known != NULL && show_number(known, "start") == start_ms) {
        use.is_replicated = field_is_true(known, "replicated");
        strings_add(&use.locals, kept_format("%s", field_text(known, "local")));
    }
    for (const struct running_part *p = i->parts;
         p != NULL && !use.is_replicated; p = p->next) {
        struct strings own = processes_in_cgroup(p->cgroup);

        strings_add_all(&use.pids, &own);
    }
    read_open_files(i, &use);
    if (!use.is_replicated && !ask_node(i, age_ms, &use)) {
        return;
    }
    i->out->uses_database = use.is_replicated;
    i->out->is_undecided = !use.is_replicated && age_ms < START_MS;
    json_object_set_new(
        i->memo, "database",
        json_pack("{sI sb ss sI}", "start", (json_int_t)start_ms, "replicated",
                  use.is_replicated, "local",
                  use.is_replicated ? "" : find_substitute(i, &use, age_ms),
                  "drill", (json_int_t)i->order->drill));
}

/* A host that has used a substitute stays unfit after the application has
 * stopped there, until the next drill tries it again. */
static void check_database(struct inspector *i)
{
    const json_t *known = json_object_get(i->memo, "database");
    const char *local;

    if (i->parts != NULL) {
        ask_about_database(i, known);
    } else if (i->order->drill != 0 &&
               i->order->drill != show_number(known, "drill")) {
        json_object_del(i->memo, "database");
    }
    local = field_text(json_object_get(i->memo, "database"), "local");
    if (local[0] != '\0') {
        system_fail(
            "it uses the local database %.160s in place of the replicated one. "
            "Correct the path in its settings on that host, and restart it or "
            "run marmot drill. If it needs both, give marmot connect -local "
            "with this path",
            local);
        inspector_disqualify(i);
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
    check_database(i);
}
