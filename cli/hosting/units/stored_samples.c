/* The node's user can write the samples, so each is only a claim. It counts if
 * the file still exists without a link in its path, belongs to a service, and
 * is neither mirrored, declared local, on shared storage nor a database. A
 * container's files count only on its volumes, because the others end with the
 * container on one host too. */
#include "cli/hosting/units/stored_samples.h"

#include <fcntl.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json_fields.h"
#include "base/local_files.h"
#include "base/path.h"
#include "base/stored_record.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/paths/app_path.h"
#include "cli/hosting/units/data_directory.h"
#include "cli/hosting/units/local_state.h"
#include "cli/hosting/units/processes.h"
#include "cli/hosting/units/volumes.h"
#include "hosting/contract/mirror_control.h"
#include "hosting/mirror/path.h"

#define SEARCH_MS 2000u
#define YOUNG_S 5

struct judge {
    const struct application *application;
    const struct service *service;
    const struct strings *known;
    struct strings programs;
    struct strings mirrored; /* As the services see them. */
    struct stored_places found;
};

struct strings stored_samples_read(bool of_role)
{
    const struct host_node *n = node_service_node();
    char raft[PATH_MAX], slot[STORED_SLOT_BYTES];
    struct strings all = {0};
    int fd = path_open_file(
        kept_format("%s" STORED_RECORD,
                    host_node_setting(n, "raft-path", raft) ? raft : n->raft),
        O_RDONLY | O_NONBLOCK | O_CLOEXEC, 0);

    if (fd < 0) {
        return all;
    }
    for (unsigned i = 0;
         i < STORED_SLOTS && read(fd, slot, sizeof slot) == sizeof slot; i++) {
        if (slot[0] == '/' && slot[sizeof slot - 1] == '\0' &&
            (!of_role || slot[strnlen(slot, sizeof slot - 2) + 1] == 1)) {
            strings_add(&all, kept_format("%s", slot));
        }
    }
    close(fd);
    return all;
}

static void add_mirrored(struct judge *j, const struct container *c)
{
    const struct mirror_flags *flags = &j->application->files;

    for (unsigned i = 0; i < flags->count; i++) {
        const char *path = app_path_parse(flags->list[i].value).path, *seen;

        if (strcmp(flags->list[i].name, MIRROR_FLAG_FILES) == 0) {
            seen = c != NULL ? volumes_path_inside(c, path)
                             : kept(realpath(path, NULL));
            strings_add(&j->mirrored, seen != NULL ? seen : path);
        }
    }
}

/* Repeating the path of the role's database keeps the role there. */
static void note_connected(struct judge *j, const struct container *c)
{
    const struct application *a = j->application;

    for (unsigned i = 0; i < a->n_paths; i++) {
        struct app_path p = app_path_parse(a->paths[i]);
        bool is_role = a->role != NULL && strcmp(p.path, a->role) == 0;

        if (app_path_is_own(p) || (j->found.connected[0] != '\0' && !is_role)) {
            continue;
        }
        p.path = c != NULL ? volumes_path_inside(c, p.path) : p.path;
        if (p.path != NULL) {
            j->found.connected = app_path_text(p);
        }
    }
}

static bool is_covered(const struct judge *j, const char *path)
{
    return local_files_covers(j->mirrored.items, j->mirrored.count, path) ||
           local_files_covers(j->found.directories.items,
                              j->found.directories.count, path) ||
           application_is_local(j->application, path);
}

/* These are NFS, SMB, Ceph and FUSE. */
static bool is_shared_storage(const char *path)
{
    struct statfs fs;

    return statfs(path, &fs) == 0 &&
           (fs.f_type == 0x6969 || fs.f_type == 0xfe534d42 ||
            fs.f_type == 0xc36400 || fs.f_type == 0x65735546);
}

/* A service of root may give its workers to another user. */
static bool is_of_service(const struct service *s, const struct stat *st)
{
    return s->container != NULL || s->user.uid == 0 ||
           s->user.uid == st->st_uid;
}

static bool has_local_files(const char *directory)
{
    char names[NAME_MAX + 16];

    local_files_list(directory,
                     &(struct local_files_search){.time_ms = SEARCH_MS}, names,
                     sizeof names);
    return names[0] != '\0';
}

/* A program can also rename a whole directory into place. A local database has
 * a warning of its own. */
static bool is_stored(const struct judge *j, const char *path, struct stat *st)
{
    const char *real = kept(realpath(path, NULL));

    if (real == NULL || strcmp(real, path) != 0 || lstat(path, st) != 0 ||
        !is_of_service(j->service, st) || is_shared_storage(path)) {
        return false;
    }
    return has_local_files(path) ||
           (local_files_includes(path) && !processes_is_database(path));
}

