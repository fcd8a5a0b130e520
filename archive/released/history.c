/* Reads the histories of an archive that has no index.
 *
 * A history's about.json says which cluster wrote it, when it began and ended,
 * and what its origin is. The origin names the parent, which is the history
 * that came before it. If the history began with the parent's content, the
 * origin also has the fork point: the txid and checksum of that content.
 *
 * To load the histories of a name, the module lists the name's subdirectories,
 * reads the about.json of each, and sorts the results with the newest first. If
 * about.json is missing or corrupt, the history is dated by its first LTX file.
 * Such a directory is skipped if it has no files, or if they belong to the
 * index. lineage.c then decides which history is the current one. */
#include "archive/released/history.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "archive/document.h"
#include "archive/timestamp.h"
#include "base/err.h"
#include "base/json_fields.h"

#define NAMES_BYTES_MAX (256u << 20)

uint64_t history_branch_id(uint64_t base, uint8_t branch)
{
    return branch == 0 ? base : XXH3_64bits_withSeed(&branch, 1, base);
}

bool history_id_valid(const char *text)
{
    return strspn(text, "0123456789abcdef") == HISTORY_ID_BYTES - 1 &&
           text[HISTORY_ID_BYTES - 1] == '\0';
}

bool history_choice_valid(const char *text)
{
    for (;; text++) {
        size_t len = strcspn(text, ",");
        char id[UUID_TEXT_BYTES + 1];
        struct uuid cluster;
        snprintf(id, sizeof id, "%.*s", (int)len, text);
        if (!history_id_valid(id) && !uuid_parse(id, &cluster)) {
            return false;
        }
        text += len;
        if (*text == '\0') {
            return true;
        }
    }
}

void history_directory(const struct history *h,
                       char out[LTX_CHAIN_DIRECTORY_BYTES])
{
    snprintf(out, LTX_CHAIN_DIRECTORY_BYTES, "%s/%s/", h->name, h->id);
}

/* ---- about.json ---------------------------------------------------------- */

static const char *const origin_names[] = {"unrecorded", "created", "restored",
                                           "chosen", "diverged"};

json_t *history_origin_encode(const struct history_origin *origin)
{
    return json_pack("{s:s, s:s?, s:I, s:o}", "kind",
                     origin_names[origin->kind], "parent",
                     origin->parent[0] != '\0' ? origin->parent : NULL, "txid",
                     (json_int_t)origin->txid, "checksum",
                     json_sprintf("%016" PRIx64, origin->checksum));
}

void history_origin_decode(const json_t *object, struct history_origin *out)
{
    *out = (struct history_origin){
        .txid = (uint64_t)field_integer(object, "txid"),
        .checksum = strtoull(field_text(object, "checksum"), NULL, 16)};
    for (unsigned i = 0; i <= ORIGIN_DIVERGED; i++) {
        if (strcmp(field_text(object, "kind"), origin_names[i]) == 0) {
            out->kind = (enum origin_kind)i;
        }
    }
    if (history_id_valid(field_text(object, "parent"))) {
        memcpy(out->parent, field_text(object, "parent"), HISTORY_ID_BYTES);
    }
}

static int history_decode(const json_t *about, struct history *out)
{
    const json_t *steps = json_object_get(about, "clock_steps");
    const char *ended = field_text(about, "ended");
    struct history h = {.began_ms = 0};
    struct uuid cluster;

    if (!db_name_valid(field_text(about, "database")) ||
        !history_id_valid(field_text(about, "history")) ||
        !uuid_parse(field_text(about, "cluster"), &cluster) ||
        !timestamp_parse(field_text(about, "began"), 0, &h.began_ms, NULL) ||
        (*ended != '\0' && !timestamp_parse(ended, 0, &h.ended_ms, NULL))) {
        return ERR_CORRUPT;
    }
    snprintf(h.name, sizeof h.name, "%s", field_text(about, "database"));
    snprintf(h.id, sizeof h.id, "%s", field_text(about, "history"));
    snprintf(h.why, sizeof h.why, "%s", field_text(about, "why"));
    if (db_name_valid(field_text(about, "renamed_to"))) {
        snprintf(h.new_name, sizeof h.new_name, "%s",
                 field_text(about, "renamed_to"));
    }
    if (*field_text(about, "mode") != '\0') {
        h.access.mode =
            (strtoul(field_text(about, "mode"), NULL, 8) & 0060) | 0600;
        snprintf(h.access.owner, sizeof h.access.owner, "%s",
                 field_text(about, "owner"));
    }
    if (db_name_valid(field_text(about, "renamed_from"))) {
        snprintf(h.old_name, sizeof h.old_name, "%s",
                 field_text(about, "renamed_from"));
    }
    for (size_t i = 0; i < json_array_size(steps); i++) {
        clock_steps_add(&h.steps,
                        (uint64_t)json_integer_value(json_array_get(steps, i)));
    }
    h.last_point = (uint64_t)field_integer(about, "last");
    h.never_uploaded =
        json_object_get(about, "last") != NULL && h.last_point == 0;
    h.reopened = field_is_true(about, "reopened");
    history_origin_decode(json_object_get(about, "origin"), &h.origin);
    uuid_text(&cluster, h.cluster);
    (void)document_unescape(field_text(about, "file"), h.file, sizeof h.file);
    *out = h;
    return 0;
}

int history_read(struct storage *s, const char *directory, struct history *out)
{
    return history_read_as(s, directory, "about.json", out);
}

