#include "archive/released/manifest.h"

#include <stdio.h>
#include <string.h>

#include "archive/document.h"
#include "base/err.h"
#include "base/json_fields.h"

#define KEY "@manifest.json"

static void add(struct manifest *m, const char *cluster, bool concurrent)
{
    if (m->count == MANIFEST_CLUSTERS_MAX) {
        m->count--;
        memmove(m->entries, m->entries + 1, m->count * sizeof *m->entries);
    }
    snprintf(m->entries[m->count].cluster, UUID_TEXT_BYTES, "%s", cluster);
    m->entries[m->count++].concurrent = concurrent;
}

/* Returns the cluster's index, or m->count. */
static size_t find(const struct manifest *m, const char *cluster)
{
    size_t i = 0;

    while (i < m->count && strcmp(m->entries[i].cluster, cluster) != 0) {
        i++;
    }
    return i;
}

int manifest_read(struct storage *s, struct manifest *out)
{
    json_t *document;
    int rv = document_read(s, KEY, &document);
    const json_t *list = json_object_get(document, "clusters");

    out->count = 0;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        add(out, field_text(entry, "cluster"),
            field_is_true(entry, "concurrent"));
    }
    json_decref(document);
    if (rv == ERR_CORRUPT) {
        return storage_fail(s, rv,
                            "%s/" KEY
                            " is corrupt. Delete it, and check with `marmot "
                            "history` which history is current",
                            s->url);
    }
    return rv == ERR_NOT_FOUND ? 0 : rv;
}

bool manifest_has(const struct manifest *m, const char *cluster)
{
    return find(m, cluster) < m->count;
}

bool manifest_is_concurrent(const struct manifest *m, const char *cluster)
{
    size_t i = find(m, cluster);

    return i < m->count && m->entries[i].concurrent;
}
