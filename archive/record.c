/* A record is one stored version of the index (archive/index.h). Each of its
 * lines is a JSON object: first the label, with the format number and the
 * checksum of the other lines, then the header, and then one line per row.
 *
 * A base is a record that has all rows. Any other record has only the rows that
 * changed since its base, and is decoded on top of that base: a row replaces
 * the one with the same serial, or is appended. The result must have the number
 * of rows that the header states.
 *
 * The same tables of fields drive the encoder and the decoder. The encoder
 * omits fields that are zero or empty, and the decoder ignores unknown keys. */
#include "archive/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "archive/document.h"
#include "base/err.h"
#include "base/json_fields.h"

#define LABEL_FORMAT "{\"format\":1,\"checksum\":\"%016" PRIx64 "\"}\n"
#define LABEL_START "{\"format\":"
#define LABEL_CHECKSUM_AT 24
/* Sums of a few numbers cannot overflow. */
#define NUMBER_MAX (INT64_MAX / 8)

enum kind { NUMBER, ID, UUID, TEXT, NUMBERS, IDS };

struct field {
    const char *key;
    enum kind kind;
    size_t at, size;
    size_t count_at; /* An array has its length here. */
};

#define AT(type, member) offsetof(type, member), sizeof((type *)0)->member
#define HEADER(member) AT(struct index_header, member)
#define ROW(member) AT(struct index_row, member)

static const struct field header_fields[] = {
    {"timeline", ID, HEADER(timeline), 0},
    {"number", NUMBER, HEADER(number), 0},
    {"depth", NUMBER, HEADER(depth), 0},
    {"began", NUMBER, HEADER(began_ms), 0},
    {"base", NUMBER, HEADER(base), 0},
    {"base_checksum", ID, HEADER(base_checksum), 0},
    {"spent", NUMBER, HEADER(spent), 0},
    {"serials", NUMBER, HEADER(serials), 0},
    {"cluster", UUID, HEADER(cluster), 0},
    {"node", ID, HEADER(node), 0},
    {"process", ID, HEADER(process), 0},
    {"time", NUMBER, HEADER(time_ms), 0},
    {"every", NUMBER, HEADER(every_ms), 0},
    {"applied", NUMBERS, HEADER(applied),
     offsetof(struct index_header, shards)},
    {"complete", NUMBER, HEADER(complete_ms), 0},
    {"expired", NUMBER, HEADER(expired_ms), 0},
    {"forgotten", NUMBER, HEADER(forgotten_ms), 0},
    {"released_cluster", UUID, HEADER(released_cluster), 0},
    {"rejected", IDS, HEADER(rejected),
     offsetof(struct index_header, n_rejected)},
    {"rejected_upto", IDS, HEADER(rejected_upto),
     offsetof(struct index_header, n_rejected)},
    {"chosen", NUMBER, HEADER(chosen_ms), 0},
    {"connected", TEXT, HEADER(connected), 0},
    {0}};

static const struct field row_fields[] = {
    {"serial", NUMBER, ROW(serial), 0},
    {"record", NUMBER, ROW(record), 0},
    {"name", TEXT, ROW(name), 0},
    {"file", TEXT, ROW(file), 0},
    {"connected", TEXT, ROW(connected), 0},
    {"owner", TEXT, ROW(access.owner), 0},
    {"began", NUMBER, ROW(began.ms), 0},
    {"began_earliest", NUMBER, ROW(began.earliest_ms), 0},
    {"ended", NUMBER, ROW(ended.ms), 0},
    {"ended_earliest", NUMBER, ROW(ended.earliest_ms), 0},
    {"database", ID, ROW(database), 0},
    {"directory", TEXT, ROW(directory), 0},
    {"history", ID, ROW(history), 0},
    {"timeline", ID, ROW(timeline), 0},
    {"uuid", UUID, ROW(uuid), 0},
    {"offset", NUMBER, ROW(progress.offset), 0},
    {"missing", NUMBER, ROW(missing_ms), 0},
    {"first", NUMBER, ROW(progress.first), 0},
    {"last", NUMBER, ROW(progress.point), 0},
    {"level", NUMBER, ROW(progress.level), 0},
    {"checksum", ID, ROW(progress.checksum), 0},
    {"writer", NUMBER, ROW(progress.writer), 0},
    {"time", NUMBER, ROW(progress.time_ms), 0},
    {"after0", NUMBER, ROW(progress.after[0]), 0},
    {"after1", NUMBER, ROW(progress.after[1]), 0},
    {"files0", NUMBER, ROW(progress.files[0]), 0},
    {"files1", NUMBER, ROW(progress.files[1]), 0},
    {"major", NUMBER, ROW(progress.major), 0},
    {"written", NUMBER, ROW(progress.written), 0},
    {"full", NUMBER, ROW(progress.full_ms), 0},
    {"refreshed", NUMBER, ROW(progress.refreshed_ms), 0},
    {"clock_steps", NUMBERS, ROW(progress.steps.points),
     offsetof(struct index_row, progress.steps.count)},
    {0}};

