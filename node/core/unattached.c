#include "node/core/unattached.h"

#include <stdlib.h>
#include <string.h>

#include "base/probe.h"
#include "node/core/catalog.h"
#include "vfs/shared/path.h"

struct former *unattached_after(const struct node *n, const struct list *link)
{
    return link->next == &n->unattached
               ? NULL
               : LIST_ENTRY(link->next, struct former, link);
}

struct former *unattached_find(const struct node *n, const char *name)
{
    for_each_unattached (f, n) {
        if (strcmp(f->name, name) == 0) {
            return f;
        }
    }
    return NULL;
}

bool unattached_may_include(const struct node *n, const struct machine_db *m)
{
    for_each_unattached (f, n) {
        if (strcmp(f->name, m->name) == 0 ||
            uuid_equal(&f->follows, &m->uuid)) {
            return true;
        }
    }
    return n->db_dir_closed;
}

static bool has_path(const struct former *f, const char *path)
{
    char *real = path_resolve(f->path);
    bool has = real == NULL || strcmp(real, path) == 0;

    free(real);
    return has;
}

bool unattached_reserves(const struct node *n, const char *name,
                         const char *path)
{
    for_each_unattached (f, n) {
        const struct machine_db *m = catalog_lookup(n, name);

        if (f->since_start &&
            (strcmp(f->name, name) == 0 || has_path(f, path) ||
             (m != NULL && uuid_equal(&f->follows, &m->uuid)))) {
            return true;
        }
    }
    return false;
}

bool node_has_one_database(const struct node *n)
{
    return n->options->db_dir[0] == '\0' &&
           catalog_count(n) + list_length(&n->unattached) == 1;
}

bool unattached_may_hide_log(const struct node *n)
{
    return !n->options->raft_path_given &&
           probe_path(n->options->raft_path) != 0;
}
