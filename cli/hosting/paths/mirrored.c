/* The mirror replicates the files of these directories by storing them in the
 * files database. marmot connect must decide for each directory whether this
 * host or the cluster has the right files.
 *
 * This host imports a directory if the files database lacks it, or if this host
 * supplies it. A host supplies a directory that is added while the singleton is
 * active there. It also supplies one that it has mirrored before, if all
 * databases come from this host and the singleton runs nowhere else. What the
 * files database has of a supplied directory is stale, and is discarded first.
 *
 * The command copies no files. It requests an import by creating the file
 * .marmot-import in the directory, and the mirror does the rest. */
#include "cli/hosting/paths/mirrored.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/local_files.h"
#include "base/path.h"
#include "cli/hosting/mirror/files.h"
#include "cli/library.h"
#include "hosting/mirror/files_db.h"
#include "hosting/mirror/path.h"
#include "hosting/mirror/tree.h"
#include "hosting/systemd/user_path.h"

bool mirrored_parse(struct mirrored *m, const struct mirror_flags *flags,
                    const char *role, const char *files_db,
                    struct mirror_flags *out)
{
    const struct mirror_root *root = m->options.roots;
    struct failure failure = {0};

    if (!mirror_options_parse(&m->options, role, flags, &failure)) {
        return system_fail("%s", failure.why);
    }
    for (unsigned i = 0; i < flags->count; i++) {
        const char *name = flags->list[i].name, *value = flags->list[i].value;

        if (strcmp(name, MIRROR_FLAG_FILES) == 0) {
            value = root->is_named
                        ? kept_format("%s=%s", root->name, root->path)
                        : root->path;
            root++;
        }
        if (strcmp(name, MIRROR_FLAG_DB) != 0) {
            mirror_flags_add(out, name, value);
        }
    }
    if (flags->count > 0) {
        snprintf(m->options.files_db, sizeof m->options.files_db, "%s",
                 files_db);
        mirror_flags_add(out, MIRROR_FLAG_DB, files_db);
    }
    return true;
}

