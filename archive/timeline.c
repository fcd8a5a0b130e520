/* archive/index.h defines "record", "row" and "timeline". A base is a record
 * that has all rows. Other records have only the rows that changed since their
 * base, so a read needs at most two objects, and the last base is cached.
 *
 * An append creates the record with the next number by a conditional write, so
 * only one of two competing writers succeeds. If the storage does not enforce
 * the condition, the writer checks for the record before and after a plain
 * write, and every record is a base. After every 20th record, all but about the
 * last 100 are deleted.
 *
 * A poll asks for the records after a known one, by number. It lists the
 * timeline instead if it is several records behind, or if the known record has
 * been deleted or replaced.
 *
 * A head is a timeline that no timeline's newest record rejects. A recovery
 * uses the only head, or the one head that the operator names. */
#include "archive/timeline.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "archive/record.h"
#include "archive/timestamp.h"
#include "base/err.h"
#include "base/invariant.h"
#include "base/out_of_memory.h"

/* Each multiple of this number is a complete record. */
#define RECORDS_PER_BASE 20u
/* Older records let a slow reader or writer still find its place. */
#define RECORDS_KEPT (UINT64_C(5) * RECORDS_PER_BASE)
/* Further behind than this, a listing finds the newest record sooner. */
#define POLL_STEPS_MAX 4u
#define NUMBERS_BYTES_MAX (256u << 20)
#define CANDIDATES_LISTED_MAX 8u

static const char *key_of(uint64_t timeline, uint64_t number,
                          char key[STORAGE_KEY_BYTES])
{
    snprintf(key, STORAGE_KEY_BYTES,
             INDEX_DIRECTORY "/%016" PRIx64 "/%016" PRIx64 ".json", timeline,
             number);
    return key;
}

void timeline_io_close(struct timeline_io *io)
{
    buf_close(&io->base);
}

/* ---- listing ------------------------------------------------------------- */

/* The ids of the timelines, or the numbers of a timeline's records. */
struct numbers {
    const char *suffix;
    struct buf items;
    const uint64_t *list;
    size_t count;
};

static int add_number(void *arg, const struct storage_entry *entry)
{
    struct numbers *n = arg;
    uint64_t number = strtoull(entry->name, NULL, 16);

    if (strspn(entry->name, "0123456789abcdef") == 16 &&
        strcmp(entry->name + 16, n->suffix) == 0) {
        (void)buf_append(&n->items, &number, sizeof number);
    }
    return 0;
}

static int ascending(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;

    return (a > b) - (a < b);
}

/* Lists the timelines if `timeline` is 0. Close out->items afterwards. */
static int list_numbers(struct storage *s, uint64_t timeline,
                        struct numbers *out)
{
    char directory[STORAGE_KEY_BYTES] = INDEX_DIRECTORY "/";
    int rv;

    *out = (struct numbers){.suffix = timeline != 0 ? ".json" : ""};
    if (timeline != 0) {
        snprintf(directory, sizeof directory,
                 INDEX_DIRECTORY "/%016" PRIx64 "/", timeline);
    }
    buf_init(&out->items, NUMBERS_BYTES_MAX);
    rv = storage_list(s, directory, add_number, out);
    if (rv == 0 && out->items.err != 0) {
        rv = storage_fail(s, out->items.err, "cannot list %s/%s: %s", s->url,
                          directory, err_str(out->items.err));
    }
    if (rv == 0 && out->items.len > 0) {
        out->count = out->items.len / sizeof *out->list;
        qsort(out->items.data, out->count, sizeof *out->list, ascending);
        out->list = (const void *)out->items.data;
    }
    return rv;
}

/* ---- reading ------------------------------------------------------------- */

static int append(void *arg, const uint8_t *bytes, size_t len)
{
    (void)buf_append(arg, bytes, len);
    return 0;
}

/* Replaces `out`. */
static int get(struct storage *s, const char *key, uint64_t limit,
               struct buf *out)
{
    int rv;

    buf_close(out);
    buf_init(out, RECORD_BYTES_MAX);
    rv = storage_get(s, key, limit, append, out);
    return rv == 0 && out->err != 0
               ? storage_fail(s, out->err, "cannot read %s/%s: %s", s->url, key,
                              err_str(out->err))
               : rv;
}