static const char *const states[] = {"current", "unrestored", "renamed",
                                     "dropped", "superseded"};

/* ---- encoding ------------------------------------------------------------ */

static void put(struct buf *out, const char *text)
{
    (void)buf_append(out, text, strlen(text));
}

static void put_number(struct buf *out, bool is_id, uint64_t number)
{
    char text[32];

    if (is_id) {
        snprintf(text, sizeof text, "\"%016" PRIx64 "\"", number);
    } else {
        /* A time before 1970 must not make the record unreadable. */
        snprintf(text, sizeof text, "%" PRIu64,
                 number > NUMBER_MAX ? 0 : number);
    }
    put(out, text);
}

/* A file name need not be UTF-8, so texts are percent-encoded. */
static void put_text(struct buf *out, const char *text)
{
    put(out, "\"");
    for (const unsigned char *p = (const void *)text; *p != '\0'; p++) {
        char piece[4] = {(char)*p};

        if (*p < ' ' || *p > '~' || strchr("%\"\\", *p) != NULL) {
            snprintf(piece, sizeof piece, "%%%02X", *p);
        }
        put(out, piece);
    }
    put(out, "\"");
}

static void put_field(struct buf *out, const struct field *f, const char *from)
{
    const void *value = from + f->at;
    char text[UUID_TEXT_BYTES];
    size_t count = 0;

    if (f->kind >= NUMBERS) {
        memcpy(&count, from + f->count_at, sizeof count);
    }
    if ((f->kind <= ID && *(const uint64_t *)value == 0) ||
        (f->kind == UUID && uuid_is_none(value)) ||
        (f->kind == TEXT && from[f->at] == '\0') ||
        (f->kind >= NUMBERS && count == 0)) {
        return;
    }
    put(out, ",");
    put_text(out, f->key);
    put(out, ":");
    if (f->kind <= ID) {
        put_number(out, f->kind == ID, *(const uint64_t *)value);
    } else if (f->kind == UUID) {
        uuid_text(value, text);
        put_text(out, text);
    } else if (f->kind == TEXT) {
        put_text(out, value);
    } else {
        for (size_t i = 0; i < count; i++) {
            put(out, i == 0 ? "[" : ",");
            put_number(out, f->kind == IDS, ((const uint64_t *)value)[i]);
        }
        put(out, "]");
    }
}

static void end_line(struct buf *out, const struct field *f, const void *from)
{
    for (; f->key != NULL; f++) {
        put_field(out, f, from);
    }
    put(out, "}\n");
}

static void put_row(struct buf *out, const struct index_row *row)
{
    put(out, "{\"state\":");
    put_text(out, states[row->state]);
    if (row->stands_in) {
        put(out, ",\"stands_in\":true");
    }
    if (row->access.mode != 0) {
        put(out, ",\"mode\":");
        put_number(out, false, row->access.mode);
    }
    end_line(out, row_fields, row);
}

static uint64_t checksum_of(const struct buf *text)
{
    return XXH3_64bits(text->data + RECORD_LABEL_BYTES,
                       text->len - RECORD_LABEL_BYTES);
}

int index_encode(struct index *x, struct buf *out)
{
    struct index_header *h = &x->header;
    char label[RECORD_LABEL_BYTES + 1] = "";
    bool is_base = h->base == h->number;

    h->base_checksum = is_base ? 0 : h->base_checksum;
    (void)buf_append(out, label, RECORD_LABEL_BYTES);
    put(out, "{\"rows\":");
    put_number(out, false, x->count);
    end_line(out, header_fields, h);
    for_each_row (row, x) {
        if (is_base || row->record > h->base) {
            put_row(out, row);
        }
    }
    if (buf_append(out, "", 1) != 0) {
        return out->err;
    }
    out->len--;
    h->checksum = checksum_of(out);
    h->base_checksum = is_base ? h->checksum : h->base_checksum;
    snprintf(label, sizeof label, LABEL_FORMAT, h->checksum);
    memcpy(out->data, label, RECORD_LABEL_BYTES);
    return 0;
}

/* ---- decoding ------------------------------------------------------------ */

static bool get_number(const json_t *value, bool is_id, uint64_t *out)
{
    if (is_id && json_is_string(value)) {
        *out = strtoull(json_string_value(value), NULL, 16);
        return true;
    }
    *out = (uint64_t)json_integer_value(value);
    return json_is_integer(value) && *out <= NUMBER_MAX;
}

