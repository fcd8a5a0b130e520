/* marmot connect. plan.h checks the command while the application runs. The
 * steps then have this order, which keeps every row if the command dies:
 *
 *   1. The active units are noted, and the application stops.
 *   2. The node releases the paths that the application no longer has.
 *   3. The description and the drop-ins are written. From then on the units
 *      cannot write to a database that is not replicated.
 *   4. The node hosts the new paths, and starts.
 *   5. Each service makes a test commit.
 *   6. The companion and the units start, and then all other noted units.
 *
 * A failure undoes the steps in reverse. A repetition completes them. If they
 * are complete and the application works, a repetition stops nothing. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/forward_ports.h"
#include "base/json_fields.h"
#include "cli/hosting/edits.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/permissions.h"
#include "cli/hosting/setup.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/confined.h"
#include "cli/hosting/units/interruption.h"
#include "cli/hosting/units/proof.h"
#include "cli/hosting/units/reservation.h"
#include "cli/hosting/units/volumes.h"
#include "cli/internal.h"
#include "hosting/systemd/unit.h"

#define STEP_US 100000u
#define PROGRESS_MS 3000u
/* A program that cannot use its database usually exits within this time, and
 * the companion has noticed it. */
#define SETTLE_MS 3000u
/* The companion needs this long to tell whether a new local database stays. */
#define LOCAL_SETTLE_MS 7000u
/* A unit gets this long to recover from a failure. */
#define FAILURE_MS 8000u

struct connect {
    struct plan plan;
    struct edits edits;
    struct interruption interruption;
    struct strings affected; /* These are the old and the new units. */
    struct strings omitted; /* These leave the application, and stay stopped. */
    enum application_state state;
};

static void list_units(struct connect *k)
{
    const struct plan *p = &k->plan;
    struct strings own = p->units;

    strings_add(&own, connected_companion(p->application.name));
    k->affected = own;
    for (const struct connected *c = p->formers; c != NULL; c = c->next) {
        struct strings former = connected_all_units(c);

        strings_add_all(&k->affected, &former);
    }
    k->omitted = strings_without(&k->affected, &own);
}

/* ---- the steps ----------------------------------------------------------- */

static bool stop_application(struct connect *k)
{
    struct strings stopping = k->affected;

    if (hosting_stops_node(&k->plan.hosting)) {
        strings_add(&stopping, node_service_node()->unit);
    }
    return interruption_note(&k->interruption, &stopping) &&
           (!k->plan.mirrored.changes_on_holder ||
            reservation_begin(k->plan.application.name, k->plan.role.name)) &&
           interruption_stop(&k->affected) && project_stop(&k->plan.project);
}

static bool write_files(const struct connect *k)
{
    return edits_apply(&k->edits) &&
           permissions_update(&k->plan.hosting.user) &&
           project_create(&k->plan.project) &&
           volumes_adopt_empty(&k->plan.volumes);
}

static bool prove(const struct plan *p)
{
    bool done = true;

    for (unsigned i = 0; done && i < p->given.count; i++) {
        done = proof_run(p->services, p->service_count,
                         app_path_parse(p->given.items[i]).path);
    }
    return done;
}

static struct strings units_to_run(const struct application *a, bool has_role)
{
    struct strings units = {0};

    for (unsigned i = 0; i < a->n_units; i++) {
        if ((has_role || !a->units[i].singleton) && !a->units[i].on_demand) {
            strings_add(&units, a->units[i].name);
        }
    }
    return units;
}

/* The companion starts the singleton units if this host gets the role. */
static bool start_units(const struct connect *k)
{
    const struct application *a = &k->plan.application;
    struct strings companion = {0}, everywhere = units_to_run(a, false);

    strings_add(&companion, connected_companion(a->name));
    unit_reset_failed(&k->affected);
    return unit_command("start", &companion) && reservation_end(a->name) &&
           unit_command("start", &everywhere);
}

static bool is_success(enum application_state state)
{
    return state == APPLICATION_RUNNING || state == APPLICATION_STANDBY ||
           state == APPLICATION_STOPPED;
}

static bool is_failure(enum application_state state)
{
    return state == APPLICATION_FAILED || state == APPLICATION_IMPAIRED;
}

/* The application may have created a database in place of the connected one. */
static bool has_only_local_commit(const char *name)
{
    json_t *status = node_service_status(), *one;
    bool has = false;
    size_t i;

    json_array_foreach(json_object_get(status, "applications"), i, one)
    {
        has |= strcmp(field_text(one, "name"), name) == 0 &&
               json_object_get(one, "local_commit") != NULL &&
               !field_is_true(one, "uses_database");
    }
    json_decref(status);
    return has;
}

