#include "archive/prune.h"

#include <stdio.h>
#include <string.h>

#include "archive/timestamp.h"

#define NAMES_BYTES_MAX (256u << 20)
#define LISTED_ENOUGH 1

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

/* The chain must list only full files. */
static int prune_listed(struct ltx_chain *c, int64_t before_ms,
                        uint64_t *deleted)
{
    struct ltx_file *oldest_kept = NULL;
    int rv = find_oldest_kept(c, before_ms, &oldest_kept);

    if (rv == 0 && oldest_kept != NULL && oldest_kept != c->files) {
        rv = delete_before(c, oldest_kept->last, deleted);
    }
    return rv;
}

int prune_expired(struct ltx_chain *c, int64_t before_ms, uint64_t *deleted)
{
    int rv = ltx_chain_load_level(c, LEVEL_FULL);

    rv = rv == 0 ? prune_listed(c, before_ms, deleted) : rv;
    ltx_chain_close(c);
    return rv;
}

int prune_replaced(struct ltx_chain *c, uint32_t writer, int64_t before_ms,
                   uint64_t *deleted)
{
    int rv;

    c->end.is_known = false;
    rv = ltx_chain_load_level(c, LEVEL_FULL);
    for (size_t i = c->count;
         rv == 0 && i-- > 0 && c->files[i].last > c->end.point;) {
        rv = ltx_chain_read_time(c, &c->files[i]);
        c->files[i].bad |= c->files[i].writer != writer;
    }
    rv = rv == 0 ? prune_listed(c, before_ms, deleted) : rv;
    ltx_chain_close(c);
    return rv;
}

int prune_all(const struct ltx_chain *c, uint64_t *deleted)
{
    return delete_before(c, UINT64_MAX, deleted);
}

int prune_strays(struct ltx_chain *c, uint32_t writer, int64_t before_ms,
                 uint64_t *deleted)
{
    char key[STORAGE_KEY_BYTES];
    int rv;

    c->end.is_known = false;
    rv = ltx_chain_load_native(c);
    for (size_t i = c->count;
         rv == 0 && i-- > 0 && c->files[i].last > c->end.point;) {
        struct ltx_header header = {0};

        rv = ltx_chain_read_header(c, &c->files[i], &header);
        if (rv == 0 && header.writer != writer && header.time_ms <= before_ms) {
            ltx_chain_key(c, &c->files[i], key);
            rv = storage_delete(c->storage, key);
            *deleted += rv == 0;
        }
    }
    ltx_chain_close(c);
    return rv;
}