static int explain(struct storage *s, const char *key, int rv)
{
    if (rv == ERR_VERSION) {
        return storage_fail(
            s, rv, "a newer version wrote %s/%s. Upgrade marmot", s->url, key);
    }
    return rv == 0
               ? 0
               : storage_fail(
                     s, ERR_CORRUPT,
                     "%s/%s is corrupt or missing. Put it back, or delete it "
                     "and the records after it to use an earlier state",
                     s->url, key);
}

int timeline_read_checksum(struct storage *s, uint64_t timeline,
                           uint64_t number, uint64_t *checksum)
{
    char key[STORAGE_KEY_BYTES];
    struct buf text = {0};
    int rv = get(s, key_of(timeline, number, key), RECORD_LABEL_BYTES, &text);

    rv = rv == 0 ? explain(s, key, index_decode_label(&text, checksum)) : rv;
    buf_close(&text);
    return rv;
}

static int read_base(struct timeline_io *io, const struct index_header *h,
                     struct index *out)
{
    char key[STORAGE_KEY_BYTES];
    uint64_t cached = 0;
    int rv = 0;

    key_of(h->timeline, h->base, key);
    if (index_decode_label(&io->base, &cached) != 0 ||
        cached != h->base_checksum) {
        rv = get(io->storage, key, 0, &io->base);
    }
    if (rv == ERR_NOT_FOUND ||
        (rv == 0 && (index_decode(&io->base, out) != 0 ||
                     out->header.checksum != h->base_checksum))) {
        rv = explain(io->storage, key, ERR_CORRUPT);
    }
    if (rv != 0) {
        buf_close(&io->base);
    }
    return rv;
}

/* Takes `text`. */
static void cache_if_base(struct timeline_io *io, const struct index_header *h,
                          struct buf *text)
{
    if (h->number != 0 && h->base == h->number) {
        buf_close(&io->base);
        io->base = *text;
    } else {
        buf_close(text);
    }
}

int timeline_read(struct timeline_io *io, uint64_t timeline, uint64_t number,
                  struct index *out)
{
    struct storage *s = io->storage;
    char key[STORAGE_KEY_BYTES];
    struct index_header h = {0};
    struct buf text = {0};
    int rv = get(s, key_of(timeline, number, key), 0, &text);

    index_close(out);
    rv = rv == 0 ? explain(s, key, index_decode_header(&text, &h)) : rv;
    if (rv == 0 && (h.timeline != timeline || h.number != number)) {
        rv = explain(s, key, ERR_CORRUPT);
    }
    rv = rv == 0 && h.base != number ? read_base(io, &h, out) : rv;
    rv = rv == 0 ? explain(s, key, index_decode(&text, out)) : rv;
    if (rv != 0) {
        index_close(out);
    }
    cache_if_base(io, &out->header, &text);
    return rv;
}

int timeline_read_newest(struct timeline_io *io, uint64_t timeline,
                         struct index *out)
{
    struct storage *s = io->storage;
    struct numbers records;
    int rv = list_numbers(s, timeline, &records);

    if (rv == 0 && records.count == 0) {
        rv = storage_fail(s, ERR_NOT_FOUND, "%s has no timeline %016" PRIx64,
                          s->url, timeline);
    } else if (rv == 0) {
        rv = timeline_read(io, timeline, records.list[records.count - 1], out);
        rv = rv == ERR_NOT_FOUND ? ERR_IO : rv; /* It was listed. */
    }
    buf_close(&records.items);
    return rv;
}

/* A missing record may be one that was trimmed. Trimming goes in ascending
 * order, so if the previous record still exists afterwards, it is the newest.
 */
int timeline_poll(struct timeline_io *io, const struct index_header *known,
                  struct index *out)
{
    uint64_t number = known->number, checksum = 0;
    int rv;

