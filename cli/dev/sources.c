#include "cli/dev/sources.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/listing.h"
#include "base/out_of_memory.h"
#include "base/path.h"
#include "cli/dev/child.h"
#include "cli/internal.h"
#include "import/import_source.h"
#include "vfs/file/folder_names.h"
#include "vfs/shared/db_header.h"

static void add(struct hosts *all, const char *file)
{
    size_t size = strlen(file) + 1;

    all->databases = (char **)must_grow(
        (void *)all->databases, (all->n_databases + 1) * sizeof(char *));
    all->databases[all->n_databases++] = memcpy(must_alloc(size), file, size);
}

/* Adds the SQLite files below `prefix`, which is empty or ends with a slash.
 * Hidden files and symbolic links are skipped. */
/* NOLINTNEXTLINE(misc-no-recursion): the length of a name bounds the depth */
static bool add_directory(struct hosts *all, const char *prefix)
{
    char directory[PATH_MAX];
    int error = 0;

    snprintf(directory, sizeof directory, "%s/%s", all->source, prefix);
    for_each_entry (e, directory, &error) {
        char file[FOLDER_FILE_BYTES + NAME_MAX + 2];
        uint8_t header[DB_HEADER_BYTES] = {0};
        struct stat st;

        snprintf(file, sizeof file, "%s%s", prefix, e.name);
        if (e.name[0] == '.' ||
            folder_names_classify(file) != FOLDER_FILE_DATABASE ||
            fstatat(e.fd, e.name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
            continue;
        }
        if (S_ISDIR(st.st_mode)) {
            memcpy(file + strlen(file), "/", 2);
            if (!add_directory(all, file)) {
                return false;
            }
        } else if (S_ISREG(st.st_mode) &&
                   (file_read_and_close(
                        openat(e.fd, e.name, O_RDONLY | O_CLOEXEC), header,
                        sizeof header) < 0 ||
                    db_header_has_magic(header))) {
            add(all, file); /* The copy reports an unreadable file. */
        }
    }
    return error == 0 ||
           cli_fail("cannot list %s: %s", directory, err_str(error)) == 0;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

bool sources_find(struct hosts *all)
{
    struct stat st;

    all->source_is_directory = all->source != NULL &&
                               stat(all->source, &st) == 0 &&
                               S_ISDIR(st.st_mode);
    if (all->source_is_directory && !add_directory(all, "")) {
        return false;
    }
    if (all->source != NULL && !all->source_is_directory) {
        add(all, path_name(all->source));
    }
    if (all->n_databases > 1) {
        qsort((void *)all->databases, all->n_databases, sizeof(char *),
              compare_names);
    }
    all->database = all->n_databases > 0 ? all->databases[0] : "app.db";
    if (all->database[0] == '.' || strcmp(all->database, "-") == 0 ||
        folder_names_classify(all->database) != FOLDER_FILE_DATABASE) {
        return cli_fail(
                   "%s cannot be the name of a replicated database. Copy the "
                   "file to a name such as app.db",
                   all->source) == 0;
    }
    return true;
}

void sources_free(struct hosts *all)
{
    for (size_t i = 0; i < all->n_databases; i++) {
        free(all->databases[i]);
    }
    free((void *)all->databases);
}

void sources_path(const struct hosts *all, size_t index, char out[PATH_MAX])
{
    if (all->source_is_directory) {
        snprintf(out, PATH_MAX, "%s/%s", all->source, all->databases[index]);
    } else {
        snprintf(out, PATH_MAX, "%s", all->source);
    }
}

static bool copy_one(const struct hosts *all, size_t index)
{
    char from[PATH_MAX], to[HOST_PATH_BYTES], why[PATH_MAX + 512];
    struct progress progress = {.what = "copy", .name = from};
    const struct import_source source = {
        .file = from, .progress = {progress_show, &progress}};
    struct import_content content;
    int rv;

    sources_path(all, index, from);
    host_database(all, all->list, all->databases[index], to);
    for (char *at = to + strlen(all->directory) + 1;
         (at = strchr(at, '/')) != NULL; *at++ = '/') {
        *at = '\0';
        (void)mkdir(to, 0700);
    }
    rv = import_source_read(&source, to, why, sizeof why);
    rv = rv != 0 ? rv : import_validate(to, 0, &content, why, sizeof why);
    progress_end(&progress);
    return rv == 0 || cli_fail("%s %s", from, why) == 0;
}

/* A child makes the copies, so that Ctrl-C need not wait for them. */
bool sources_copy(const struct hosts *all)
{
    pid_t pid = child_fork(-1);

    if (pid == 0) {
        size_t i = 0;

        while (i < all->n_databases && copy_one(all, i)) {
            i++;
        }
        _exit(i < all->n_databases);
    }
    return child_succeeds(pid);
}
