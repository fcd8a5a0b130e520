#include "cli/dev/directories.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/inode.h"
#include "base/path.h"
#include "cli/dev/child.h"
#include "cli/internal.h"
#include "hosting/mirror/filter.h"

#define PLACEHOLDER "{dir}"

struct copy {
    const struct directory_rules *rules;
    struct failure failure;
    struct tree from, to;
    struct file_entry entry;
    /* It is set if the root has the user's databases, which are replicated. */
    const struct hosts *hosts;
    struct stat own; /* The hosts' directory may be inside the user's. */
};

static void copy_path(void *arg, const char *path);

static void copy_directory(struct copy *c, const char *path)
{
    int fd = tree_open_directory(&c->from, path);

    if (fd >= 0) {
        tree_list(&c->from, fd, path, copy_path, c);
    } else {
        tree_fail(&c->from, "list", path, -fd);
    }
}

static void copy_content(struct copy *c, const char *path, int to)
{
    int from = tree_open_file(&c->from, path);

    if (from < 0) {
        tree_fail(&c->from, "read", path, -from);
        return;
    }
    if (file_copy(from, to) != 0) {
        tree_fail(&c->to, "write", path, errno);
    }
    close(from);
}

static void copy_entry(struct copy *c, const struct tree_file *f)
{
    struct file_entry *e = &c->entry;
    int fd;

    file_entry_init(e, f->path, &f->st);
    if (S_ISDIR(e->mode)) {
        tree_make_directory(&c->to, e);
        copy_directory(c, f->path);
    } else if (S_ISREG(e->mode) || tree_read_link(&c->from, e)) {
        fd = tree_create_draft(&c->to, e);
        if (fd >= 0) {
            copy_content(c, e->path, fd);
            tree_finish_draft(&c->to, e, fd);
        }
        tree_publish_draft(&c->to, e->path);
    }
}

static bool is_source(const struct hosts *all, const char *path)
{
    for (size_t i = 0; all != NULL && i < all->n_databases; i++) {
        if (strcmp(all->databases[i], path) == 0) {
            return true;
        }
    }
    return false;
}

static void copy_path(void *arg, const char *path)
{
    struct copy *c = arg;
    struct tree_file f;

    if (child_interrupted()) {
        failure_set(&c->failure, "cancelled");
    } else if (!mirror_skips_path(c->rules, path) &&
               !is_source(c->hosts, path) && tree_stat(&c->from, path, &f) &&
               !mirror_skips_file(&c->from, &f) &&
               !mirror_is_busy_database(&c->from, &f) &&
               !inode_equal(&f.st, &c->own)) {
        copy_entry(c, &f);
    }
}

static bool holds_database(const char *directory, const char *source)
{
    char top[PATH_MAX], database[PATH_MAX];

    return source != NULL && realpath(directory, top) != NULL &&
           realpath(source, database) != NULL &&
           (path_is_directory(database) || path_ascend(database)) &&
           strcmp(top, database) == 0;
}

/* Writes the flag's new value. Without a database, any host may start first, so
 * every host gets a copy. */
static void prepare_root(const struct hosts *all, const char *source,
                         const struct mirror_root *root, struct copy *c,
                         char value[HOST_PATH_BYTES])
{
    const char *placed = strstr(root->path, PLACEHOLDER);
    const char *below = placed != NULL ? placed + strlen(PLACEHOLDER)
                        : holds_database(root->path, source) ? ""
                                                             : root->name;
    char data[HOST_PATH_BYTES], to[2 * PATH_MAX];

    c->hosts = below[0] == '\0' ? all : NULL;
    snprintf(value, HOST_PATH_BYTES, PLACEHOLDER "/%.1024s", below);
    for (unsigned i = 0; i < HOSTS && !c->failure.set; i++) {
        host_path(all, &all->list[i], "data", data);
        snprintf(to, sizeof to, "%s/%s", data, below);
        if (tree_open(&c->to, to, TREE_CREATE, &c->failure) && placed == NULL) {
            if (tree_open(&c->from, root->path, TREE_FAIL, &c->failure)) {
                copy_directory(c, "");
            }
            tree_close(&c->from);
        }
        tree_set_marker(&c->to, TREE_IMPORT, i == 0 && all->n_databases > 0);
        tree_close(&c->to);
    }
    if (placed == NULL && !c->failure.set) {
        printf("Each host has a copy of %s in %s\n", root->path, value);
    }
}

bool directories_prepare(struct hosts *all, const char *source)
{
    struct mirror_options options;
    struct copy c = {.rules = &options.rules};

    (void)stat(all->directory, &c.own);
    mirror_options_parse(&options, all->singleton ? all->database : NULL,
                         &all->files, &c.failure);
    for (unsigned i = 0, k = 0; i < all->files.count && !c.failure.set; i++) {
        if (strcmp(all->files.list[i].name, MIRROR_FLAG_FILES) == 0) {
            prepare_root(all, source, &options.roots[k], &c, all->mirrored[k]);
            all->files.list[i].value = all->mirrored[k++];
        }
    }
    return !c.failure.set || cli_fail("%s", c.failure.why) == 0;
}