int history_read_as(struct storage *s, const char *directory, const char *file,
                    struct history *out)
{
    char key[STORAGE_KEY_BYTES];
    json_t *about;
    int rv;

    snprintf(key, sizeof key, "%s%s", directory, file);
    rv = document_read(s, key, &about);
    if (rv == 0 && history_decode(about, out) != 0) {
        rv = storage_fail(s, ERR_CORRUPT, "%s/%s is corrupt", s->url, key);
    }
    json_decref(about);
    return rv;
}

/* ---- listing ------------------------------------------------------------- */

static int add_name(void *arg, const struct storage_entry *entry)
{
    if (entry->is_directory && db_name_valid(entry->name)) {
        (void)buf_append(arg, entry->name, strlen(entry->name) + 1);
    }
    return 0;
}

int history_names(struct storage *s, const char *directory, struct buf *out)
{
    int rv;

    buf_init(out, NAMES_BYTES_MAX);
    rv = storage_list(s, directory, add_name, out);
    if (rv == 0 && out->err != 0) {
        rv = storage_fail(s, out->err, "cannot list %s/%s: %s", s->url,
                          directory, err_str(out->err));
    }
    return rv;
}

/* Returns ERR_NOT_FOUND if the directory is not a history, or belongs to the
 * index. */
static int date_by_files(struct storage *s, const char *directory,
                         struct history *h)
{
    struct ltx_chain c;
    int rv;

    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_load(&c);
    if (rv == 0) {
        rv = c.count == 0 ? ERR_NOT_FOUND : ltx_chain_read_time(&c, c.files);
    }
    if (rv == 0) {
        h->began_ms = c.files[0].time_ms;
        rv = c.files[0].due_ms != 0 ? ERR_NOT_FOUND : 0;
    }
    ltx_chain_close(&c);
    return rv;
}

static int add_history(struct storage *s, const char *parent, const char *id,
                       struct histories *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct history h = {.began_ms = 0};
    int rv;

    snprintf(directory, sizeof directory, "%s%s/", parent, id);
    rv = history_read(s, directory, &h);
    if (rv == ERR_NOT_FOUND || rv == ERR_CORRUPT) {
        rv = date_by_files(s, directory, &h);
    }
    if (rv != 0) {
        return rv == ERR_NOT_FOUND ? 0 : rv;
    }
    /* The directory's name overrides about.json, since a directory may have
     * been copied or renamed. */
    snprintf(h.id, sizeof h.id, "%s", id);
    if (parent[0] != '\0') {
        snprintf(h.name, sizeof h.name, "%.*s", (int)strlen(parent) - 1,
                 parent);
    }
    return histories_add(s, out, &h);
}

int histories_add(struct storage *s, struct histories *all,
                  const struct history *h)
{
    struct history *list = realloc(all->list, (all->count + 1) * sizeof *h);

    if (list == NULL) {
        return storage_fail(s, -ENOMEM, "out of memory");
    }
    all->list = list;
    all->list[all->count++] = *h;
    return 0;
}

static int newest_first(const void *left, const void *right)
{
    const struct history *a = left, *b = right;

    if (a->began_ms != b->began_ms) {
        return a->began_ms > b->began_ms ? -1 : 1;
    }
    return strcmp(a->id, b->id);
}

void histories_sort(struct histories *all)
{
    if (all->count > 1) {
        qsort(all->list, all->count, sizeof *all->list, newest_first);
    }
}

int histories_load_ids(struct storage *s, const char *directory,
                       const struct buf *ids, struct histories *out)
{
    int rv = ids->err == 0 ? 0
                           : storage_fail(s, ids->err, "cannot list %s/%s: %s",
                                          s->url, directory, err_str(ids->err));

    *out = (struct histories){0};
    for (size_t at = 0; rv == 0 && at < ids->len;) {
        const char *id = (const char *)ids->data + at;
        rv = history_id_valid(id) ? add_history(s, directory, id, out) : 0;
        at += strlen(id) + 1;
    }
    if (rv != 0) {
        free(out->list);
        *out = (struct histories){0};
    }
    histories_sort(out);
    return rv;
}

int histories_load(struct storage *s, const char *directory,
                   struct histories *out)
{
    struct buf ids;
    int rv = history_names(s, directory, &ids);

    *out = (struct histories){0};
    rv = rv == 0 ? histories_load_ids(s, directory, &ids, out) : rv;
    buf_close(&ids);
    return rv;
}

const struct history *histories_find(const struct histories *all,
                                     const char *id)
{
    for (size_t i = 0; i < all->count; i++) {
        if (strcmp(all->list[i].id, id) == 0) {
            return &all->list[i];
        }
    }
    return NULL;
}

const struct history *histories_find_older(const struct histories *all,
                                           const struct history *than,
                                           const char *id)
{
    size_t skipped = (size_t)(than - all->list) + 1;
    const struct histories older = {all->list + skipped, all->count - skipped};

    return histories_find(&older, id);
}

const struct history *histories_parent(const struct histories *all,
                                       const struct history *h)
{
    return histories_find_older(all, h, h->origin.parent);
}

int history_load_chain(struct storage *s, const char *directory,
                       const struct history *h, struct ltx_chain *out)
{
    char path[LTX_CHAIN_DIRECTORY_BYTES];

    snprintf(path, sizeof path, "%s%s/", directory, h->id);
    ltx_chain_init(out, s, path);
    out->steps = h->steps;
    return ltx_chain_load(out);
}