/* The service sees the host's directory `source` as `target`. */
static void judge_sample(struct judge *j, const char *sample,
                         const char *source, const char *target)
{
    const char *path = kept_format("%s%s", source, sample + strlen(target));
    const char *top;
    struct stat st;

    if (is_covered(j, sample) || !is_stored(j, path, &st)) {
        return;
    }
    if (!strings_has(j->known, sample) &&
        labs(time(NULL) - st.st_ctim.tv_sec) < YOUNG_S) {
        strings_add(&j->found.young, sample);
        return;
    }
    top = data_directory_of(
        S_ISDIR(st.st_mode) ? kept_format("%s/-", path) : path, source,
        &j->programs);
    if (top == NULL) {
        strings_add(&j->found.beside_code, sample);
        return;
    }
    top = kept_format("%s%s", target, top + strlen(source));
    /* Two values of -files must not be nested. */
    for (unsigned i = j->found.directories.count; i-- > 0;) {
        if (path_is_within(j->found.directories.items[i], top)) {
            unsigned last = --j->found.directories.count;

            j->found.directories.items[i] = j->found.directories.items[last];
            j->found.files.items[i] = j->found.files.items[last];
            j->found.files.count = last;
        }
    }
    strings_append(&j->found.directories, WORDS(top));
    strings_append(&j->found.files, WORDS(sample));
}

static void judge_volumes(struct judge *j, const struct strings *samples)
{
    struct container c = *j->service->container;
    const json_t *existing = local_state_container(&c);

    c.mounts =
        existing != NULL ? json_object_get(existing, "Mounts") : c.mounts;
    add_mirrored(j, &c);
    note_connected(j, &c);
    for (size_t k = 0; k < json_array_size(c.mounts); k++) {
        const json_t *mount = json_array_get(c.mounts, k);
        const char *target = field_text(mount, "Destination");
        const char *source = kept(realpath(field_text(mount, "Source"), NULL));

        for (unsigned i = 0; source != NULL && i < samples->count; i++) {
            if (strcmp(samples->items[i], target) != 0 &&
                path_is_within(samples->items[i], target)) {
                judge_sample(j, samples->items[i], source, target);
            }
        }
    }
}

struct stored_places stored_samples_judge(const struct application *a,
                                          const struct service *services,
                                          unsigned count,
                                          const struct strings *known,
                                          const struct strings *samples)
{
    struct judge j = {.application = a,
                      .known = known,
                      .found.connected = "",
                      .programs = data_directory_programs(services, count)};
    struct strings all = {0};

    strings_add_all(&all, known);
    strings_add_all(&all, samples);
    add_mirrored(&j, NULL);
    for (j.service = services; all.count > 0 && j.service < services + count;
         j.service++) {
        if (j.service->container != NULL) {
            judge_volumes(&j, &all);
            continue;
        }
        note_connected(&j, NULL);
        for (unsigned i = 0; i < all.count; i++) {
            judge_sample(&j, all.items[i], "", "");
        }
    }
    return j.found;
}

/* ---- links --------------------------------------------------------------- */

static void follow_link(struct judge *j, const char *link)
{
    const char *target = kept(realpath(link, NULL));
    struct stat st;

    if (target == NULL || is_covered(j, target) || stat(target, &st) != 0 ||
        !is_of_service(j->service, &st) || local_files_is_installed(target) ||
        local_files_is_disposable(
            S_ISDIR(st.st_mode) ? kept_format("%s/", target) : target) ||
        local_files_is_exempt(target) || is_shared_storage(target)) {
        return;
    }
    target = S_ISDIR(st.st_mode) ? target : kept_directory(target);
    if (data_directory_may_mirror(target, &j->programs)) {
        strings_append(&j->found.directories, WORDS(target));
        strings_append(&j->found.files, WORDS(kept_format("%s", link)));
    }
}

/* A container resolves links in its own way, so only samples show those. */
struct stored_places stored_samples_of_links(const struct application *a,
                                             const struct service *services,
                                             unsigned count)
{
    struct judge j = {.application = a,
                      .service = services,
                      .programs = data_directory_programs(services, count)};
    uint64_t until_ms = clock_ms() + SEARCH_MS;
    struct strings tops = {0};
    FTS *tree = NULL;

    add_mirrored(&j, NULL);
    strings_add_all(&tops, &j.mirrored);
    for (unsigned i = 0; i < a->n_paths; i++) {
        if (!app_path_is_own(app_path_parse(a->paths[i]))) {
            strings_add(&tops, app_path_directory(app_path_parse(a->paths[i])));
        }
    }
    if (tops.count > 0 && count > 0 && services->container == NULL) {
        tree = fts_open((char *const *)(uintptr_t)tops.items,
                        FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    }
    if (tree == NULL) {
        return j.found;
    }
    for (FTSENT *e; clock_ms() < until_ms && (e = fts_read(tree)) != NULL;) {
        bool is_mirrored =
            local_files_covers(j.mirrored.items, j.mirrored.count, e->fts_path);

        if (e->fts_info == FTS_SL &&
            (is_mirrored || has_local_files(kept_format("%s/", e->fts_path)))) {
            follow_link(&j, e->fts_path);
        } else if (!is_mirrored && e->fts_level > 0) {
            fts_set(tree, e, FTS_SKIP);
        }
    }
    fts_close(tree);
    return j.found;
}