bool mirrored_resolve(struct mirrored *m, const struct account *user)
{
    for (unsigned i = 0; i < m->options.count; i++) {
        m->resolved[i] = user_path_resolve(m->options.roots[i].path, user);
        if (m->resolved[i] == NULL) {
            return false;
        }
    }
    return true;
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

/* If the directory has no other database, those files are its databases. */
void mirrored_spare_uploads(struct mirrored *m, struct hosting *h)
{
    for (struct hosted_path *p = h->paths; p < h->paths + h->count; p++) {
        struct placement trial = p->placement;

        for (unsigned i = 0; p->is_new && i < m->options.count; i++) {
            const char *root = m->resolved[i];

            if (strcmp(root, p->path.path) != 0 &&
                path_is_within(root, p->path.path)) {
                strings_add(&trial.mirrored, root);
            }
        }
        if (trial.mirrored.count > 0 &&
            (placement_has_local(&trial) || placement_has_parked(&trial))) {
            p->placement = trial;
            strings_add_all(&m->spared, &trial.mirrored);
        }
    }
}

/* Returns the path at which the node has the files database now. */
static const char *find_database(const struct mirrored *m,
                                 const struct hosting *h)
{
    for (unsigned i = 0; i < h->count; i++) {
        const struct placement *p = &h->paths[i].placement;

        if (strcmp(p->local, m->options.files_db) == 0 &&
            (h->paths[i].is_new || system_exists(p->parked))) {
            return p->parked;
        }
    }
    return m->options.files_db;
}

static bool has_root(const struct mirror_options *o, const char *name)
{
    for (unsigned i = 0; i < o->count; i++) {
        if (strcmp(o->roots[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

void mirrored_compare(struct mirrored *m, const struct application *former,
                      bool is_holder)
{
    struct mirror_options *before = kept_alloc(sizeof *before);
    bool differs = false;

    (void)mirror_options_parse(before, former->role, &former->files,
                               &(struct failure){0});
    for (unsigned i = 0; i < m->options.count; i++) {
        m->supplies[i] =
            is_holder && !has_root(before, m->options.roots[i].name);
        differs |= m->supplies[i];
    }
    for (unsigned i = 0; i < before->count; i++) {
        if (!has_root(&m->options, before->roots[i].name)) {
            strings_add(&m->removed, before->roots[i].path);
        }
    }
    m->changes_on_holder = is_holder && (differs || m->removed.count > 0);
}

/* While the application runs, its directory is right. If the holder has not
 * mirrored a directory, the mirror's files of it are therefore out of date.
 * They are also out of date if a host that once mirrored the directory imports
 * all its rows, as after a failed connect or a disconnect. */
bool mirrored_check(struct mirrored *m, const struct hosting *h, bool its_rows,
                    bool runs_elsewhere)
{
    const char *path = find_database(m, h);
    bool gives_all_rows = hosting_imports_all(h);

    m->database = path;
    for (unsigned i = 0; i < m->options.count; i++) {
        const struct mirror_root *root = &m->options.roots[i];
        bool was_mirrored = local_files_has_mark(root->path);

        m->supplies[i] |= gives_all_rows && was_mirrored && !runs_elsewhere;
        m->imports[i] = !system_call_as(&h->user, has_directory,
                                        &(struct lookup){path, root->name});
        m->is_stale[i] = m->supplies[i] && !m->imports[i];
        m->imports[i] |= m->supplies[i];
        if (m->imports[i] && !its_rows && !m->supplies[i] &&
            !has_file(root, TREE_IMPORT)) {
            return system_fail(
                "the cluster has no mirror of %1$s yet. Run this command first "
                "on the host on which the application is active. If it runs "
                "nowhere, run marmot files import %1$s on the host that has "
                "the files, and then this command there",
                root->path);
        }
        if (m->imports[i] && !system_exists(root->path)) {
            return system_fail(
                "%s does not exist. Check the path, or create the directory",
                root->path);
        }
        if (!m->imports[i] && its_rows && (gives_all_rows || !was_mirrored)) {
            return system_fail(
                "the cluster already has files for %s, which would replace "
                "this host's. To use this host's, first stop the application "
                "with marmot stop%s",
                root->path,
                was_mirrored ? ""
                             : kept_format(", and run marmot drop %s", path));
        }
    }
    return true;
}

bool mirrored_is_complete(const struct mirrored *m)
{
    for (unsigned i = 0; i < m->options.count; i++) {
        if (m->imports[i] || !system_exists(m->resolved[i])) {
            return false;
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

static bool mark(void *path)
{
    int fd = path_open_file(path, O_DIRECTORY | O_CLOEXEC, 0);

    if (fd < 0) {
        return system_fail("cannot open %s: %s", (char *)path, strerror(errno));
    }
    local_files_mark_mirrored(fd);
    close(fd);
    return true;
}

bool mirrored_request(struct mirrored *m, const struct account *user,
                      bool requested)
{
    for (unsigned i = 0; i < m->options.count; i++) {
        struct request r = {m->options.roots[i].path, requested};

        if (requested && !system_exists(r.path) &&
            !system_make_directory(m->resolved[i], user, 0700)) {
            return false;
        }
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
    for (unsigned i = 0; requested && i < m->spared.count; i++) {
        if (!system_is_dry_run() &&
            !system_call_as(user, mark, (void *)m->spared.items[i])) {
            return false;
        }
    }
    return true;
}

/* The directory is then as during an import that another host has abandoned. */
static bool discard(void *arg)
{
    const struct lookup *l = arg;
    struct sqlite3 *loader = NULL;
    struct failure failure = {0};
    struct files_db db = {0};
    char why[PATH_MAX + 512];

    if (!library_load_vfs(&loader, why, sizeof why)) {
        return system_fail("%s", why);
    }
    if (sql_open(&db.sql, l->path, SQLITE_OPEN_READWRITE, "marmot", &failure)) {
        sql_script(&db.sql, "PRAGMA busy_timeout = 30000");
        files_db_begin(&db, l->name, true);
        files_db_clear(&db);
        db.head.complete = false;
        db.head.writer = 0;
        files_db_commit(&db);
        sql_close(&db.sql);
    }
    return !failure.set || system_fail("%s", failure.why);
}

bool mirrored_discard_stale(const struct mirrored *m,
                            const struct account *node)
{
    for (unsigned i = 0; i < m->options.count; i++) {
        const struct mirror_root *root = &m->options.roots[i];

        if (!m->is_stale[i]) {
            continue;
        }
        system_report("Replacing", "replace",
                      kept_format("the mirror's older copy of %s", root->path));
        if (!system_is_dry_run() &&
            !system_call_as(node, discard,
                            &(struct lookup){m->database, root->name})) {
            return false;
        }
    }
    return true;
}

static bool unmark(void *path)
{
    int fd = path_open_file(path, O_DIRECTORY | O_CLOEXEC, 0);

    if (fd >= 0) {
        local_files_unmark_mirrored(fd);
        close(fd);
    }
    return true;
}

void mirrored_release(const struct mirrored *m, const struct account *user)
{
    for (unsigned i = 0; !system_is_dry_run() && i < m->removed.count; i++) {
        (void)system_call_as(user, unmark, (void *)m->removed.items[i]);
    }
}

void mirrored_report(const struct mirrored *m)
{
    for (unsigned i = 0; i < m->removed.count; i++) {
        printf("%s is no longer mirrored. Each host keeps its own files.\n",
               m->removed.items[i]);
    }
    if (m->changes_on_holder) {
        puts("Repeat this command on each standby.");
    }
}
