#include "archive/root.h"

#include <stdio.h>
#include <string.h>

#include "archive/document.h"
#include "archive/released/history.h"
#include "archive/timeline.h"
#include "base/err.h"

#define MARKER "@archive.json"
#define RELEASED_MANIFEST "@manifest.json"
#define DIRECTORIES_EXAMINED_MAX 16u
#define FOUND 1 /* A callback ends the listing with this result. */

static int note_backups(void *arg, const struct storage_entry *entry)
{
    static const char *const signs[] = {
        INDEX_DIRECTORY, RELEASED_MANIFEST, "ltx", "0000", "0001",
        "0009",          "generations"};
    bool is_top = *(const char *)arg == '\0';

    for (size_t i = is_top ? 2 : 0; i < sizeof signs / sizeof *signs; i++) {
        if (strcmp(entry->name, signs[i]) == 0) {
            return FOUND;
        }
    }
    return entry->is_directory && history_id_valid(entry->name) ? FOUND : 0;
}

int archive_root_refuse_other_backups(struct storage *s)
{
    char directory[STORAGE_KEY_BYTES] = "";
    struct buf names = {0};
    size_t at = 0;
    int rv = storage_list(s, directory, note_backups, directory);

    rv = rv == 0 ? history_names(s, "", &names) : rv;
    for (unsigned i = 0;
         rv == 0 && at < names.len && i < DIRECTORIES_EXAMINED_MAX; i++) {
        snprintf(directory, sizeof directory, "%s/", (char *)names.data + at);
        at += strlen(directory);
        rv = storage_list(s, directory, note_backups, directory);
    }
    buf_close(&names);
    return rv != FOUND
               ? rv
               : storage_fail(
                     s, ERR_MISMATCH,
                     "%s has no index, but %s/%s has other backups, for "
                     "example of Litestream or of another cluster. Correct the "
                     "URL, or use an empty prefix. `marmot restore -o` reads "
                     "Litestream's files",
                     s->url, s->url, directory);
}

static int note_archive(void *unused, const struct storage_entry *entry)
{
    (void)unused;
    return strcmp(entry->name, MARKER) == 0 ||
                   strcmp(entry->name, INDEX_DIRECTORY) == 0 ||
                   strcmp(entry->name, RELEASED_MANIFEST) == 0
               ? FOUND
               : 0;
}

int archive_root_check(struct storage *s)
{
    int rv = storage_list(s, "", note_archive, NULL);

    if (rv == FOUND) {
        return 0;
    }
    rv = rv == 0 ? archive_root_refuse_other_backups(s) : rv;
    return rv != 0 ? rv
                   : storage_fail(s, ERR_NOT_FOUND,
                                  "%s is not an archive. Check the URL and the "
                                  "mount. If this is the first deployment, run "
                                  "once: marmot create-archive %s",
                                  s->url, s->url);
}

int archive_root_create(struct storage *s)
{
    return document_write(s, MARKER, json_object());
}
