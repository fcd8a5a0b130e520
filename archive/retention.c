/* An empty object @ended/CLUSTER/HISTORY.NAME marks each ended history, so the
 * sweep needs one listing however many databases exist. No database can have
 * the name @ended. */
#include "archive/retention.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/lineage.h"
#include "archive/periods.h"
#include "archive/timestamp.h"
#include "base/err.h"
#include "wire/ltx.h"

#define NAMES_BYTES_MAX (256u << 20)
#define LISTED_ENOUGH 1
#define STILL_RENAMED 2

struct doomed {
    uint64_t before; /* Files that end before this point are deleted. */
    struct buf names;
};

/* This also matches what an interrupted upload left in a directory. */
static int note_file(void *arg, const struct storage_entry *entry)
{
    struct doomed *d = arg;
    uint64_t first, last;

    if (entry->is_directory ||
        ltx_name_parse(entry->name, &first, &last) == NULL) {
        return 0;
    }
    if (first >= d->before ||
        (last < d->before &&
         buf_append(&d->names, entry->name, strlen(entry->name) + 1) != 0)) {
        return LISTED_ENOUGH;
    }
    return 0;
}

static int delete_level(const struct ltx_chain *c, unsigned level, bool moved,
                        uint64_t before, uint64_t *deleted)
{
    struct doomed d = {.before = before};
    char key[STORAGE_KEY_BYTES];
    size_t len;
    int rv;

    ltx_chain_level_key(c, level, moved, key);
    len = strlen(key);
    buf_init(&d.names, NAMES_BYTES_MAX);
    rv = storage_list(c->storage, key, note_file, &d);
    rv = rv == LISTED_ENOUGH ? 0 : rv;
    for (size_t at = 0; rv == 0 && at < d.names.len;) {
        const char *name = (const char *)d.names.data + at;
        snprintf(key + len, sizeof key - len, "%s", name);
        rv = storage_delete(c->storage, key);
        *deleted += rv == 0;
        at += strlen(name) + 1;
    }
    buf_close(&d.names);
    return rv;
}

/* Full files go last, so that an interrupted run is repeated. */
static int delete_before(const struct ltx_chain *c, uint64_t before,
                         uint64_t *deleted)
{
    static const unsigned levels[] = {LEVEL_INTERVAL, LEVEL_MERGED, LEVEL_FULL};
    int rv = 0;

    for (size_t i = 0; rv == 0 && i < sizeof levels / sizeof *levels; i++) {
        rv = delete_level(c, levels[i], true, before, deleted);
        rv = rv == 0 ? delete_level(c, levels[i], false, before, deleted) : rv;
    }
    return rv;
}

/* The search stops at the first file that has not expired, so a later one from
 * a slow clock deletes nothing early. It passes over times in the future. */
static int find_oldest_kept(struct ltx_chain *c, int64_t before_ms,
                            struct ltx_file **out)
{
    for (size_t i = 0; i < c->count; i++) {
        struct ltx_file *f = &c->files[i];
        int rv = ltx_chain_read_time(c, f);
        if (rv != 0 ||
            (f->time_ms > before_ms && f->time_ms <= timestamp_now())) {
            return rv;
        }
        *out = !f->bad && f->time_ms <= before_ms ? f : *out;
    }
    return 0;
}

int retention_prune(struct storage *s, const struct history *h,
                    int64_t before_ms, uint64_t *deleted)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_file *oldest_kept = NULL;
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_load_level(&c, LEVEL_FULL);
    rv = rv == 0 ? find_oldest_kept(&c, before_ms, &oldest_kept) : rv;
    if (rv == 0 && oldest_kept != NULL && oldest_kept != c.files) {
        rv = delete_before(&c, oldest_kept->last, deleted);
    }
    ltx_chain_close(&c);
    return rv;
}

int retention_covers(struct storage *s, const struct history *h,
                     int64_t before_ms, bool *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct ltx_file *full = NULL;
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_load_level(&c, LEVEL_FULL);
    rv = rv == 0 ? find_oldest_kept(&c, before_ms, &full) : rv;
    *out = rv == 0 && full != NULL;
    ltx_chain_close(&c);
    return rv;
}

static void marker_key(const struct history *h, char key[STORAGE_KEY_BYTES])
{
    snprintf(key, STORAGE_KEY_BYTES, "@ended/%s/%s.%s", h->cluster, h->id,
             h->name);
}

int retention_delete_files(struct storage *s, const struct history *h,
                           uint64_t *deleted)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], marker[STORAGE_KEY_BYTES];
    struct ltx_chain c;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    marker_key(h, marker);
    rv = delete_before(&c, UINT64_MAX, deleted);
    return rv == 0 && h->ended_ms != 0 ? storage_delete(s, marker) : rv;
}

/* Returns true if the database came back to the name after `stored` had ended,
 * and left it before an upload. Other nodes may report the same period late. */
static bool is_later_period(const struct history *h,
                            const struct history *stored)
{
    return stored->ended_ms != 0 && h->began_ms > stored->ended_ms &&
           h->old_name[0] != '\0' &&
           (strcmp(h->old_name, stored->old_name) != 0 ||
            strcmp(h->new_name, stored->new_name) != 0);
}

