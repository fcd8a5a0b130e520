/* Checks who can write the paths of a plan, while the application still runs.
 * Each check runs with the identity in question, so that groups, access control
 * lists, capabilities and a unit's restrictions count. */
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/path.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/plan.h"
#include "cli/hosting/units/processes.h"
#include "cli/hosting/units/proof.h"
#include "cli/hosting/units/volumes.h"
#include "vfs/shared/rights.h"

/* ---- the node ------------------------------------------------------------ */

/* A container's user has only a number, and shows only in the files. */
static bool refuse_volume(const struct plan *p, struct app_path path)
{
    const struct account *node = &p->hosting.user;
    struct stat st = {0};

    if (stat(path.path, &st) != 0) {
        (void)stat(app_path_directory(path), &st);
    }
    return system_fail(
        "the node's user %1$s (%2$u) cannot write the database or its "
        "directory in the volume, where the owner is user %3$u. If the "
        "container works as user %2$u, give the volume to that user. "
        "Otherwise give the application its own node, join the other hosts to "
        "it, and repeat this command with its -name: %4$s",
        node->name, (unsigned)node->uid, (unsigned)st.st_uid,
        kept(node_service_init_command(
            p->application.name, kept_format("%u", (unsigned)st.st_uid))));
}

/* Returns the owner of the path or its directory, or else the user of a
 * service, if that is neither root nor the node's user. Otherwise returns 0. */
static uid_t find_other_user(const struct plan *p, struct app_path path)
{
    const char *files[] = {path.path, app_path_directory(path)};
    uid_t node = p->hosting.user.uid;
    struct stat st;

    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (stat(files[i], &st) == 0 && st.st_uid != 0 && st.st_uid != node) {
            return st.st_uid;
        }
    }
    for (unsigned i = 0; i < p->service_count; i++) {
        if (p->services[i].user.uid != 0 && p->services[i].user.uid != node) {
            return p->services[i].user.uid;
        }
    }
    return 0;
}

static bool refuse_other_user(const struct plan *p, struct app_path path,
                              uid_t uid)
{
    const char *name = kept_format("%u", (unsigned)uid);
    const struct service *s = p->services;
    struct account user;

    name = system_find_account(name, &user) ? user.name : name;
    for (unsigned i = p->service_count; i-- > 0;) {
        s = p->services[i].user.uid == uid ? &p->services[i] : s;
    }
    return system_fail(
        "the node's user %s cannot write %s or its directory%s. A node serves "
        "one user, and these files are those of %s. If that is intended, give "
        "the "
        "services of that user their own node, join the other hosts to it, and "
        "connect them there: %s",
        p->hosting.user.name, path.path,
        s->unit->state_directory[0] != '\0'
            ? ", and StateDirectory= resets such permissions at each start"
            : "",
        name, kept(node_service_init_command(s->name, name)));
}

/* The advice takes files only from root, which can still use them afterwards.
 */
static bool refuse_node(const struct plan *p, struct app_path path)
{
    uid_t other = find_other_user(p, path);

    if (path_is_within(path.path, VOLUMES_DIRECTORY)) {
        return refuse_volume(p, path);
    }
    if (other != 0) {
        return refuse_other_user(p, path, other);
    }
    return system_fail(
        "the node's user %1$s cannot write %2$s or its directory. Check their "
        "modes, and those of the directories above. If root owns them, and the "
        "directory has only the application's data, run: chown -R --from=root "
        "%1$s '%3$s'",
        p->hosting.user.name, path.path, app_path_directory(path));
}

/* The node's unit takes all capabilities away, even from root. */
static bool check_node(const struct plan *p, struct app_path path)
{
    const struct unit *u = unit_read(node_service_node()->unit);
    struct placement placement;

    if (u == NULL) {
        return false;
    }
    placement_init(&placement, path, p->settings, &p->hosting.user);
    placement.user.lacks_capabilities =
        strstr(u->capabilities, "cap_dac_override") == NULL;
    return placement_is_writable(&placement) || refuse_node(p, path);
}

/* ---- the services -------------------------------------------------------- */

static bool may_write(void *path)
{
    return access(path, W_OK) == 0;
}

static bool is_in_group(void *group)
{
    return group_member(*(gid_t *)group) != 0;
}

/* A worker that changes its user does not keep the groups of its unit. On other
 * hosts, the node owns the files, so the worker needs their group. */
static bool check_workers(const struct plan *p, const struct service *s,
                          struct app_path path)
{
    const struct account *node = &p->hosting.user;
    struct strings users = processes_users(s->unit);
    struct stat st;
    gid_t group;

    if (s->container != NULL || stat(app_path_directory(path), &st) != 0 ||
        rights_has_list(app_path_directory(path))) {
        return true;
    }
    group = (st.st_mode & S_ISGID) != 0 ? st.st_gid : node->gid;
    for (unsigned i = 0; i < users.count; i++) {
        struct account worker;

        if (system_find_account(users.items[i], &worker) && worker.uid != 0 &&
            worker.uid != node->uid && worker.uid != s->user.uid &&
            system_call_as(&worker, may_write, (void *)path.path) &&
            !system_call_as(&worker, is_in_group, &group)) {
            return system_fail(
                "%s has processes of the user %s, which could not write the "
                "copies of %s that the node's user %s creates. Give the "
                "application a node of that user, join the other hosts to it, "
                "and repeat this command: %s",
                s->name, worker.name, path.path, node->name,
                kept(node_service_init_command(s->name, worker.name)));
        }
    }
    return true;
}

bool plan_check_access(const struct plan *p)
{
    bool done = true;

    for (unsigned i = 0; done && i < p->given.count; i++) {
        struct app_path path = app_path_parse(p->given.items[i]);
        bool is_new = !strings_has(&p->former_paths, p->given.items[i]);

        done = check_node(p, path) &&
               proof_check_writers(p->services, p->service_count, path.path);
        for (unsigned k = 0; done && is_new && k < p->service_count; k++) {
            done = check_workers(p, &p->services[k], path);
        }
    }
    return done;
}
