#include "node/archive/ending_file.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/document.h"
#include "base/err.h"
#include "base/new_file.h"

#define PATH_BYTES (PATH_MAX + 32)
#define SUFFIX ".ending"

static void path_of(const char *raft_path, uint64_t number,
                    char out[PATH_BYTES])
{
    snprintf(out, PATH_BYTES, "%s/%" PRIu64 SUFFIX, raft_path, number);
}

int ending_file_save(const char *raft_path, const struct ending_file *ending)
{
    char path[PATH_BYTES], db[UUID_TEXT_BYTES];
    json_t *record;
    FILE *f;
    int rv;

    uuid_text(&ending->db, db);
    record =
        json_pack("{s:o, s:s, s:I, s:b}", "about",
                  history_encode(&ending->history), "uuid", db, "point",
                  (json_int_t)ending->point, "recreated", ending->recreated);
    if (record == NULL) {
        return -ENOMEM;
    }
    path_of(raft_path, ending->number, path);
    f = new_file_begin(path);
    if (f == NULL) {
        rv = -errno;
    } else {
        (void)json_dumpf(record, f, 0); /* new_file_end() sees write errors. */
        rv = new_file_end(f, path);
    }
    json_decref(record);
    return rv;
}

void ending_file_remove(const char *raft_path, uint64_t number)
{
    char path[PATH_BYTES];

    path_of(raft_path, number, path);
    (void)unlink(path); /* To record an ending twice is harmless. */
}

static int load(const char *raft_path, struct ending_file *ending)
{
    char path[PATH_BYTES];
    json_t *record;
    bool valid;
    FILE *f;

    path_of(raft_path, ending->number, path);
    f = fopen(path, "re");
    if (f == NULL) {
        return -errno;
    }
    record = json_loadf(f, 0, NULL);
    fclose(f);
    ending->point =
        (uint64_t)json_integer_value(json_object_get(record, "point"));
    ending->recreated = json_is_true(json_object_get(record, "recreated"));
    valid = history_decode(json_object_get(record, "about"),
                           &ending->history) == 0 &&
            ending->history.ended_ms != 0 && ending->point != 0 &&
            uuid_parse(document_text(record, "uuid"), &ending->db);
    json_decref(record);
    return valid ? 0 : ERR_CORRUPT;
}

static int is_ending_file(const struct dirent *entry)
{
    size_t digits = strspn(entry->d_name, "0123456789");

    return digits > 0 && strcmp(entry->d_name + digits, SUFFIX) == 0;
}

int ending_files_load(const char *raft_path, ending_file_cb *each, void *arg)
{
    struct dirent **entries;
    int count = scandir(raft_path, &entries, is_ending_file, versionsort);

    if (count < 0) {
        return errno == ENOENT ? 0 : -errno; /* A new node has no directory. */
    }
    for (int i = 0; i < count; i++) {
        struct ending_file ending = {
            .number = strtoull(entries[i]->d_name, NULL, 10)};
        each(arg, &ending, load(raft_path, &ending));
        free(entries[i]);
    }
    free((void *)entries);
    return 0;
}

static void remove_loaded(void *raft_path, const struct ending_file *ending,
                          int rv)
{
    (void)rv;
    ending_file_remove(raft_path, ending->number);
}

void ending_files_clear(const char *raft_path)
{
    (void)ending_files_load(raft_path, remove_loaded, (void *)raft_path);
}
