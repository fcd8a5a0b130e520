/* Two clusters may overwrite each other's update. Each registers again with its
 * next upload, so the manifest converges. */
#include "archive/manifest.h"

#include <stdio.h>
#include <string.h>

#include "archive/document.h"
#include "base/err.h"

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

static const char *owner_of(const struct manifest *m)
{
    for (size_t i = m->count; i-- > 0;) {
        if (!m->entries[i].concurrent) {
            return m->entries[i].cluster;
        }
    }
    return "";
}

int manifest_read(struct storage *s, struct manifest *out)
{
    json_t *document;
    int rv = document_read(s, KEY, &document);
    const json_t *list = json_object_get(document, "clusters");

    out->count = 0;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *entry = json_array_get(list, i);
        add(out, document_text(entry, "cluster"),
            json_is_true(json_object_get(entry, "concurrent")));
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

static int store(struct storage *s, const struct manifest *m)
{
    json_t *list = json_array();

    for (size_t i = 0; i < m->count; i++) {
        json_array_append_new(
            list, json_pack("{s:s, s:b}", "cluster", m->entries[i].cluster,
                            "concurrent", m->entries[i].concurrent));
    }
    return document_write(
        s, KEY,
        json_pack("{s:s, s:o}", "owner", owner_of(m), "clusters", list));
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

bool manifest_is_owner(const struct manifest *m, const char *cluster)
{
    return strcmp(owner_of(m), cluster) == 0;
}

/* A full manifest has dropped its oldest clusters. */
bool manifest_precedes(const struct manifest *m, const char *earlier,
                       const char *cluster)
{
    return manifest_has(m, cluster) &&
           (manifest_has(m, earlier) ? find(m, earlier) < find(m, cluster)
                                     : m->count == MANIFEST_CLUSTERS_MAX);
}

/* The cluster at index `own` is running, so all later ones are concurrent. */
static int mark_later(struct storage *s, struct manifest *m, size_t own,
                      char other[UUID_TEXT_BYTES])
{
    for (size_t i = own + 1; i < m->count; i++) {
        if (!m->entries[i].concurrent) {
            m->entries[i].concurrent = true;
            memcpy(other, m->entries[i].cluster, UUID_TEXT_BYTES);
        }
    }
    if (other[0] != '\0') {
        return store(s, m);
    }
    if (m->entries[own].concurrent) {
        snprintf(other, UUID_TEXT_BYTES, "%s", owner_of(m));
    }
    return 0;
}

int manifest_register(struct storage *s, const char *cluster,
                      char other[UUID_TEXT_BYTES])
{
    struct manifest m;
    int rv = manifest_read(s, &m);
    size_t own = find(&m, cluster);

    other[0] = '\0';
    if (rv != 0 && rv != ERR_CORRUPT) {
        return rv;
    }
    if (own == m.count) {
        add(&m, cluster, false);
        return store(s, &m);
    }
    return mark_later(s, &m, own, other);
}

int manifest_check(struct storage *s, const char *cluster,
                   char other[UUID_TEXT_BYTES])
{
    struct manifest m;
    int rv = manifest_read(s, &m);
    size_t own = find(&m, cluster);

    other[0] = '\0';
    return own < m.count ? mark_later(s, &m, own, other) : rv;
}

int manifest_adopt(struct storage *s, const char *cluster)
{
    struct manifest m;
    int rv = manifest_read(s, &m);

    if (rv != 0 || m.count > 0) {
        return rv;
    }
    add(&m, cluster, false);
    return store(s, &m);
}