/* A standby may copy files for a long time, so its progress extends the wait.
 */
static bool await_companion(struct connect *k)
{
    const char *name = k->plan.application.name;
    uint64_t timeout_ms = k->plan.call->timeout_s * UINT64_C(1000);
    uint64_t since_ms = clock_ms(), end_ms = since_ms + timeout_ms;
    uint64_t progress_ms = since_ms + SETTLE_MS + PROGRESS_MS;
    char text[512] = "", before[sizeof text], printed[sizeof text] = "";

    for (;; usleep(STEP_US)) {
        enum application_state former = k->state;
        uint64_t now_ms = clock_ms();

        memcpy(before, text, sizeof text);
        k->state = application_read_state(name, text, sizeof text);
        since_ms = k->state != former ? now_ms : since_ms;
        if (k->state == APPLICATION_WAITING && strcmp(text, before) != 0) {
            end_ms = now_ms + timeout_ms;
        }
        if (is_success(k->state) && now_ms - since_ms >= SETTLE_MS &&
            (k->state != APPLICATION_RUNNING ||
             now_ms - since_ms >= LOCAL_SETTLE_MS ||
             !has_only_local_commit(name))) {
            return true;
        }
        if (is_failure(k->state) && now_ms - since_ms >= FAILURE_MS) {
            return system_fail("%s does not work with Marmot: %s", name, text);
        }
        if (!is_success(k->state) && now_ms >= end_ms) {
            return system_fail(
                "%s is not running after %u s: %s. If it needs more time, "
                "raise -timeout",
                name, k->plan.call->timeout_s, text);
        }
        if (!is_success(k->state) && now_ms >= progress_ms) {
            if (strcmp(text, printed) != 0) {
                printf("Waiting for %s: %s\n", name, text);
            } else {
                printf("Still waiting for %s.\n", name);
            }
            memcpy(printed, text, sizeof text);
            progress_ms = now_ms + PROGRESS_MS;
        }
    }
}

static void print_journals(const struct plan *p)
{
    node_service_print_journal(connected_companion(p->application.name));
    for (unsigned i = 0; i < p->service_count; i++) {
        node_service_print_journal(p->services[i].name);
        confined_explain(p->services[i].label, getpid());
    }
    if (p->containers != NULL) {
        confined_explain_containers();
    }
    if (p->compose != NULL) {
        (void)compose_command(p->compose, true, "logs --tail=12");
    }
}

static bool start_application(struct connect *k)
{
    const struct plan *p = &k->plan;
    bool runs = start_units(k) && (system_is_dry_run() || await_companion(k));

    for (unsigned i = 0; runs && !system_is_dry_run() && i < p->service_count;
         i++) {
        runs = service_check_running(&p->services[i]);
    }
    if (!runs) {
        print_journals(p);
    }
    return runs;
}

static bool change(struct connect *k)
{
    struct plan *p = &k->plan;

    return stop_application(k) &&
           mirrored_discard_stale(&p->mirrored, &p->hosting.user) &&
           hosting_release(&p->hosting) &&
           mirrored_request(&p->mirrored, &p->user, true) &&
           interruption_exempt(&k->interruption, &k->omitted) &&
           write_files(k) && hosting_host(&p->hosting, &p->services[0].user) &&
           node_service_start() && node_service_wait_current() && prove(p) &&
           start_application(k) &&
           interruption_end(&k->interruption, &k->omitted);
}

/* ---- a repetition -------------------------------------------------------- */

/* Returns true if a restart of the application would change nothing. */
static bool is_connected(struct connect *k)
{
    const struct plan *p = &k->plan;
    char text[512];
    enum application_state state =
        application_read_state(p->application.name, text, sizeof text);

    if (state == APPLICATION_UNKNOWN || state == APPLICATION_FAILED ||
        system_exists(k->interruption.path) || edits_change_units(&k->edits) ||
        hosting_stops_node(&p->hosting) || p->is_reserved ||
        !mirrored_is_complete(&p->mirrored)) {
        return false;
    }
    for (unsigned i = 0; i < p->service_count; i++) {
        if (confined_lacks_library(&p->services[i])) {
            return false;
        }
    }
    k->state = state;
    return true;
}

/* Repairs what needs no restart. A fault that leaves the application serving,
 * such as a failed job, is left to marmot status. */
