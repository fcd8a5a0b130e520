#include "archive/index.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/invariant.h"
#include "base/out_of_memory.h"

void index_close(struct index *x)
{
    free(x->rows);
    *x = (struct index){0};
}

void index_copy(struct index *to, const struct index *from)
{
    ASSERT(to != from);
    index_close(to);
    to->header = from->header;
    if (from->count > 0) {
        to->count = to->capacity = from->count;
        to->rows = must_grow(NULL, from->count * sizeof *to->rows);
        memcpy(to->rows, from->rows, from->count * sizeof *to->rows);
    }
}

void index_move(struct index *to, struct index *from)
{
    ASSERT(to != from);
    index_close(to);
    *to = *from;
    *from = (struct index){0};
}

struct index_row *index_add(struct index *x, const struct index_row *row)
{
    struct index_row added = *row;

    if (x->count == x->capacity) {
        x->capacity += x->capacity / 4 + 8;
        x->rows = must_grow(x->rows, x->capacity * sizeof added);
    }
    added.serial = ++x->header.serials;
    index_touch(x, &added);
    x->rows[x->count] = added;
    return &x->rows[x->count++];
}

void index_touch(const struct index *x, struct index_row *row)
{
    row->record = x->header.number + 1;
}

void index_end_row(const struct index *x, struct index_row *row,
                   enum row_state state, struct index_time when)
{
    ASSERT(state > ROW_UNRESTORED);
    row->state = state;
    row->ended.ms = MAX(when.ms, row->began.ms);
    row->ended.earliest_ms = MAX(when.earliest_ms, row->began.ms);
    index_touch(x, row);
}

static int compare_serial(const void *key, const void *row)
{
    uint64_t a = *(const uint64_t *)key;
    uint64_t b = ((const struct index_row *)row)->serial;

    return (a > b) - (a < b);
}

struct index_row *index_find_serial(const struct index *x, uint64_t serial)
{
    return x->count == 0 ? NULL
                         : bsearch(&serial, x->rows, x->count, sizeof *x->rows,
                                   compare_serial);
}

struct index_row *index_find_history(const struct index *x, uint64_t history)
{
    for (size_t i = x->count; i-- > 0;) {
        if (x->rows[i].history == history && x->rows[i].state != ROW_RENAMED) {
            return &x->rows[i];
        }
    }
    return NULL;
}

struct index_row *index_find_name(const struct index *x, const char *name)
{
    struct index_row *found = NULL;

    for_each_row (row, x) {
        if (strcmp(row->name, name) == 0 &&
            (found == NULL || row_is_recoverable(row) ||
             !row_is_recoverable(found))) {
            found = row;
        }
    }
    return found;
}

uint32_t index_writer_of(const struct uuid *cluster)
{
    return MAX(get_le32(cluster->b), 1);
}

const char *index_id_text(uint64_t id, char out[INDEX_ID_BYTES])
{
    snprintf(out, INDEX_ID_BYTES, "%016" PRIx64, id);
    return out;
}

void index_chain_init(struct storage *s, const struct index_row *row,
                      struct ltx_chain *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];

    snprintf(directory, sizeof directory, "%s/%016" PRIx64 "/", row->directory,
             row->history);
    ltx_chain_init(out, s, directory);
    out->is_ours = true;
    out->steps = row->progress.steps;
    out->offset = row->progress.offset;
    out->end =
        (struct ltx_end){.is_known = true,
                         .is_open = row->timeline != 0 && !row_has_ended(row),
                         .point = row->progress.point,
                         .checksum = row->progress.checksum};
}

struct ltx_file index_newest_file(const struct index_row *row)
{
    return (struct ltx_file){.first = row->progress.first,
                             .last = row->progress.point,
                             .level = (uint8_t)row->progress.level};
}
