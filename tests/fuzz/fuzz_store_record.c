/* Records of store.ring: what is accepted says the same after encoding it. */
#include <stdbool.h>

#include "consensus/store/store_record.h"
#include "tests/fuzz/fuzz.h"

#define WRITES_MAX 64

struct seen {
    struct store_write writes[WRITES_MAX];
    struct raft_entry entries[WRITES_MAX];
    unsigned n;
};

static int take(void *data, const struct store_write *w)
{
    struct seen *s = data;

    if (s->n == WRITES_MAX) {
        return 1;
    }
    CHECK(record_takes(w) && w->n == 1);
    s->writes[s->n] = *w;
    s->entries[s->n] = *w->entries;
    s->writes[s->n].entries = &s->entries[s->n];
    s->n++;
    return 0;
}

static bool same(const struct store_write *a, const struct store_write *b)
{
    const struct raft_buffer *x = &a->entries->buf, *y = &b->entries->buf;

    if (a->kind != b->kind || a->group != b->group) {
        return false;
    }
    if (a->kind == STORE_TRUNCATE) {
        return a->index == b->index;
    }
    return a->index == b->index && a->term == b->term &&
           (a->kind == STORE_META ||
            (a->entries->type == b->entries->type && x->len == y->len &&
             memcmp(x->base, y->base, x->len) == 0));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct seen first, again;
    struct record_place place = {7, 9};
    size_t len = RECORD_HEADER_BYTES;
    struct list all;
    uint8_t *out;

    first.n = again.n = 0;
    if (record_length(&place, data, size) != 0 ||
        record_decode(data, size, take, &first) != 0) {
        return 0;
    }
    list_init(&all);
    for (unsigned i = 0; i < first.n; i++) {
        list_push(&all, &first.writes[i].link);
        len += record_bytes(&first.writes[i]);
    }
    out = malloc(len);
    CHECK(record_encode(&place, &all, out) == len);
    CHECK(record_length(&place, out, len) == len);
    CHECK(record_decode(out, len, take, &again) == 0 && again.n == first.n);
    for (unsigned i = 0; i < first.n; i++) {
        CHECK(same(&first.writes[i], &again.writes[i]));
    }
    free(out);
    return 0;
}