static bool get_field(const json_t *value, const struct field *f, char *to)
{
    const char *text = json_string_value(value);
    size_t count = json_array_size(value);
    void *member = to + f->at;
    bool valid = count <= f->size / sizeof(uint64_t);

    if (f->kind <= ID) {
        return get_number(value, f->kind == ID, member);
    }
    if (f->kind < NUMBERS) {
        return text != NULL &&
               (f->kind == UUID ? uuid_parse(text, member)
                                : document_unescape(text, member, f->size));
    }
    for (size_t i = 0; valid && i < count; i++) {
        valid = get_number(json_array_get(value, i), f->kind == IDS,
                           (uint64_t *)member + i);
    }
    memcpy(to + f->count_at, &count, sizeof count);
    return valid;
}

/* Reads the line at *at, and advances *at. Returns NULL if it is invalid. */
static json_t *get_line(const struct buf *text, size_t *at,
                        const struct field *f, void *to)
{
    const char *line = (const char *)text->data + *at;
    const char *end = memchr(line, '\n', text->len - *at);
    size_t len = end != NULL ? (size_t)(end - line) : 0;
    json_t *object = json_loadb(line, len, 0, NULL);

    *at += len + 1;
    for (; f->key != NULL; f++) {
        const json_t *value = json_object_get(object, f->key);

        if (value != NULL && !get_field(value, f, to)) {
            json_decref(object);
            return NULL;
        }
    }
    return object;
}

static bool get_row(const struct buf *text, size_t *at, struct index_row *row)
{
    json_t *object = get_line(text, at, row_fields, row);
    json_int_t mode = field_integer(object, "mode");
    const struct archive_progress *p = &row->progress;
    bool has_state = false;

    for (unsigned i = 0; i <= ROW_SUPERSEDED; i++) {
        if (strcmp(field_text(object, "state"), states[i]) == 0) {
            row->state = (enum row_state)i;
            has_state = true;
        }
    }
    row->stands_in = field_is_true(object, "stands_in");
    row->access.mode = (uint32_t)(mode & 0777);
    json_decref(object);
    return has_state && db_name_valid(row->name) &&
           db_name_valid(row->directory) && p->level <= LEVEL_FULL &&
           p->first <= p->point && p->after[0] <= p->point &&
           p->after[1] <= p->point && p->major <= p->point;
}

int index_decode_label(const struct buf *text, uint64_t *checksum)
{
    char label[RECORD_LABEL_BYTES + 1] = "", expected[sizeof label];

    if (text->len < RECORD_LABEL_BYTES) {
        return ERR_CORRUPT;
    }
    memcpy(label, text->data, RECORD_LABEL_BYTES);
    if (strncmp(label, LABEL_START, strlen(LABEL_START)) == 0 &&
        strtoul(label + strlen(LABEL_START), NULL, 10) > 1) {
        return ERR_VERSION;
    }
    *checksum = strtoull(label + LABEL_CHECKSUM_AT, NULL, 16);
    snprintf(expected, sizeof expected, LABEL_FORMAT, *checksum);
    return strcmp(label, expected) == 0 ? 0 : ERR_CORRUPT;
}

static int get_header(const struct buf *text, size_t *at,
                      struct index_header *out, uint64_t *rows)
{
    struct index_header h = {0};
    json_t *object;
    bool valid;
    int rv = index_decode_label(text, &h.checksum);

    if (rv != 0 || h.checksum != checksum_of(text)) {
        return rv != 0 ? rv : ERR_CORRUPT;
    }
    *at = RECORD_LABEL_BYTES;
    object = get_line(text, at, header_fields, &h);
    valid = get_number(json_object_get(object, "rows"), false, rows);
    json_decref(object);
    if (!valid || h.base == 0 || h.base > h.number) {
        return ERR_CORRUPT;
    }
    h.base_checksum = h.base == h.number ? h.checksum : h.base_checksum;
    *out = h;
    return 0;
}

int index_decode_header(const struct buf *text, struct index_header *out)
{
    uint64_t rows;
    size_t at;

    return get_header(text, &at, out, &rows);
}

int index_decode(const struct buf *text, struct index *x)
{
    struct index_header h;
    uint64_t rows;
    size_t at;
    int rv = get_header(text, &at, &h, &rows);

    if (rv != 0) {
        return rv;
    }
    if (x->count > 0 && x->rows[x->count - 1].serial > h.serials) {
        return ERR_CORRUPT;
    }
    while (at < text->len) {
        struct index_row row = {0}, *place;

        if (!get_row(text, &at, &row) || row.serial > h.serials) {
            return ERR_CORRUPT;
        }
        place = x->count == 0 || row.serial > x->rows[x->count - 1].serial
                    ? index_add(x, &row)
                    : index_find_serial(x, row.serial);
        if (place == NULL) {
            return ERR_CORRUPT;
        }
        *place = row;
    }
    x->header = h;
    return x->count == rows ? 0 : ERR_CORRUPT;
}
