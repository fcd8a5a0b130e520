/* A plan is built in two stages. The first finds the units: those on the
 * command line, the services that they start, and with -add those of the former
 * applications. The application keeps a former name, takes the name that the
 * same units have on other hosts, or is named after its first service.
 *
 * The second stage completes the plan, and stops at the first failure:
 *
 * 1. Decide which units are singleton units, and check the flags.
 * 2. Inspect the containers, and resolve the database paths.
 * 3. Decide how each service gets Marmot, and check its access to the paths.
 * 4. Wait until the node is current, and choose the database for the role and
 *    the user for the companion.
 * 5. Decide which paths the node hosts and releases, and whether this host or
 *    the cluster supplies the rows and the mirrored files. */
#include "cli/hosting/plan.h"

#include <stdlib.h>
#include <string.h>

#include "cli/commands.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/units/compose.h"
#include "cli/hosting/units/members.h"
#include "cli/hosting/units/proof.h"
#include "cli/hosting/units/reservation.h"
#include "cli/internal.h"
#include "hosting/systemd/unit.h"

/* The companion gives singleton units at least this long to stop. */
#define STOP_TIMEOUT_S 30u
#define SYSTEMD_VERSION_MIN 240

static const char *unit_of(const struct plan *p, const char *word)
{
    const char *unit = unit_with_suffix(word);

    return p->compose != NULL && unit != word ? compose_unit(p->compose, word)
                                              : unit;
}

/* The last argument is a path even without a slash, unless it has the suffix of
 * a unit and follows another path. */
static struct strings arguments(const struct plan *p, bool are_paths)
{
    const struct call *c = p->call;
    struct strings words = {0};
    bool has_path = false;

    for (int i = 0; i < c->argc; i++) {
        const char *word = c->argv[i];
        bool is_path =
            i > 0 && (strpbrk(word, "/=") != NULL ||
                      (i == c->argc - 1 &&
                       !(has_path && unit_with_suffix(word) == word)));

        has_path = has_path || is_path;
        if (is_path == are_paths) {
            strings_add(&words, is_path ? word : unit_of(p, word));
        }
    }
    return words;
}

struct strings plan_path_words(const struct plan *p)
{
    return arguments(p, true);
}

static struct strings only_one_units(const struct plan *p)
{
    const struct call *c = p->call;
    struct strings units = {0};

    for (unsigned i = 0; i < c->flag_count; i++) {
        if (strcmp(c->flags[i].row->text.name, "only-one") == 0) {
            strings_add(&units, unit_of(p, c->flags[i].value));
        }
    }
    return units;
}

/* ---- units --------------------------------------------------------------- */

/* The unit of a Compose service need not exist yet. */
static bool check_units(const struct plan *p)
{
    const struct strings *units = &p->units;
    bool fits = units->count <= APPLICATION_UNITS_MAX ||
                system_fail("an application can have at most %d units",
                            APPLICATION_UNITS_MAX);

    for (unsigned i = 0; fits && i < units->count; i++) {
        fits = (p->compose != NULL && compose_is_unit(units->items[i])) ||
               members_check(units->items[i]);
    }
    return fits;
}

static void find_formers(struct plan *p)
{
    struct connected **formers = &p->formers, **others = &p->others;

    for (struct connected *c = connected_list(), *next; c != NULL; c = next) {
        next = c->next;
        c->next = NULL;
        if (strings_without(&c->units, &p->units).count == c->units.count) {
            *others = c;
            others = &c->next;
            continue;
        }
        *formers = c;
        formers = &c->next;
        strings_add_all(&p->former_units, &c->units);
        strings_add_all(&p->former_paths, &c->paths);
    }
}

/* Fails if the plan merges several connected applications and omits a unit of
 * any but the first. The command reconnects the first application, so a unit of
 * that one is omitted on purpose. */
static bool check_formers(const struct plan *p)
{
    for (const struct connected *c = p->formers; c != NULL; c = c->next) {
        struct strings omitted = strings_without(&c->units, &p->units);

        if (omitted.count > 0 && c != p->formers) {
            return system_fail(
                "the command would join the applications %s and %s, but leaves "
                "out %s. Name all of their units, or disconnect one of them "
                "first",
                p->formers->description.name, c->description.name,
                omitted.items[0]);
        }
    }
    return true;
}

static struct strings singleton_units(const struct plan *p)
{
    struct strings units = only_one_units(p);

