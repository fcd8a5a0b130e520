/* A chain is the list of the LTX files in one directory of an archive, sorted
 * by the point at which each file ends (archive/index.h defines "point"). The
 * files are grouped in levels: level 0 has the pages of one interval, level 1
 * those of many intervals, and level 9 full copies.
 *
 * A listing gives each file's size and, from its name, its range of points. The
 * time is in the file's header, which costs a request and is therefore read
 * only on demand. A file whose header is corrupt or missing stays in the list,
 * marked as bad.
 *
 * Times ascend from file to file, except at a clock step, where a file is dated
 * before its predecessor. A search by time runs a binary search in each run of
 * files between two steps, and then compares the runs' candidates. */
#include "archive/chain.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "wire/ltx.h"

#define ALL_LEVELS ((1u << (LEVEL_FULL + 1)) - 1)

void ltx_chain_init(struct ltx_chain *c, struct storage *s,
                    const char *directory)
{
    *c = (struct ltx_chain){.storage = s};
    snprintf(c->directory, sizeof c->directory, "%s", directory);
}

void ltx_chain_close(struct ltx_chain *c)
{
    free(c->files);
    c->files = NULL;
    c->count = c->capacity = 0;
}

void ltx_chain_level_key(const struct ltx_chain *c, unsigned level, bool moved,
                         char key[STORAGE_KEY_BYTES])
{
    snprintf(key, STORAGE_KEY_BYTES, "%s%s%u/", c->directory,
             storage_is_bucket(c->storage) != moved ? "000" : "ltx/", level);
}

void ltx_chain_key(const struct ltx_chain *c, const struct ltx_file *f,
                   char key[STORAGE_KEY_BYTES])
{
    ltx_chain_level_key(c, f->level, f->moved, key);
    ltx_name(f->first, f->last, key + strlen(key));
}

/* ---- listing ------------------------------------------------------------- */

struct listing {
    struct ltx_chain *chain;
    unsigned level;
    bool moved;
    /* Bit masks of the levels that may exist, indexed by `moved`. */
    unsigned levels[2];
    bool has_generations;
};

static int append_file(struct ltx_chain *c, struct ltx_file f)
{
    if (c->count == c->capacity) {
        size_t capacity = c->capacity == 0 ? 64 : 2 * c->capacity;
        struct ltx_file *files = capacity > LTX_CHAIN_FILES_MAX
                                     ? NULL
                                     : realloc(c->files, capacity * sizeof f);
        if (files == NULL) {
            return storage_fail(c->storage, ERR_TOO_BIG,
                                "%s/%s has too many files", c->storage->url,
                                c->directory);
        }
        c->files = files;
        c->capacity = capacity;
    }
    c->files[c->count++] = f;
    return 0;
}

static int add_file(void *arg, const struct storage_entry *entry)
{
    const struct listing *l = arg;
    struct ltx_chain *c = l->chain;
    struct ltx_file f = {.bytes = entry->bytes,
                         .time_ms = -1,
                         .level = (uint8_t)l->level,
                         .moved = l->moved};
    const char *rest = ltx_name_parse(entry->name, &f.first, &f.last);

    if (entry->is_directory || rest == NULL || *rest != '\0' ||
        (c->end.is_known && f.last > c->end.point)) {
        return 0;
    }
    return append_file(c, f);
}

static int list_level(struct ltx_chain *c, unsigned level, bool moved)
{
    struct listing l = {.chain = c, .level = level, .moved = moved};
    char key[STORAGE_KEY_BYTES];
    int rv;

    ltx_chain_level_key(c, level, moved, key);
    rv = storage_list(c->storage, key, add_file, &l);
    plan_sort(c->files, c->count);
    return rv;
}

int ltx_chain_load_level(struct ltx_chain *c, unsigned level)
{
    int rv = list_level(c, level, false);

    return rv == 0 ? list_level(c, level, true) : rv;
}