static bool confirm(struct connect *k)
{
    const struct plan *p = &k->plan;
    struct strings wanted = units_to_run(
                       &p->application,
                       system_exists(kept_format("/run/" COMPANION_PREFIX
                                                 "%s/" COMPANION_ACTIVE,
                                                 p->application.name))),
                   active = {0}, stopped = {0};

    if (!unit_select(&wanted, unit_is_active, &active) ||
        !edits_apply(&k->edits) || !permissions_update(&p->hosting.user)) {
        return false;
    }
    if (k->state != APPLICATION_STOPPED) {
        stopped = strings_without(&wanted, &active);
    }
    if (system_count_changes() + k->edits.enabled.count + stopped.count == 0) {
        printf(SETUP_UNCHANGED "%s is already connected in this way.\n",
               p->application.name);
    } else {
        unit_reset_failed(&stopped);
        if (!system_reload_units(node_service_node()->unit) ||
            !unit_command("start", &stopped)) {
            return false;
        }
    }
    return system_is_dry_run() || is_success(k->state) ||
           k->state == APPLICATION_IMPAIRED || await_companion(k);
}

/* ---- a failure ----------------------------------------------------------- */

/* Otherwise the cluster would miss a singleton that has never run. */
static void retire_new_role(const struct connect *k)
{
    if (k->plan.role_is_new && k->state != APPLICATION_UNKNOWN) {
        (void)kept(system_ask(
            NULL, WORDS("sh", "-c", "\"$0\" retire -config \"$1\" \"$2\" 2>&1",
                        install_program(), node_service_node()->config,
                        k->plan.role.name)));
    }
}

/* Units that depend on a singleton can start only when its companion has the
 * role again. The application may have been failing before this command. */
static void restart_companion(struct connect *k)
{
    const char *unit = connected_companion(k->plan.application.name);

    k->state = APPLICATION_UNKNOWN;
    if (k->plan.formers != NULL && k->plan.formers->is_singleton &&
        strings_has(&k->interruption.active, unit) &&
        unit_command("start", &(struct strings){&unit, 1}) &&
        reservation_end(k->plan.application.name)) {
        (void)await_companion(k);
    }
}

/* The units start even if a step fails, because their drop-ins are reverted
 * only after the files have become ordinary again. */
static bool undo(struct connect *k)
{
    struct plan *p = &k->plan;
    bool undone;

    puts("Undoing the changes.");
    (void)interruption_exempt(&k->interruption, &(struct strings){0});
    undone = interruption_stop(&k->affected);
    retire_new_role(k);
    (void)mirrored_request(&p->mirrored, &p->user, false);
    undone = undone && hosting_undo(&p->hosting) && edits_revert(&k->edits) &&
             permissions_update(&p->hosting.user);
    undone = node_service_start() && undone && project_restore(&p->project);
    if (undone) {
        restart_companion(k);
    }
    return interruption_end(&k->interruption, &(struct strings){0}) && undone;
}

static void report_failure(const struct connect *k, bool undone)
{
    const struct hosting *h = &k->plan.hosting;
    const char *name = k->plan.application.name;
    bool has_imported = false;

    for (unsigned i = 0; h->has_hosted && i < h->count; i++) {
        has_imported = has_imported || (h->paths[i].placement.imports &&
                                        !h->paths[i].cluster_had_it);
    }
    if (!undone) {
        system_fail(
            "%1$s could not be put back as it was. Fix the cause, and repeat "
            "the command, or run marmot disconnect %1$s",
            name);
    } else {
        system_fail("%s is as before%s", name,
                    has_imported ? ". The cluster may keep a copy of its rows, "
                                   "so add -keep local when you try again"
                                 : "");
    }
}

/* ---- the report ---------------------------------------------------------- */

static void report_units(const struct plan *p)
{
    const struct application *a = &p->application;
    struct strings paths = {0}, disabled = {0};

    for (unsigned i = 0; i < p->paths.count; i++) {
        struct app_path path = app_path_parse(p->paths.items[i]);

        if (!app_path_is_own(path)) {
            strings_add(&paths, path.path);
        }
    }
    for (const struct service *s = p->services;
         s < p->services + p->service_count; s++) {
        printf("%s is connected to %s through %s.\n", s->name,
               strings_join(&paths, ", "),
               s->is_wrapped ? "marmot run" : "LD_PRELOAD");
    }
    for (unsigned i = 0; i < a->n_units; i++) {
        const struct unit *u = a->units[i].singleton || a->units[i].on_demand
                                   ? NULL
                                   : unit_read(a->units[i].name);

        if (u != NULL && strcmp(u->file_state, "disabled") == 0) {
            strings_add(&disabled, a->units[i].name);
        }
    }
    if (disabled.count > 0) {
        printf("To start it at boot, run: systemctl enable %s\n",
               strings_join(&disabled, " "));
    }
}

