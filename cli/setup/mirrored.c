#include "cli/setup/mirrored.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/local_files.h"
#include "cli/files.h"
#include "cli/setup/node_service.h"
#include "cli/setup/settings.h"
#include "mirror/files_db.h"
#include "mirror/tree.h"

static bool append_flag(struct mirrored *m, const char *name, const char *value)
{
    char *before = m->flags;

    m->flags = system_format("%s%s %s ", before ? before : "", name, value);
    free(before);
    return system_is_plain(value) ||
           system_fail("%s %s: use no spaces, quotes or any of #$%%;\\", name,
                       value);
}

/* A node replicates nothing beside a single connected file, so the files
 * database then goes to its -db-dir. */
static bool place_database(struct mirrored *m, const struct connection *c,
                           const char *settings)
{
    if (m->options.count == 0 || connection_is_directory(c) ||
        connection_is_below_top(c, settings)) {
        return true;
    }
    m->writable = settings_get(settings, "db-dir", "");
    if (m->writable == NULL) {
        return system_fail("-files needs a node with db-dir %s",
                           node_service_node()->databases);
    }
    snprintf(m->options.files_db, sizeof m->options.files_db,
             "%s/%s" MIRROR_DB_SUFFIX, m->writable, c->name);
    return append_flag(m, MIRROR_FLAG_DB, m->options.files_db);
}

bool mirrored_parse(struct mirrored *m, const struct mirror_flags *flags,
                    const struct connection *c, const char *role,
                    const char *settings)
{
    const struct mirror_root *root = m->options.roots;
    struct failure failure = {0};
    bool done = mirror_options_parse(&m->options, c->singleton ? role : NULL,
                                     flags, &failure) ||
                system_fail("%s", failure.why);

    for (unsigned i = 0; done && i < flags->count; i++) {
        const char *value = flags->list[i].value;
        char absolute[sizeof *root];

        if (strcmp(flags->list[i].name, MIRROR_FLAG_FILES) == 0) {
            snprintf(absolute, sizeof absolute, "%s=%s", root->name,
                     root->path);
            value = root->is_named ? absolute : root->path;
            root++;
        }
        done = append_flag(m, flags->list[i].name, value);
    }
    return done && place_database(m, c, settings);
}

struct lookup {
    const char *path, *name;
};

static bool has_directory(void *arg)
{
    const struct lookup *l = arg;
    struct failure failure = {0};
    struct files_db db = {0};

    if (system_exists(l->path) &&
        sql_open(&db.sql, l->path, SQLITE_OPEN_READONLY, NULL, &failure)) {
        files_db_begin(&db, l->name, false);
        sql_close(&db.sql);
    }
    return failure.set ? system_fail("%s", failure.why) : db.directory != 0;
}

static bool has_file(const struct mirror_root *root, const char *name)
{
    char path[PATH_MAX + 32];

    snprintf(path, sizeof path, "%s/%s", root->path, name);
    return system_exists(path);
}

bool mirrored_check(struct mirrored *m, const struct placement *p,
                    bool its_rows)
{
    const char *path = m->options.files_db;
    char parked[2 * PATH_MAX];

    if (m->options.count > 0 && p->is_directory) {
        snprintf(parked, sizeof parked, "%s%s", p->parked, strrchr(path, '/'));
        path = system_exists(parked) ? parked : path;
    }
    for (unsigned i = 0; i < m->options.count; i++) {
        const struct mirror_root *root = &m->options.roots[i];

        m->imports[i] = !system_call_as(&p->user, has_directory,
                                        &(struct lookup){path, root->name});
        if (m->imports[i] && !its_rows && !has_file(root, TREE_IMPORT)) {
            return system_fail(
                "the cluster has no mirror of %1$s yet. On the host that has "
                "these files, run marmot files import %1$s, connect that host, "
                "and let the program start there",
                root->path);
        }
        if (m->imports[i] && !system_exists(root->path)) {
            return system_fail(
                "%s does not exist. Check the path, or create the directory",
                root->path);
        }
        if (!m->imports[i] && its_rows && !local_files_has_mark(root->path)) {
            return system_fail(
                "the cluster already has files for %s, which would replace "
                "this "
                "host's. To use this host's, stop the service on all hosts, "
                "and "
                "run marmot drop %s first",
                root->path, path);
        }
    }
    return true;
}

struct request {
    const char *path;
    bool requested;
};

static bool set_request(void *arg)
{
    const struct request *r = arg;

    return files_request_import(r->path, r->requested);
}

bool mirrored_request(struct mirrored *m, const struct account *user,
                      bool requested)
{
    for (unsigned i = 0; i < m->options.count; i++) {
        struct request r = {m->options.roots[i].path, requested};

        if (!m->imports[i]) {
            continue;
        }
        if (requested) {
            printf("%s %s/" TREE_IMPORT
                   ", so that the mirror takes these files\n",
                   system_is_dry_run() ? "Would create" : "Creating", r.path);
        }
        if (!system_is_dry_run() && !system_call_as(user, set_request, &r)) {
            return false;
        }
    }
    return true;
}