    if (call_has(p->call, "singleton")) {
        return p->units;
    }
    for (const struct connected *c = p->formers;
         c != NULL && call_has(p->call, "add"); c = c->next) {
        if (c->is_singleton && connected_has_companion(c)) {
            return p->units;
        }
        for (unsigned i = 0; i < c->description.n_units; i++) {
            if (c->description.units[i].singleton) {
                strings_add(&units, c->description.units[i].name);
            }
        }
    }
    return units;
}

static bool describe_units(struct plan *p)
{
    struct strings singletons = singleton_units(p);
    struct application *a = &p->application;
    bool done = members_add_services(&singletons) &&
                members_add_triggers(&singletons, &p->units);

    for (unsigned i = 0; done && i < p->units.count; i++) {
        struct application_unit *u = &a->units[a->n_units++];

        u->name = p->units.items[i];
        u->singleton = strings_has(&singletons, u->name);
        done = members_find_on_demand(u->name, &p->units, &u->on_demand);
    }
    p->is_singleton = application_count_singletons(a) == a->n_units;
    return done;
}

static bool is_taken(const char *name)
{
    return system_exists(connected_description(name)) ||
           system_exists(
               kept_format(UNIT_DIRECTORY "/%s", connected_companion(name)));
}

const char *plan_name_of(const char *unit)
{
    size_t skip = compose_is_unit(unit) ? strlen(COMPOSE_UNIT_PREFIX) : 0;
    char *name =
        kept_format("%.*s", APPLICATION_NAME_MAX - 8, unit_stem(unit) + skip);

    for (char *at = name; (at = strpbrk(at, "@:\\")) != NULL;) {
        *at = '-';
    }
    return name;
}

static const char *new_name(const struct plan *p)
{
    const char *first = p->units.items[0], *name;

    for (unsigned i = p->units.count; i-- > 0;) {
        first =
            unit_is(p->units.items[i], ".service") ? p->units.items[i] : first;
    }
    name = plan_name_of(first);
    for (unsigned number = 2; is_taken(name); number++) {
        name = kept_format("%s-%u", plan_name_of(first), number);
    }
    return name;
}

/* The role of an application on all hosts has the application's name. A host
 * that is connected later can find that name only among the services. */
static bool check_name(const struct plan *p)
{
    const char *name = p->application.name;
    bool loses_namesake = false;

    for (unsigned i = 0; i < p->former_units.count; i++) {
        const char *unit = p->former_units.items[i];

        if (unit_is(unit, ".service") &&
            strcmp(plan_name_of(unit), name) == 0) {
            loses_namesake = !strings_has(&p->units, unit);
        }
    }
    return p->is_singleton || !loses_namesake ||
           system_fail(
               "the application %1$s must keep the service that it is named "
               "after, because other hosts find it by that name. To remove "
               "that service, first run marmot disconnect %1$s on all hosts",
               name);
}

/* A new host takes the name, and thus the role, that the same units have on
 * other hosts, even if its command lists them in another order. */
static const char *shared_name(const struct plan *p)
{
    json_t *status = node_service_status();
    const json_t *all = json_object_get(status, "applications_elsewhere");
    const char *name = NULL;
    uint32_t digest = 0;
    char room[32];

    for (unsigned i = 0; i < p->units.count; i++) {
        digest += application_hash(p->units.items[i]);
    }
    for (size_t i = 0; i < json_array_size(all); i++) {
        if (show_number(json_array_get(all, i), "units") == digest) {
            name = kept_format("%s",
                               show_text(json_array_get(all, i), "name", room));
        }
    }
    json_decref(status);
    return name != NULL && application_name_valid(name) && !is_taken(name)
               ? name
               : new_name(p);
}

/* The companion needs $RUNTIME_DIRECTORY and $STATE_DIRECTORY, which RHEL 8 has
 * added to its version 239. */
static bool check_systemd(void)
{
    const char *version;

    if (!node_service_has_systemd()) {
        return system_fail(
            "this host has no systemd. Start the application with marmot run "
            "-- PROGRAM instead");
    }
    version = unit_manager_property("Version");
    return version != NULL &&
           (atoi(version + strcspn(version, "0123456789")) >=
                SYSTEMD_VERSION_MIN ||
            strstr(version, ".el8") != NULL ||
            system_fail("marmot connect needs systemd %d or later, and this "
                        "host has %s. Upgrade the host, or start the "
                        "application with marmot run -- PROGRAM instead",
                        SYSTEMD_VERSION_MIN, version));
}

