/* The list names the history that was the only head when it was written. A
 * superseded history competes again only if its cluster runs again. That
 * cluster then marks the head's cluster as concurrent in the manifest, which
 * invalidates the list. */
#include "archive/released/superseded.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/document.h"
#include "archive/released/lineage.h"
#include "base/err.h"
#include "base/json_fields.h"

#define SUPERSEDED_FILE "superseded.json"
#define IDS_BYTES_MAX (16u << 20)

struct listing {
    struct buf ids; /* Each takes HISTORY_ID_BYTES. */
    bool has_list;
};

static int note_entry(void *arg, const struct storage_entry *entry)
{
    struct listing *l = arg;

    if (entry->is_directory && history_id_valid(entry->name)) {
        (void)buf_append(&l->ids, entry->name, HISTORY_ID_BYTES);
    }
    l->has_list = l->has_list || strcmp(entry->name, SUPERSEDED_FILE) == 0;
    return 0;
}

static bool is_superseded(const json_t *list, const char *id)
{
    const json_t *ids = json_object_get(list, "superseded");

    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *listed = json_string_value(json_array_get(ids, i));
        if (listed != NULL && strcmp(listed, id) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_undisputed(const struct history *h)
{
    return h != NULL && h->standing.registered && !h->standing.concurrent &&
           !h->standing.is_empty;
}

/* Returns ERR_NOT_FOUND if the list cannot be trusted. */
static int load_remaining(struct storage *s, const char *directory,
                          const struct buf *ids, const json_t *list,
                          struct histories *out)
{
    const struct history *head = NULL;
    struct buf remaining;
    int rv;

    buf_init(&remaining, IDS_BYTES_MAX);
    for (size_t at = 0; at < ids->len; at += HISTORY_ID_BYTES) {
        if (!is_superseded(list, (const char *)ids->data + at)) {
            (void)buf_append(&remaining, ids->data + at, HISTORY_ID_BYTES);
        }
    }
    rv = lineage_load_ids(s, directory, &remaining, out);
    buf_close(&remaining);
    /* If the only history has no files, a recovery needs its parent. */
    if (rv == 0 && out->count == 1 && out->list->ended_ms == 0) {
        rv = lineage_read_newest(s, directory, out->list);
    }
    if (rv == 0 &&
        (!is_undisputed(histories_find(out, field_text(list, "head"))) ||
         lineage_choose(s, out, NULL, "", &head) != 0 || head == NULL)) {
        rv = ERR_NOT_FOUND;
    }
    if (rv != 0) {
        free(out->list);
        *out = (struct histories){0};
    }
    return rv;
}

int superseded_load(struct storage *s, const char *name, struct histories *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], key[STORAGE_KEY_BYTES];
    struct listing l = {.has_list = false};
    json_t *list = NULL;
    int rv;

    *out = (struct histories){0};
    snprintf(directory, sizeof directory, "%s/", name);
    snprintf(key, sizeof key, "%s" SUPERSEDED_FILE, directory);
    buf_init(&l.ids, IDS_BYTES_MAX);
    rv = storage_list(s, directory, note_entry, &l);
    if (rv == 0) {
        bool usable =
            l.has_list && l.ids.err == 0 && document_read(s, key, &list) == 0;
        rv = usable ? load_remaining(s, directory, &l.ids, list, out)
                    : ERR_NOT_FOUND;
    }
    if (rv == ERR_NOT_FOUND) {
        rv = lineage_load_ids(s, directory, &l.ids, out);
    }
    json_decref(list);
    buf_close(&l.ids);
    return rv;
}