static void report_removals(const struct connect *k)
{
    const struct strings *released = &k->plan.hosting.released;
    struct strings units =
        strings_without(&k->plan.former_units, &k->plan.units);

    for (unsigned i = 0; i < units.count; i++) {
        printf("%s is disconnected, stopped and disabled.\n", units.items[i]);
    }
    for (unsigned i = 0; i < released->count; i++) {
        struct app_path path = app_path_parse(released->items[i]);

        if (!app_path_is_own(path)) {
            printf(
                "%s is no longer replicated. The cluster keeps its own copy.\n",
                path.path);
        }
    }
}

static void report_users(const struct plan *p)
{
    const struct account *node = &p->hosting.user;

    for (const struct service *s = p->services;
         s < p->services + p->service_count; s++) {
        if (s->user.uid != node->uid && s->user.uid != 0) {
            printf(
                "Note: the node runs as %s, and %s as %s. On other hosts the "
                "node owns the files, so the service cannot chmod them. It "
                "cannot use private directories or PrivateUsers either.\n",
                node->name, s->name, s->user.name);
        }
    }
}

/* These are no errors, because a change begins on one host, and the application
 * may be installed on a standby later. */
static void report_conditions(void)
{
    struct strings names = {0};
    json_t *status = node_service_status();
    const json_t *all =
        json_object_get(json_object_get(status, "health"), "conditions");
    char room[32];

    strings_append(&names, WORDS("application-differs", "application-fault",
                                 "application-outdated", "files-failed"));
    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *one = json_array_get(all, i);

        if (strings_has(&names, show_text(one, "name", room))) {
            printf("Warning: %s.\n", show_text(one, "text", room));
        }
    }
    json_decref(status);
}

static void report(const struct connect *k)
{
    const struct plan *p = &k->plan;
    const struct application *a = &p->application;
    unsigned monitor = host_node_ports(node_service_node()).monitor;
    struct forward_ports ports;

    report_units(p);
    report_removals(k);
    printf("The application %s %s.\n", a->name,
           k->state == APPLICATION_STANDBY   ? "has a standby on this host"
           : k->state == APPLICATION_STOPPED ? "is stopped for maintenance"
                                             : "runs on this host");
    if (monitor != 0) {
        printf("A load balancer can check port %u with /health.\n", monitor);
    }
    if (a->forward != NULL && forward_ports_parse(a->forward, &ports)) {
        printf(
            "Send requests to port %u of any host, and open that port between "
            "the hosts.\n",
            (unsigned)ports.listen.port);
    }
    report_users(p);
    mirrored_report(&p->mirrored);
    report_conditions();
}

static bool connect_units(struct connect *k)
{
    bool is_repetition, done;

    interruption_init(&k->interruption, k->plan.application.name);
    if (!plan_complete(&k->plan) || !edits_init(&k->edits, &k->plan)) {
        (void)interruption_end(&k->interruption, &(struct strings){0});
        return false;
    }
    list_units(k);
    plan_report_local(&k->plan);
    for (unsigned i = 0; i < k->plan.service_count; i++) {
        service_describe_driver(&k->plan.services[i]);
    }
    is_repetition = is_connected(k);
    done = is_repetition ? confirm(k) : change(k);
    if (system_is_dry_run()) {
        return done;
    }
    if (done) {
        mirrored_release(&k->plan.mirrored, &k->plan.user);
        plan_report_local(&k->plan);
        report(k);
    } else if (!is_repetition) {
        report_failure(k, undo(k));
    }
    return done;
}

bool setup_connect(const struct call *c)
{
    struct connect *k = kept_alloc(sizeof *k);
    bool done;

    if (!plan_units(&k->plan, c)) {
        return false;
    }
    if (system_is_dry_run() && k->plan.containers != NULL) {
        struct strings words = plan_path_words(&k->plan);

        plan_preview_local(&k->plan, &words);
        plan_preview_containers(&k->plan);
        return plan_check_volumes(&k->plan);
    }
    done = connect_units(k);
    volumes_prune();
    return done;
}