bool plan_units(struct plan *p, const struct call *c)
{
    const char *project = call_value(c, "compose");
    struct strings only_one;

    *p = (struct plan){.call = c, .settings = kept(node_service_settings())};
    if (p->settings != NULL && settings_are_of_witness(p->settings)) {
        return system_fail(
            "this host is a witness, and has no databases. Connect the "
            "application on the other hosts only");
    }
    if (p->settings == NULL || !check_systemd()) {
        return false;
    }
    if (project != NULL && !compose_open(project, &p->compose)) {
        return false;
    }
    p->units = arguments(p, false);
    only_one = only_one_units(p);
    strings_add_all(&p->units, &only_one);
    if (!system_reload_units(node_service_node()->unit) || !check_units(p) ||
        !members_add_services(&p->units)) {
        return false;
    }
    find_formers(p);
    if (call_has(c, "add")) {
        struct strings named = p->units;

        p->units = p->former_units;
        strings_add_all(&p->units, &named);
    }
    if (!members_add_triggers(&p->units, &p->former_units)) {
        return false;
    }
    p->application.name = p->formers && connected_has_companion(p->formers)
                              ? p->formers->description.name
                              : shared_name(p);
    return check_units(p) && check_formers(p) && plan_find_containers(p);
}

/* ---- services and users -------------------------------------------------- */

/* The node needs the groups through which its own user reaches the files. */
static bool lend_groups(const struct service *s, struct account *node)
{
    bool done = true;

    for (unsigned i = 0; s->user.uid == node->uid && i < s->user.group_count;
         i++) {
        done =
            done && (s->user.groups[i] == node->gid ||
                     system_add_group(
                         node, kept_format("%u", (unsigned)s->user.groups[i])));
    }
    return done;
}

static bool has_directories(const struct plan *p)
{
    for (unsigned i = 0; i < p->given.count; i++) {
        if (!system_exists(
                app_path_directory(app_path_parse(p->given.items[i])))) {
            return false;
        }
    }
    return true;
}

static bool plan_service(struct plan *p, struct service *s, const char *unit)
{
    for (const struct container *c = p->containers; c != NULL; c = c->next) {
        if (strcmp(c->unit, unit) == 0) {
            return service_init_container(s, c);
        }
    }
    return service_init(s, unit, plan_paths_variable(p, NULL),
                        &p->hosting.user) &&
           lend_groups(s, &p->hosting.user) &&
           proof_rehearse(s, has_directories(p));
}

/* An engine needs a moment after the container has stopped. */
static unsigned stop_timeout_s(const struct service *s)
{
    return s->container != NULL ? s->container->stop_timeout_s + 5
                                : members_stop_timeout_s(s->unit, s->lines);
}

static bool plan_services(struct plan *p)
{
    struct application *a = &p->application;

    p->services = kept_alloc(a->n_units * sizeof *p->services);
    for (const struct application_unit *u = a->units; u < a->units + a->n_units;
         u++) {
        struct service *s = &p->services[p->service_count];
        unsigned timeout_s;

        if (!unit_is(u->name, ".service")) {
            continue;
        }
        if (!plan_service(p, s, u->name)) {
            return false;
        }
        s->is_singleton = u->singleton;
        if (!service_check_contained(s)) {
            return false;
        }
        p->service_count++;
        timeout_s = u->singleton ? stop_timeout_s(s) : 0;
        if (timeout_s > STOP_TIMEOUT_S && timeout_s > a->timeout_s) {
            a->timeout_s = timeout_s;
        }
    }
    return p->service_count > 0 ||
           system_fail("%s starts no service. Name the application's services",
                       p->units.items[0]);
}

/* Only root can mirror the files of several users. */
static bool choose_user(struct plan *p)
{
    struct application *a = &p->application;
    bool is_common = p->services[0].user.uid != 0;

    for (unsigned i = 1; i < p->service_count; i++) {
        is_common =
            is_common && p->services[i].user.uid == p->services[0].user.uid;
    }
    p->user = is_common ? p->services[0].user : p->hosting.user;
    if (!is_common && a->files.count > 0 &&
        !system_find_account("root", &p->user)) {
        return system_fail("/etc/passwd has no user root");
    }
    a->user = p->user.name;
    a->groups[a->n_groups++] = kept_format("%u", (unsigned)p->user.gid);
    for (unsigned i = 0; i < p->user.group_count; i++) {
        a->groups[a->n_groups++] =
            kept_format("%u", (unsigned)p->user.groups[i]);
    }
    return true;
}

