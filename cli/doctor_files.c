/* marmot doctor -run: the written files that another host would lack. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/escape.h"
#include "base/local_files.h"
#include "base/match.h"
#include "cli/doctor.h"

#define DIRECTORIES_SHOWN 20u
#define NAMES_SHOWN 8u
#define SEARCH_MS 1000u

static size_t directory_len(const char *path)
{
    return (size_t)(strrchr(path, '/') - path);
}

static bool is_below(const char *path, const char *top)
{
    return top != NULL && starts_with(path, top) && path[strlen(top)] == '/';
}

/* A subdirectory of /tmp can be the data directory of a trial. */
static bool is_temporary(const char *path)
{
    const char *const tops[] = {"/tmp", "/var/tmp", "/dev/shm",
                                "/dev", "/dev/fd",  getenv("TMPDIR")};

    for (size_t i = 0; i < sizeof tops / sizeof *tops; i++) {
        if (is_below(path, tops[i]) && directory_len(path) == strlen(tops[i])) {
            return true;
        }
    }
    return is_below(path, "/proc") || is_below(path, "/sys") ||
           is_below(path, "/run");
}

/* The trace also has calls that failed. A directory is the target of a rename.
 */
static bool remains_changed(const char *path, time_t since)
{
    char names[NAME_MAX + 16];
    struct stat st;

    if (stat(path, &st) != 0 || st.st_ctim.tv_sec < since) {
        return false;
    }
    local_files_list(path, &(struct local_files_search){.time_ms = SEARCH_MS},
                     names, sizeof names);
    return names[0] != '\0' || local_files_includes(path);
}

static void add_file(struct doctor *d, json_t *directories, const char *path)
{
    const char *name = path + directory_len(path) + 1;
    size_t len = (size_t)(name - path);
    json_t *names = json_object_getn(directories, path, len);

    if (names == NULL) {
        json_object_setn_new(directories, path, len, names = json_object());
    }
    if (json_object_get(names, name) == NULL) {
        json_object_set_new(names, name, json_null());
        json_array_append_new(d->files, json_string(path));
    }
}

static void report_directory(struct doctor *d, const char *directory,
                             json_t *names, const char *remedy)
{
    char list[NAMES_SHOWN * (NAME_MAX + 2) + 32] = "", *end = list;
    size_t shown = 0;
    const char *name;
    json_t *unused;

    json_object_foreach(names, name, unused)
    {
        if (shown == NAMES_SHOWN) {
            snprintf(end, 32, " and %zu more", json_object_size(names) - shown);
            break;
        }
        end += snprintf(end, NAME_MAX + 3, "%s%.*s", shown++ > 0 ? ", " : "",
                        NAME_MAX, name);
    }
    doctor_say(d, FINDING_NOTE, directory, remedy,
               "the program wrote files that other hosts do not get: %s", list);
}

static void report(struct doctor *d, json_t *directories)
{
    size_t left = json_object_size(directories), shown = 0;
    const char *directory;
    json_t *names;

    json_object_foreach(directories, directory, names)
    {
        if (shown++ == DIRECTORIES_SHOWN) {
            doctor_say(d, FINDING_NOTE, d->program, LOCAL_FILES_REMEDY,
                       "wrote files in %zu more directories, which -json lists",
                       left);
            break;
        }
        report_directory(d, directory, names,
                         --left == 0 ? LOCAL_FILES_REMEDY : NULL);
    }
}

void doctor_files(struct doctor *d, json_t *written, time_t since)
{
    json_t *directories = json_object(), *unused;
    char path[PATH_MAX];
    const char *name;

    d->files = json_array();
    json_object_foreach(written, name, unused)
    {
        if (!is_temporary(name) && realpath(name, path) != NULL &&
            !is_temporary(path) && remains_changed(path, since) &&
            json_object_get(d->databases, escape_text(path, sizeof path)) ==
                NULL) {
            add_file(d, directories, path);
        }
    }
    report(d, directories);
    json_decref(directories);
}
