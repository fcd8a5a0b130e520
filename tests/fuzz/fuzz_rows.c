/* Any bytes as the pages of a database before and after a transaction. */
#include "changes/rows/json.h"
#include "tests/fuzz/fuzz.h"

#define PAGE 512u

struct input {
    const uint8_t *data[2];
    size_t size[2];
};

static int get_page(void *data, enum rows_side side, uint32_t number,
                    uint8_t *image)
{
    struct input *in = data;
    size_t at = (size_t)(number - 1) * PAGE;

    CHECK(at < in->size[side]);
    memset(image, 0, PAGE);
    memcpy(image, in->data[side] + at,
           in->size[side] - at < PAGE ? in->size[side] - at : PAGE);
    return 0;
}

/* Columns by the statement's length, no worse than any that SQLite may read. */
static int columns(void *data, enum text_encoding encoding,
                   struct rows_table *t)
{
    size_t len = strlen(t->sql);

    (void)data;
    (void)encoding;
    t->identity = (enum rows_identity)(len % 3);
    t->n_columns = 1 + (unsigned)(len / 3 % 4);
    t->columns = calloc(t->n_columns, sizeof *t->columns);
    CHECK(t->columns != NULL);
    for (unsigned i = 0; i < t->n_columns; i++) {
        t->columns[i].name = strdup(i == 0 ? "a" : "b");
        t->columns[i].field =
            i == 0 && t->identity == BY_ROWID ? FIELD_ROWID : (int)i;
        t->columns[i].key = i == 0 && t->identity != BY_CONTENT;
        t->columns[i].real = len % 2;
    }
    return 0;
}

static int on_change(void *arg, const struct rows_change *change)
{
    const struct rows_source source = {"d", "h", 1, 0, 0, 0, false, 0};
    int rv;

    buf_reset(arg);
    rv = rows_json(change, &source, arg);
    CHECK(rv != 0 || ((struct buf *)arg)->len > 0);
    return rv;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct rows_reader reader = {.columns = columns, .matched_max = 16};
    struct rows_diff *rows = rows_diff_new(&reader);
    struct input in;
    struct rows_pages pages = {
        .data = &in, .get = get_page, .page_size = PAGE, .usable = PAGE};
    uint32_t numbers[64], n = 0;
    struct buf out;

    if (size < 2) {
        rows_diff_free(rows);
        return 0;
    }
    in.size[0] = (size_t)data[0] * PAGE < size - 2 ? data[0] * PAGE : size - 2;
    in.size[1] = size - 2 - in.size[0];
    in.data[0] = data + 2;
    in.data[1] = data + 2 + in.size[0];
    for (int side = 0; side < 2; side++) {
        pages.count[side] = (uint32_t)((in.size[side] + PAGE - 1) / PAGE);
    }
    while (n < pages.count[1] && n < 64) {
        numbers[n] = n + 1;
        n++;
    }
    buf_init(&out, 1u << 20);
    if (rows_learn(rows, &pages) == 0 &&
        rows_begin(rows, &pages, data[1] & 1 ? NULL : numbers, n) == 0) {
        rows_each(rows, on_change, &out);
        rows_end(rows);
    }
    buf_close(&out);
    rows_diff_free(rows);
    return 0;
}
