#include "cli/hosting/permissions.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/confinement.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/paths/app_path.h"
#include "cli/hosting/units/connected.h"
#include "cli/hosting/units/volumes.h"
#include "hosting/systemd/unit.h"
#include "hosting/systemd/user_path.h"

#define MODE_CLOSED 02700u
#define MODE_SHARED 02770u

/* ---- the node's group ---------------------------------------------------- */

static const char *group_name(const struct account *node)
{
    const struct group *g = getgrgid(node->gid);

    return g != NULL ? kept_format("%s", g->gr_name)
                     : kept_format("%u", (unsigned)node->gid);
}

static void add_if_other(struct strings *users, const char *name,
                         const struct account *node)
{
    struct account user;

    if (name != NULL && system_find_account(name, &user) && user.uid != 0 &&
        user.uid != node->uid) {
        strings_add(users, kept_format("%s", user.name));
    }
}

/* Returns the other users that /etc/group lists for the node's group. */
static struct strings added_members(const struct account *node)
{
    const struct group *g = getgrgid(node->gid);
    struct strings users = {0};

    for (size_t i = 0; g != NULL && g->gr_mem[i] != NULL; i++) {
        add_if_other(&users, g->gr_mem[i], node);
    }
    return users;
}

static struct strings all_members(const struct account *node)
{
    struct strings users = added_members(node);

    setpwent();
    for (const struct passwd *p; (p = getpwent()) != NULL;) {
        if (p->pw_gid == node->gid && p->pw_uid != 0 &&
            p->pw_uid != node->uid) {
            strings_add(&users, kept_format("%s", p->pw_name));
        }
    }
    endpwent();
    return users;
}

/* Finds the other users whose connected services get the node's group. */
static bool find_service_users(const struct connected *c,
                               const struct account *node,
                               struct strings *users)
{
    for (; c != NULL; c = c->next) {
        add_if_other(users, c->description.user, node);
        for (unsigned i = 0; i < c->units.count; i++) {
            const struct unit *u = unit_read(c->units.items[i]);

            if (u == NULL) {
                return false;
            }
            add_if_other(users, u->user, node);
        }
    }
    return true;
}

/* ---- secrets ------------------------------------------------------------- */

/* Versions up to 1.1.0 gave a secret to the node's group. Another group is the
 * administrator's choice. */
static bool close_secret(const char *path, const struct account *node,
                         const struct strings *readers, const char *remedy)
{
    struct stat st;

    if (lstat(path, &st) != 0 || !S_ISREG(st.st_mode) ||
        st.st_gid != node->gid || (st.st_mode & S_IRGRP) == 0) {
        return true;
    }
    if (readers->count > 0) {
        printf(
            "Warning: these users could read %s through the group %s: %s. "
            "%s.\n",
            path, group_name(node), strings_join(readers, ", "), remedy);
    } else {
        printf(
            "The group %s could read %s, but no other local account is in that "
            "group.\n",
            group_name(node), path);
    }
    return system_set_permissions(path, node, 0400);
}

static bool close_secrets(const struct account *node,
                          const struct strings *service_users)
{
    const struct host_node *n = node_service_node();
    struct strings readers = all_members(node);

    strings_add_all(&readers, service_users);
    return close_secret(
               n->secret, node, &readers,
               "When all hosts are upgraded, replace the secret, and any keys "
               "in mirrored files. SECURITY.md has the steps") &&
           close_secret(n->archive_keys, node, &readers,
                        "Replace the keys of the archive");
}

/* ---- directories --------------------------------------------------------- */

/* For the default node, this file hides the package's, which would give the
 * directories back to the user marmot at each boot. */
static const char *record_path(void)
{
    return kept_format("/etc/tmpfiles.d/%s.conf", node_service_node()->stem);
}

/* The user is written as marmot init got it, which can be a number. */
static const char *record_line(const char *path, unsigned mode,
                               const struct account *node)
{
    char name[PATH_MAX];

    return kept_format(
        "d %s %04o %s %u\n", path, mode,
        host_node_user(node_service_node(), name) ? name : node->name,
        (unsigned)node->gid);
}