static int note_entry(void *arg, const struct storage_entry *entry)
{
    struct listing *l = arg;
    const char *name = entry->name;
    bool in_bucket = storage_is_bucket(l->chain->storage);

    if (!entry->is_directory) {
        l->chain->is_ours |= strcmp(name, "about.json") == 0;
    } else if (strcmp(name, "generations") == 0) {
        l->has_generations = true;
    } else if (strcmp(name, "ltx") == 0) {
        l->levels[in_bucket] = ALL_LEVELS;
    } else if (strlen(name) == 4 && strncmp(name, "000", 3) == 0 &&
               name[3] >= '0' && name[3] <= '9') {
        l->levels[!in_bucket] |= 1u << (name[3] - '0');
    }
    return 0;
}

/* Litestream leaves the node id zero, where Marmot stores a checksum. */
static int identify_writer(struct ltx_chain *c)
{
    for (size_t i = 0; i < c->count; i++) {
        struct ltx_header header = {0};
        int rv = ltx_chain_read_header(c, &c->files[i], &header);
        if (rv != 0 || !c->files[i].bad) {
            c->is_ours = header.node != 0;
            return rv;
        }
    }
    return 0;
}

/* Full files are listed first. Whatever follows one is then listed too, even
 * while new files arrive. */
int ltx_chain_load(struct ltx_chain *c)
{
    struct listing l = {.chain = c};
    int rv = storage_list(c->storage, c->directory, note_entry, &l);

    for (unsigned level = LEVEL_FULL + 1; rv == 0 && level-- > 0;) {
        for (unsigned moved = 0; rv == 0 && moved < 2; moved++) {
            rv =
                l.levels[moved] & 1u << level ? list_level(c, level, moved) : 0;
        }
    }
    if (rv == 0 && c->count == 0 && l.has_generations) {
        return storage_fail(c->storage, ERR_VERSION,
                            "%s was written by Litestream 0.3, whose format "
                            "Marmot does not read. Use `litestream restore`",
                            c->storage->url);
    }
    return rv == 0 && !c->is_ours ? identify_writer(c) : rv;
}

static int add_file_of_tree(void *arg, const struct storage_entry *entry)
{
    struct listing *l = arg;
    struct storage_entry file = *entry;
    const char *digit;

    l->moved = strncmp(file.name, "ltx/", 4) == 0;
    if (!l->moved && strncmp(file.name, "000", 3) != 0) {
        return 0;
    }
    digit = file.name + (l->moved ? 4 : 3);
    if (*digit < '0' || *digit > '9' || digit[1] != '/') {
        return 0;
    }
    l->level = (unsigned)(*digit - '0');
    file.name = digit + 2;
    return add_file(l, &file);
}

/* In a full archive, the recorded files can expire before the record of their
 * replacement fits (archive/retention.h). */
static int load_replacement(struct ltx_chain *c)
{
    struct ltx_header header = {0};
    int rv;

    c->end.is_known = false;
    rv = ltx_chain_load_level(c, LEVEL_FULL);
    c->end.is_known = true;
    if (rv == 0 && c->count > 0) {
        rv = ltx_chain_read_header(c, &c->files[c->count - 1], &header);
    }
    if (header.last > c->end.point) {
        c->end.point = header.last;
        c->end.checksum = header.node;
        c->end.missing_ms = header.time_ms;
    }
    return rv;
}

int ltx_chain_load_native(struct ltx_chain *c)
{
    struct listing l = {.chain = c};
    int rv =
        storage_is_bucket(c->storage)
            ? storage_list_tree(c->storage, c->directory, add_file_of_tree, &l)
            : ltx_chain_load(c);

    plan_sort(c->files, c->count);
    if (rv == 0 && c->count == 0 && c->end.is_known && c->end.is_open &&
        c->end.point != 0) {
        rv = load_replacement(c);
    }
    if (rv == 0 && c->end.is_known &&
        (c->count == 0 ? 0 : c->files[c->count - 1].last) < c->end.point) {
        rv = append_file(c, (struct ltx_file){.first = c->end.point,
                                              .last = c->end.point,
                                              .time_ms = -1,
                                              .bad = true});
    }
    return rv;
}

/* ---- times --------------------------------------------------------------- */

struct head {
    uint8_t bytes[LTX_HEADER_BYTES];
    size_t len;
};