    index_close(out);
    while ((rv = timeline_read_checksum(io->storage, known->timeline,
                                        number + 1, &checksum)) == 0) {
        if (++number == known->number + POLL_STEPS_MAX) {
            return timeline_read_newest(io, known->timeline, out);
        }
    }
    if (rv == ERR_NOT_FOUND && number > known->number) {
        rv = timeline_read(io, known->timeline, number, out);
    } else if (rv == ERR_NOT_FOUND) {
        rv = timeline_read_checksum(io->storage, known->timeline, number,
                                    &checksum);
        rv = rv == 0 && checksum != known->checksum ? ERR_NOT_FOUND : rv;
    }
    return rv == ERR_NOT_FOUND ? timeline_read_newest(io, known->timeline, out)
                               : rv;
}

/* ---- writing ------------------------------------------------------------- */

/* A record has all rows, or only those that differ from a complete record, its
 * base. A new base follows when the partial records have cost as much as one.
 * Without conditional writes a base could be overwritten, so all are complete.
 */
static void choose_base(const struct timeline_io *io, struct index *x)
{
    struct index_header *h = &x->header;

    for_each_row (row, x) {
        row->record = MIN(row->record, h->number);
        h->spent += row->record > h->base;
    }
    if (h->base == 0 || h->spent >= x->count ||
        h->number % RECORDS_PER_BASE == 0 ||
        io->condition != STORAGE_CONDITION_ENFORCED) {
        h->base = h->number;
        h->spent = 0;
    }
}

/* Two writers can both pass these checks. The one whose record is overwritten
 * notices that in its next timeline_poll(). */
static int put_unless_present(struct storage *s, const struct index_header *h,
                              const char *text)
{
    char key[STORAGE_KEY_BYTES];
    uint64_t checksum = 0;
    int rv = timeline_read_checksum(s, h->timeline, h->number, &checksum);

    if (rv == ERR_NOT_FOUND) {
        rv = storage_put_text(s, key_of(h->timeline, h->number, key), text);
        rv = rv == 0
                 ? timeline_read_checksum(s, h->timeline, h->number, &checksum)
                 : rv;
    }
    return rv == 0 && checksum != h->checksum
               ? storage_fail(s, ERR_CONFLICT, "another writer was first")
               : rv;
}

int timeline_append(struct timeline_io *io, struct index *x)
{
    struct index_header *h = &x->header;
    struct storage *s = io->storage;
    char key[STORAGE_KEY_BYTES];
    struct buf text;
    int rv;

    ASSERT(h->timeline != 0);
    if (io->condition == STORAGE_CONDITION_UNKNOWN) {
        io->condition = storage_probe_condition(s, "@probe");
    }
    if (io->condition == STORAGE_CONDITION_UNKNOWN) {
        return ERR_IO;
    }
    key_of(h->timeline, ++h->number, key);
    choose_base(io, x);
    buf_init(&text, RECORD_BYTES_MAX);
    rv = index_encode(x, &text);
    if (rv != 0) {
        buf_close(&text);
        return storage_fail(s, rv, "cannot prepare %s: %s", key, err_str(rv));
    }
    rv = io->condition == STORAGE_CONDITION_ENFORCED
             ? storage_create_text(s, key, (const char *)text.data)
             : put_unless_present(s, h, (const char *)text.data);
    cache_if_base(io, h, &text);
    /* Retention reports a storage that refuses deletions. */
    if (rv == 0 && h->number % RECORDS_PER_BASE == 0 &&
        h->number > RECORDS_KEPT) {
        (void)timeline_trim(s, h->timeline, h->number - RECORDS_KEPT);
    }
    return rv;
}

int timeline_trim(struct storage *s, uint64_t timeline, uint64_t number)
{
    char key[STORAGE_KEY_BYTES];
    struct numbers records;
    int rv = list_numbers(s, timeline, &records);

    for (size_t i = 0; rv == 0 && i < records.count && records.list[i] < number;
         i++) {
        rv = storage_delete(s, key_of(timeline, records.list[i], key));
    }
    buf_close(&records.items);
    return rv;
}

/* In descending order, an interrupted deletion leaves readable records. */
int timeline_delete(struct storage *s, uint64_t timeline)
{
    char key[STORAGE_KEY_BYTES];
    struct numbers records;
    int rv = list_numbers(s, timeline, &records);

    for (size_t i = records.count; rv == 0 && i-- > 0;) {
        rv = storage_delete(s, key_of(timeline, records.list[i], key));
    }
    buf_close(&records.items);
    return rv;
}