/* With MODE_SHARED, this is the whole record of versions up to 1.1.0. */
static const char *basic_record(unsigned mode, const struct account *node)
{
    const struct host_node *n = node_service_node();

    return kept_format("%s%s%s", record_line(n->state, 0755, node),
                       record_line(n->databases, mode, node),
                       record_line(n->raft, 0700, node));
}

static const char *record(unsigned mode, const struct account *node)
{
    return kept_format(
        "# Marmot has %s these directories. If you edit this file, it keeps "
        "your settings.\n%s%s",
        mode == MODE_SHARED ? "shared" : "closed", basic_record(mode, node),
        record_line(app_path_own_directory(), mode, node));
}

/* An administrator may have moved the directory, and left a link. */
static bool set_directory(const char *path, const struct account *node,
                          unsigned mode)
{
    const char *resolved = user_path_resolve(path, node);
    struct stat st;

    if (resolved == NULL) {
        return false;
    }
    if (strcmp(resolved, path) != 0 && stat(resolved, &st) == 0 &&
        st.st_uid != node->uid) {
        return system_fail(
            "%s leads to %s, which does not belong to %s. Correct the link or "
            "the owner",
            path, resolved, node->name);
    }
    return system_make_directory(resolved, node, mode);
}

static bool set_directories(unsigned mode, const struct account *node)
{
    const struct host_node *n = node_service_node();

    return system_write(record_path(), record(mode, node)) &&
           system_make_directory(n->state, node, 0755) &&
           set_directory(n->databases, node, mode) &&
           set_directory(n->raft, node, 0700) &&
           set_directory(app_path_own_directory(), node, mode);
}

static bool update_directories(const struct account *node,
                               bool has_applications,
                               const struct strings *service_users)
{
    const struct host_node *n = node_service_node();
    bool has_own_account = strcmp(node->name, n->stem) == 0;
    unsigned mode =
        has_own_account || service_users->count > 0 ? MODE_SHARED : MODE_CLOSED;
    struct strings members = all_members(node), ours = {0};
    const char *present;

    members = strings_without(&members, service_users);
    if (mode == MODE_SHARED && !has_own_account && members.count > 0) {
        printf(
            "Warning: a service of %s needs the node's group %s, so these "
            "users can also read and write the databases in %s: %s. To prevent "
            "that, give each application its own node.\n",
            service_users->items[0], group_name(node), n->state,
            strings_join(&members, ", "));
    }
    strings_append(&ours,
                   WORDS(record(MODE_CLOSED, node), record(MODE_SHARED, node)));
    /* Without an application, users were added to the group to use -db-dir. */
    if (mode == MODE_SHARED || has_applications ||
        added_members(node).count == 0) {
        strings_add(&ours, basic_record(MODE_SHARED, node));
    }
    present = kept(system_read_text(record_path()));
    if (present == NULL && errno != ENOENT) {
        return system_fail("cannot read %s: %s", record_path(),
                           strerror(errno));
    }
    if (present == NULL || strings_has(&ours, present)) {
        return set_directories(mode, node);
    }
    printf(
        "Kept the permissions in %s, which may share the databases with a "
        "group. To restore the default, delete that file and repeat this "
        "command.\n",
        record_path());
    return strstr(present, app_path_own_directory()) != NULL ||
           set_directory(app_path_own_directory(), node, mode);
}

/* A copied file has the SELinux type of its directory, and confined programs
 * load only files with the type of a library. */
static bool label_release(void)
{
    return !confinement_has_selinux() || install_has_package() ||
           system_run(NULL, WORDS("restorecon", "-R", INSTALL_PREFIX));
}

bool permissions_update(const struct account *user)
{
    const struct connected *first = connected_list();
    struct strings service_users = {0};
    bool done = label_release() &&
                find_service_users(first, user, &service_users) &&
                close_secrets(user, &service_users) &&
                update_directories(user, first != NULL, &service_users);

    for (const struct connected *c = first; done && c != NULL; c = c->next) {
        done = volumes_close(c->description.name, user);
    }
    return done;
}

bool permissions_forget(void)
{
    return system_remove(record_path());
}
