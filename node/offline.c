#include "node/offline.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/probe.h"
#include "hosting/mirror/path.h"
#include "import/acting.h"
#include "node/catalog/attached_list.h"
#include "node/copy/member_record.h"
#include "node/copy/socket_path.h"
#include "node/core/owner.h"

/* Returns true if root owns `path` and the file `name` in it, and the way there
 * has no link of another user. */
static bool belongs_to_root(const char *path, const char *name)
{
    char resolved[PATH_MAX];
    int fd = path_open(path, false, resolved);
    struct stat directory, file;
    bool found = fd >= 0 && fstat(fd, &directory) == 0 &&
                 fstatat(fd, name, &file, AT_SYMLINK_NOFOLLOW) == 0;

    close_if_open(fd);
    return found && directory.st_uid == 0 && file.st_uid == 0;
}

/* Before its first start, a node may have nothing but its -db-dir. */
static bool is_node_of_root(const char *raft_path, const struct options *o)
{
    return belongs_to_root(raft_path, "store.db") ||
           (o->claim && !o->raft_path_given && o->n_dbs == 0 &&
            probe_path(raft_path) == ERR_NOT_FOUND &&
            belongs_to_root(o->db_dir, "."));
}

/* Without a Raft directory, the owner of the databases' directory stands in. */
static uid_t find_user(const char *raft_path, const struct options *o)
{
    char store[PATH_MAX + 16];
    uid_t user;

    if (geteuid() != 0 || is_node_of_root(raft_path, o)) {
        return 0;
    }
    snprintf(store, sizeof store, "%s/store.db", raft_path);
    user = acting_find_owner(store, true);
    if (user == 0 && o->db_dir[0] != '\0') {
        user = acting_find_owner(o->db_dir, false);
    }
    for (unsigned i = 0; user == 0 && i < o->n_dbs; i++) {
        user = acting_find_owner(o->dbs[i].path, false);
    }
    return user;
}

static int reach_member(void *raft_path, const char *name)
{
    struct member_record r;

    if (member_record_read(raft_path, name, &r, NULL, 0) == 0) {
        acting_reach_reported(r.path);
    }
    return 0;
}

static void reach_attached(void *arg, const char *name, const char *path)
{
    (void)arg;
    (void)name;
    acting_reach_reported(path);
}

bool offline_act_as_node(const char *raft_path, const struct options *o)
{
    char why[TEXT_MAX];

    if (!acting_begin(find_user(raft_path, o))) {
        return false;
    }
    if (!acting_is_active()) {
        return true;
    }
    acting_reach_configured(raft_path);
    acting_reach_configured(o->db_dir);
    acting_reach_configured(o->socket_dir);
    for (unsigned i = 0; i < o->n_dbs; i++) {
        acting_reach_configured(o->dbs[i].path);
    }
    /* The command itself reports records that it cannot read. */
    (void)member_record_each(raft_path, reach_member, (void *)raft_path);
    (void)attached_list_read(raft_path, reach_attached, NULL, why, sizeof why);
    return true;
}

static bool needs_root(const char *path)
{
    return path[0] != '\0' && probe_path(path) == ERR_NOT_FOUND &&
           acting_find_owner(path, false) == 0;
}

void offline_make_directories(const struct options *o)
{
    uid_t user = geteuid();

    if (!acting_is_active()) {
        return;
    }
    acting_suspend();
    if (needs_root(o->socket_dir) && socket_make_directory() == 0) {
        (void)!lchown(o->socket_dir, user, (gid_t)-1);
    }
    if (o->claim && needs_root(o->db_dir)) {
        owner_make_db_dir(o);
        (void)!lchown(o->db_dir, user, (gid_t)-1);
    }
    acting_resume();
}
