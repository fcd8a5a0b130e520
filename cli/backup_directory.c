#include "cli/backup_directory.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/match.h"
#include "base/new_file.h"
#include "base/path.h"
#include "base/probe.h"
#include "base/state_file.h"
#include "cli/database_label.h"
#include "import/import_source.h"
#include "import/named_file.h"
#include "vfs/shared/db_header.h"
#include "wire/ids.h"

#define PATH_FILE "%s/.%s.path"

static void decode(const char *name, char path[FOLDER_FILE_BYTES])
{
    if (!folder_names_decode(name, path)) {
        snprintf(path, FOLDER_FILE_BYTES, "%s", name);
    }
}

/* A restore must derive the same name from the label, and must not take it for
 * a hidden, compressed or incomplete file. */
const char *backup_directory_file(const char *name)
{
    static const char *const unusable[] = {"*/*",    ".*",         "*.gz",
                                           "*.part", "lost+found", NULL};
    const char *label = database_label(name);
    char encoded[DB_NAME_MAX + 1];

    return !db_name_valid(label) && !matches_any(label, unusable, 0) &&
                   folder_names_encode(label, encoded) &&
                   strcmp(encoded, name) == 0
               ? label
               : name;
}

/* Other users may write the directory, so the draft must be a new file. */
static int write_path(const char *file, const char *path)
{
    FILE *f = new_file_begin_private(file);

    if (f == NULL) {
        return -errno;
    }
    fprintf(f, "%s\n", path);
    return new_file_end(f, file);
}

int backup_directory_set_path(const char *directory, const char *name,
                              const char *path)
{
    char file[PATH_MAX], decoded[FOLDER_FILE_BYTES];
    struct pinned_file pinned;
    int rv;

    decode(name, decoded);
    snprintf(file, sizeof file, PATH_FILE, directory, name);
    rv = named_file_pin(&pinned, file);
    if (rv == 0 && strcmp(decoded, path) != 0) {
        rv = write_path(pinned.path, path);
    } else if (rv == 0 && unlink(pinned.path) != 0 && errno != ENOENT) {
        rv = -errno;
    }
    named_file_unpin(&pinned);
    return rv;
}

static bool take_path(void *path, const char *line)
{
    return snprintf(path, FOLDER_FILE_BYTES, "%s", line) < FOLDER_FILE_BYTES;
}

int backup_directory_get_path(const char *directory, const char *name,
                              char path[FOLDER_FILE_BYTES])
{
    char file[PATH_MAX];
    int fd, rv;

    decode(name, path);
    snprintf(file, sizeof file, PATH_FILE, directory, name);
    fd = named_file_open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        rv = probe_error(errno);
    } else {
        rv = state_file_read(path_of_fd(fd).text, take_path, path);
        close(fd);
    }
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

static int is_backup(const struct dirent *entry)
{
    char name[NAME_MAX + 1], *suffix;

    snprintf(name, sizeof name, "%s", entry->d_name);
    suffix = strrchr(name, '.');
    if (suffix != NULL && suffix != name && strcmp(suffix, ".gz") == 0) {
        *suffix = '\0';
    }
    return name[0] != '.' && strcmp(name, "lost+found") != 0 &&
           folder_names_classify(name) != FOLDER_FILE_SQLITE;
}

int backup_directory_list(const char *directory, struct dirent ***out)
{
    return scandir(directory, out, is_backup, alphasort);
}

static bool has_magic(const char *directory, const char *name)
{
    char path[PATH_MAX], start[DB_HEADER_BYTES] = "";

    snprintf(path, sizeof path, "%s/%s", directory, name);
    (void)file_read_start(path, O_NONBLOCK, start, sizeof start);
    return db_header_has_magic(start) || memcmp(start, GZIP_MAGIC, 2) == 0;
}

bool backup_directory_detect(const char *directory)
{
    struct dirent **entries = NULL;
    int count = backup_directory_list(directory, &entries);
    bool files = false, directories = false;

    for (int i = 0; i < count; i++) {
        files = files || has_magic(directory, entries[i]->d_name);
        directories = directories || entries[i]->d_type == DT_DIR;
        free(entries[i]);
    }
    free(entries);
    return files && !directories;
}