static int describe_ended(struct storage *s, struct history *h)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct histories all;
    int rv;

    snprintf(directory, sizeof directory, "%s/", h->name);
    rv = lineage_load(s, directory, &all);
    rv = rv == 0 ? lineage_attach(s, &all, h) : rv;
    free(all.list);
    return rv == 0 ? history_write(s, h) : rv;
}

int retention_end(struct storage *s, const struct history *h)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], marker[STORAGE_KEY_BYTES];
    struct history about = *h;
    int rv;

    history_directory(h, directory);
    rv = history_read(s, directory, &about);
    if (rv == ERR_NOT_FOUND || rv == ERR_CORRUPT) {
        rv = describe_ended(s, &about);
    } else if (rv == 0 && is_later_period(h, &about)) {
        struct history later = *h;
        later.reopened = true;
        later.steps = about.steps;
        rv = periods_save(s, &about);
        rv = rv == 0 ? describe_ended(s, &later) : rv;
    } else if (rv == 0 && about.ended_ms == 0) {
        about.ended_ms = h->ended_ms;
        about.last_point = h->last_point;
        about.never_uploaded = h->never_uploaded;
        memcpy(about.why, h->why, sizeof about.why);
        memcpy(about.new_name, h->new_name, sizeof about.new_name);
        rv = history_write(s, &about);
    }
    marker_key(h, marker);
    return rv == 0 ? storage_put_text(s, marker, "") : rv;
}

/* While the name has a history that this one replaces or competes with,
 * about.json stays. -archive-restore would otherwise bring a dropped database
 * back. Returns STILL_RENAMED if it stays because it leads to the new name. */
static int delete_history(struct storage *s, const struct history *h,
                          uint64_t *deleted)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], key[STORAGE_KEY_BYTES];
    struct histories all = {0};
    struct ltx_chain c;
    bool hides_another = false;
    int rv;

    history_directory(h, directory);
    ltx_chain_init(&c, s, directory);
    rv = delete_before(&c, UINT64_MAX, deleted);
    if (rv == 0 && h->new_name[0] != '\0') {
        struct history next;
        snprintf(key, sizeof key, "%s/%s/", h->new_name, h->id);
        rv = history_read(s, key, &next);
        if (rv != ERR_NOT_FOUND) {
            return rv == 0 || rv == ERR_CORRUPT ? STILL_RENAMED : rv;
        }
        rv = 0;
    }
    snprintf(key, sizeof key, "%s/", h->name);
    rv = rv == 0 ? histories_load(s, key, &all) : rv;
    for (size_t i = 0; i < all.count; i++) {
        const struct history *other = &all.list[i];
        hides_another |=
            other->ended_ms == 0 &&
            (other->began_ms <= h->began_ms || history_has_fork(other));
    }
    free(all.list);
    snprintf(key, sizeof key, "%sabout.json", directory);
    if (rv != 0 || hides_another) {
        return rv;
    }
    rv = periods_delete(s, h);
    return rv == 0 ? storage_delete(s, key) : rv;
}

static int sweep_one(struct storage *s, const char *cluster, const char *marker,
                     int64_t before_ms, uint64_t *deleted)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES], key[STORAGE_KEY_BYTES];
    char own[LTX_CHAIN_DIRECTORY_BYTES];
    struct history h;
    int rv;

    snprintf(directory, sizeof directory, "%s/%.16s/",
             marker + HISTORY_ID_BYTES, marker);
    rv = history_read(s, directory, &h);
    if (rv == 0 && h.ended_ms >= before_ms) {
        return 0;
    }
    if (rv == 0) {
        history_directory(&h, own);
        if (h.ended_ms != 0 && strcmp(h.cluster, cluster) == 0 &&
            strcmp(own, directory) == 0) {
            rv = delete_history(s, &h, deleted);
        }
    }
    if (rv == STILL_RENAMED) {
        return 0;
    }
    snprintf(key, sizeof key, "@ended/%s/%s", cluster, marker);
    return rv == 0 || rv == ERR_NOT_FOUND || rv == ERR_CORRUPT
               ? storage_delete(s, key)
               : rv;
}

static int note_marker(void *arg, const struct storage_entry *entry)
{
    size_t len = strlen(entry->name);

    if (!entry->is_directory && len > HISTORY_ID_BYTES &&
        db_name_valid(entry->name + HISTORY_ID_BYTES)) {
        (void)buf_append(arg, entry->name, len + 1);
    }
    return 0;
}

int retention_list_ended(struct storage *s, const char *cluster,
                         struct buf *markers)
{
    char directory[STORAGE_KEY_BYTES];

    snprintf(directory, sizeof directory, "@ended/%s/", cluster);
    buf_init(markers, NAMES_BYTES_MAX);
    return storage_list(s, directory, note_marker, markers);
}

int retention_sweep(struct storage *s, const char *cluster,
                    const struct buf *markers, int64_t before_ms,
                    uint64_t *deleted)
{
    int rv = 0;

    for (size_t at = 0; rv == 0 && at < markers->len;) {
        const char *marker = (const char *)markers->data + at;
        rv = sweep_one(s, cluster, marker, before_ms, deleted);
        at += strlen(marker) + 1;
    }
    return rv;
}