static int collect(void *arg, const uint8_t *bytes, size_t len)
{
    struct head *h = arg;

    memcpy(h->bytes + h->len, bytes, len);
    h->len += len;
    return 0;
}

void ltx_file_take_header(struct ltx_file *f, const struct ltx_header *h)
{
    f->time_ms = h->time_ms;
    f->due_ms = h->due_ms;
    f->offset = h->offset;
    f->step = h->step;
    f->writer = h->writer;
}

int ltx_chain_read_header(struct ltx_chain *c, struct ltx_file *f,
                          struct ltx_header *out)
{
    char key[STORAGE_KEY_BYTES];
    struct head head = {.len = 0};
    struct ltx_header header;
    int rv;

    ltx_chain_key(c, f, key);
    rv = storage_get(c->storage, key, sizeof head.bytes, collect, &head);
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    if (head.len == sizeof head.bytes &&
        ltx_header_decode(head.bytes, &header) == 0 &&
        header.first == f->first && header.last == f->last) {
        ltx_file_take_header(f, &header);
        *out = header;
    } else {
        f->bad = true;
    }
    return 0;
}

int ltx_chain_read_time(struct ltx_chain *c, struct ltx_file *f)
{
    struct ltx_header header;

    return f->bad || f->time_ms >= 0 ? 0 : ltx_chain_read_header(c, f, &header);
}

int ltx_chain_find_file(struct ltx_chain *c, struct ltx_file f,
                        enum ltx_presence *out)
{
    struct ltx_header header;
    int rv = ltx_chain_read_header(c, &f, &header);

    if (rv == 0 && f.bad) {
        f.bad = false;
        f.moved = true;
        rv = ltx_chain_read_header(c, &f, &header);
    }
    *out = f.bad ? LTX_MISSING : f.moved ? LTX_MOVED : LTX_PRESENT;
    return rv;
}

void clock_steps_add(struct clock_steps *steps, uint64_t point)
{
    if (steps->count > 0 && point <= steps->points[steps->count - 1]) {
        return;
    }
    if (steps->count == CLOCK_STEPS_MAX) {
        steps->count--;
        memmove(steps->points, steps->points + 1, steps->count * sizeof point);
    }
    steps->points[steps->count++] = point;
}

/* Searches the files from `low` up to `high`, whose times ascend. */
static int search_run(struct ltx_chain *c, size_t low, size_t high,
                      int64_t time_ms, struct ltx_file **found)
{
    *found = NULL;
    while (low < high) {
        size_t middle = low + (high - low) / 2, i = middle;
        for (; i < high; i++) {
            int rv = ltx_chain_read_time(c, &c->files[i]);
            if (rv != 0) {
                return rv;
            }
            if (c->files[i].time_ms >= 0) {
                break;
            }
        }
        if (i < high && c->files[i].time_ms <= time_ms) {
            *found = &c->files[i];
            low = i + 1;
        } else {
            high = middle;
        }
    }
    return 0;
}

/* Each run between two clock steps has a candidate. A later candidate wins if
 * it is closer to the time, or if the earlier run was over by then. */
int ltx_chain_find_time(struct ltx_chain *c, int64_t time_ms,
                        struct ltx_file **found, struct ltx_file **other)
{
    bool run_was_over = false;
    size_t high = 0;
    int rv = 0;

    *found = *other = NULL;
    for (size_t run = 0; rv == 0 && run <= c->steps.count; run++) {
        size_t low = high;
        struct ltx_file *f;
        bool closer;
        while (high < c->count &&
               (run == c->steps.count ||
                c->files[high].last < c->steps.points[run])) {
            high++;
        }
        rv = search_run(c, low, high, time_ms, &f);
        if (f == NULL) {
            continue;
        }
        if (*found == NULL && low > 0) {
            *other = c->files; /* The time may be before all the files. */
            *found = f;
            run_was_over = f == &c->files[high - 1];
            continue;
        }
        closer = *found == NULL || f->time_ms >= (*found)->time_ms;
        if (closer || run_was_over) {
            *other = closer && run_was_over ? *other : *found;
            *found = f;
            run_was_over = f == &c->files[high - 1];
        } else {
            *other = f;
        }
    }
    return rv;
}