/* ---- the rest ------------------------------------------------------------ */

/* With -add, the flags that the command omits keep their values. */
static bool take_flags(struct plan *p)
{
    const struct call *c = p->call;
    const char *keep = call_value(c, "keep");
    struct application *a = &p->application;

    a->check = call_value(c, "check");
    a->forward = call_value(c, "forward");
    a->grace = call_value(c, "grace");
    if (call_has(c, "add") && p->formers != NULL) {
        a->check = a->check ? a->check : p->formers->description.check;
        a->forward = a->forward ? a->forward : p->formers->description.forward;
        a->grace = a->grace ? a->grace : p->formers->description.grace;
    }
    if (call_has(c, "singleton") && call_has(c, "only-one")) {
        return system_fail(
            "-singleton runs all units on one host. Remove it or -only-one");
    }
    if (!connected_check_address(a)) {
        return false;
    }
    return keep == NULL || strcmp(keep, "local") == 0 ||
           strcmp(keep, "cluster") == 0 ||
           system_fail("-keep %s: must be cluster or local", keep);
}

static bool describe_paths(struct plan *p)
{
    struct application *a = &p->application;
    struct failure failure = {0};

    if (p->paths.count > APPLICATION_PATHS_MAX ||
        p->container_paths.count > APPLICATION_PATHS_MAX) {
        return system_fail(
            "an application can have at most %d paths. Connect their directory",
            APPLICATION_PATHS_MAX);
    }
    for (unsigned i = 0; i < p->paths.count; i++) {
        a->paths[a->n_paths++] = p->paths.items[i];
    }
    for (unsigned i = 0; i < p->container_paths.count; i++) {
        a->container_files[a->n_container_files++] =
            p->container_paths.items[i];
    }
    a->role = p->role.path;
    return application_check(a, &failure) || system_fail("%s", failure.why);
}

/* A killed command may have left the node stopped, and its copies half moved.
 * The node must not start before they have arrived. */
static bool consult_node(const struct plan *p)
{
    return hosting_is_incomplete(&p->former_paths, p->settings,
                                 &p->hosting.user) ||
           (node_service_start() && node_service_wait_current());
}

static bool is_holder(struct plan *p)
{
    const char *name = p->formers->description.name;

    p->is_reserved = reservation_find(name, p->role.name);
    return p->formers->is_singleton &&
           (p->is_reserved ||
            system_exists(kept_format(
                "/run/" COMPANION_PREFIX "%s/" COMPANION_ACTIVE, name)));
}

static bool plan_hosting(struct plan *p)
{
    const char *keep = call_value(p->call, "keep");
    struct strings needed = p->paths;

    for (const struct connected *c = p->others; c != NULL; c = c->next) {
        strings_add_all(&needed, &c->paths);
    }
    p->hosting.released =
        hosting_unneeded(&p->former_paths, &needed, p->settings);
    if (!hosting_init(&p->hosting, &p->paths, p->settings)) {
        return false;
    }
    mirrored_spare_uploads(&p->mirrored, &p->hosting);
    if (p->formers != NULL && connected_has_companion(p->formers)) {
        mirrored_compare(&p->mirrored, &p->formers->description, is_holder(p));
    }
    return hosting_check_rows(&p->hosting, keep, &p->named) &&
           mirrored_check(&p->mirrored, &p->hosting,
                          hosting_imports(&p->hosting) ||
                              (keep != NULL && strcmp(keep, "local") == 0),
                          p->runs_elsewhere);
}

bool plan_complete(struct plan *p)
{
    struct strings words = plan_path_words(p);

    return describe_units(p) && take_flags(p) && check_name(p) &&
           hosting_find_user(&p->hosting.user) && plan_containers(p, &words) &&
           plan_paths(p, &words) && plan_container_files(p) &&
           plan_services(p) && plan_local(p) && plan_check_volumes(p) &&
           plan_check_access(p) && consult_node(p) && plan_role(p) &&
           choose_user(p) && mirrored_resolve(&p->mirrored, &p->user) &&
           describe_paths(p) && plan_hosting(p);
}