/* ---- all timelines ------------------------------------------------------- */

int timelines_load(struct timeline_io *io, struct timelines *out)
{
    struct numbers ids;
    int rv = list_numbers(io->storage, 0, &ids);

    *out = (struct timelines){0};
    if (ids.count > TIMELINES_MAX) {
        rv = storage_fail(io->storage, ERR_TOO_BIG,
                          "%s/" INDEX_DIRECTORY
                          " has more than %u timelines. Move the unwanted ones "
                          "out of it",
                          io->storage->url, TIMELINES_MAX);
    } else {
        out->list = must_alloc((ids.count + 1) * sizeof *out->list);
    }
    for (size_t i = 0; rv == 0 && i < ids.count; i++) {
        rv = timeline_read_newest(io, ids.list[i], &out->list[out->count]);
        out->count += rv == 0;
        rv = rv == ERR_NOT_FOUND ? 0 : rv;
    }
    buf_close(&ids.items);
    return rv;
}

void timelines_close(struct timelines *all)
{
    for (size_t i = 0; i < all->count; i++) {
        index_close(&all->list[i]);
    }
    free(all->list);
    *all = (struct timelines){0};
}

bool timeline_rejects(const struct index_header *chosen,
                      const struct index_header *other)
{
    for (size_t i = 0; i < chosen->n_rejected; i++) {
        if (chosen->rejected[i] == other->timeline &&
            chosen->rejected_upto[i] >= other->number) {
            return true;
        }
    }
    return false;
}

bool timelines_is_rejected(const struct timelines *all, const struct index *x)
{
    for (size_t i = 0; i < all->count; i++) {
        if (timeline_rejects(&all->list[i].header, &x->header)) {
            return true;
        }
    }
    return false;
}

size_t timelines_count_heads(const struct timelines *all)
{
    size_t count = 0;

    for (size_t i = 0; i < all->count; i++) {
        count += !timelines_is_rejected(all, &all->list[i]);
    }
    return count;
}

bool timeline_is_named(const struct index *x, const char *choice)
{
    char id[INDEX_ID_BYTES], cluster[UUID_TEXT_BYTES];

    for_each_row (row, x) {
        if (row->timeline == x->header.timeline &&
            strstr(choice, index_id_text(row->history, id)) != NULL) {
            return true;
        }
    }
    uuid_text(&x->header.cluster, cluster);
    return strstr(choice, cluster) != NULL ||
           strstr(choice, index_id_text(x->header.timeline, id)) != NULL;
}

static void describe(const struct index *x, char *out, size_t size)
{
    char cluster[UUID_TEXT_BYTES], when[TIMESTAMP_BYTES];
    int64_t newest_ms = 0;
    unsigned count = 0;

    for_each_row (row, x) {
        count += row_is_recoverable(row);
        newest_ms = MAX(newest_ms, row->progress.time_ms);
    }
    uuid_text(&x->header.cluster, cluster);
    snprintf(out, size,
             " %016" PRIx64 " (cluster %s, %u database%s, last commit %s);",
             x->header.timeline, cluster, count, count == 1 ? "" : "s",
             newest_ms != 0 ? timestamp_utc(newest_ms, when) : "none");
}

int timelines_choose(struct storage *s, const struct timelines *all,
                     const char *choice, const char *remedy, struct index **out)
{
    size_t heads = timelines_count_heads(all), named = 0, listed = 0;
    char candidates[STORAGE_WHY_BYTES] = "";

    *out = NULL;
    for (size_t i = 0; i < all->count; i++) {
        struct index *x = &all->list[i];
        size_t len = strlen(candidates);

        if (timelines_is_rejected(all, x)) {
            continue;
        }
        if (heads == 1 || timeline_is_named(x, choice)) {
            *out = x;
            named++;
        }
        if (listed++ < CANDIDATES_LISTED_MAX) {
            describe(x, candidates + len, sizeof candidates - len);
        }
    }
    if (named == 1 || all->count == 0) {
        return 0;
    }
    *out = NULL;
    return storage_fail(
        s, ERR_MISMATCH,
        "more than one cluster wrote to the archive, so it is ambiguous. %s. "
        "The timelines are:%s `marmot history` lists their databases",
        remedy, candidates);
}
