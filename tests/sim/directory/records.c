/* The nodes' member files, and the databases that the nodes list. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/new_file.h"
#include "node/copy/member_record.h"
#include "node/core/catalog.h"
#include "tests/sim/directory/run.h"

#define FORMER_NAME "former"

static void write_file(const struct sim_node *n, const char *name,
                       const char *suffix, const void *bytes, size_t len)
{
    char path[MEMBER_PATH_BYTES];
    FILE *f;

    snprintf(path, sizeof path, "%u/%s%s", n->number, name, suffix);
    f = new_file_begin(path);
    if (f == NULL || fwrite(bytes, 1, len, f) != len ||
        new_file_end(f, path) != 0) {
        violation(n->sim, "cannot write %s", path);
    }
}

static int downgrade(void *arg, const char *name)
{
    static const char enrolling[] = "releases 1\n";
    struct sim_node *n = arg;
    const char *directory = n->node.own_options.raft_path;
    char path[MEMBER_PATH_BYTES];
    struct member_record r;

    member_record_path(directory, name, path);
    if (member_record_read(directory, name, &r, NULL, 0) != 0) {
        violation(n->sim, "%s is unreadable", path);
    } else if (r.proposed) {
        unlink(path);
        write_file(n, name, ".enrolling", enrolling, strlen(enrolling));
    } else if (!records_are_old(n) && chance(n->sim, 1, 2)) {
        const struct inode *i = fs_find(&n->disk.files, strchr(path, '/') + 1);

        write_file(n, FORMER_NAME, ".member", i->bytes, i->size);
    }
    return 0;
}

void records_downgrade(struct sim_node *n)
{
    fs_as_program = true;
    (void)member_record_each(n->node.own_options.raft_path, downgrade, n);
    fs_as_program = false;
}

bool records_are_old(const struct sim_node *n)
{
    const struct directory *d = &n->disk.files;

    for (unsigned i = 0; i < d->n_names; i++) {
        if (strstr(d->names[i].text, ".enrolling") != NULL) {
            return true;
        }
    }
    return fs_find(d, FORMER_NAME ".member") != NULL;
}

static int is_unused(void *node, const char *name)
{
    return catalog_find(node, name) == NULL;
}

static bool is_modelled(const struct run *r, const struct uuid *id)
{
    for (unsigned i = 0; i < r->next_name; i++) {
        if (r->files[i].exists && uuid_equal(&r->files[i].db, id)) {
            return true;
        }
    }
    return false;
}

const char *records_leftover(const struct run *r, struct sim_node *n)
{
    struct node *node = &n->node;

    for_each_database (db, node) {
        if (db->m == NULL || strcmp(db->name, db->m->name) != 0) {
            return "a node lists a name that the cluster lacks";
        }
        if (db->m->enrolled_by != r->victim->number + 1 &&
            !is_modelled(r, &db->m->uuid)) {
            return "the cluster has a database that no program has made";
        }
    }
    if (records_are_old(n) ||
        member_record_each(node->options->raft_path, is_unused, node) != 0) {
        return "a record has outlived its database";
    }
    return NULL;
}
