/* A transaction has two sides: the database before it and the database after
 * it. Between transactions, the module keeps the schema and a map from each
 * table page to its parent (tree.h). For each transaction, it does this:
 *
 * 1. Mark the written pages and their ancestors in the map.
 * 2. If page 1 shows a new schema, read that schema and pair its tables with
 *    the old ones.
 * 3. Compare the two sides of each table (table_diff.c). With a new schema,
 *    dropped tables come first, then renamed ones, and then the others. If a
 *    table's rows are no longer identified in the same way, all its old rows
 *    are deleted and all its new rows are created.
 * 4. Clear the marks, and keep the new schema for the next transaction. */
#include "changes/rows/diff.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"
#include "changes/rows/pair.h"
#include "changes/rows/table_diff.h"

struct rows_diff {
    const struct rows_reader *reader;
    /* schema[ROWS_AFTER] is NULL if the schema is unchanged. */
    struct rows_schema *schema[2];
    struct table_differ tables;
};

struct rows_diff *rows_diff_new(const struct rows_reader *reader)
{
    struct rows_diff *d = calloc(1, sizeof *d);

    if (d != NULL) {
        d->reader = reader;
        d->tables.matched_max =
            reader->matched_max != 0 ? reader->matched_max : ROWS_MATCHED_MAX;
    }
    return d;
}

void rows_diff_free(struct rows_diff *d)
{
    if (d == NULL) {
        return;
    }
    table_differ_close(&d->tables);
    rows_schema_free(d->schema[ROWS_BEFORE]);
    rows_schema_free(d->schema[ROWS_AFTER]);
    free(d);
}

/* Reads the schema of one side and relates it to `older`, which may be NULL. */
static int load_schema(const struct rows_diff *d,
                       const struct rows_pages *pages, enum rows_side side,
                       struct rows_schema *older, struct rows_schema **out)
{
    struct rows_schema *schema = NULL;
    int rv = rows_schema_read(pages, side, d->reader, &schema);

    if (rv == 0 && older != NULL) {
        rows_schema_pair(older, schema);
    }
    if (rv == 0 && d->reader->filter != NULL) {
        rv = d->reader->filter(d->reader->data, schema);
    }
    if (rv != 0) {
        rows_schema_free(schema);
        return rv;
    }
    *out = schema;
    return 0;
}

int rows_learn(struct rows_diff *d, const struct rows_pages *pages)
{
    struct rows_schema *schema;
    int rv = tree_map_room(&d->tables.map, pages->count[ROWS_BEFORE]);

    rows_end(d);
    if (rv == 0) {
        rv = load_schema(d, pages, ROWS_BEFORE, NULL, &schema);
    }
    if (rv != 0) {
        return rv;
    }
    rows_schema_free(d->schema[ROWS_BEFORE]);
    d->schema[ROWS_BEFORE] = schema;
    for (unsigned i = 0; rv == 0 && i < schema->n; i++) {
        if (!schema->tables[i].skipped) {
            rv = tree_map_learn(&d->tables.map, pages, schema->tables[i].root);
        }
    }
    return rv;
}

static int read_schema(struct rows_diff *d)
{
    const struct rows_pages *pages = d->tables.pages;
    uint8_t *image;
    int rv;

    if (pages->count[ROWS_AFTER] == 0) {
        return load_schema(d, pages, ROWS_AFTER, d->schema[ROWS_BEFORE],
                           &d->schema[ROWS_AFTER]);
    }
    image = malloc(pages->page_size);
    rv = image == NULL ? -ENOMEM : rows_page(pages, ROWS_AFTER, 1, image);
    if (rv == 0 && (d->schema[ROWS_BEFORE]->n == 0 ||
                    !rows_schema_is_current(d->schema[ROWS_BEFORE], image))) {
        rv = load_schema(d, pages, ROWS_AFTER, d->schema[ROWS_BEFORE],
                         &d->schema[ROWS_AFTER]);
    }
    free(image);
    return rv;
}

int rows_begin(struct rows_diff *d, const struct rows_pages *pages,
               const uint32_t *numbers, uint32_t n)
{
    uint32_t most = pages->count[ROWS_BEFORE] > pages->count[ROWS_AFTER]
                        ? pages->count[ROWS_BEFORE]
                        : pages->count[ROWS_AFTER];
    int rv = tree_map_room(&d->tables.map, most);

    d->tables.pages = pages;
    for (uint32_t i = 0; rv == 0 && numbers != NULL && i < n; i++) {
        rv = tree_map_written(&d->tables.map, numbers[i]);
    }
    for (uint32_t i = 1; rv == 0 && numbers == NULL && i <= most; i++) {
        rv = tree_map_written(&d->tables.map, i);
    }
    if (rv == 0 && tree_map_changed(&d->tables.map, 1)) {
        rv = read_schema(d);
    }
    if (rv == 0) {
        d->tables.encoding = d->schema[d->schema[ROWS_AFTER] != NULL]->encoding;
    }
    return rv;
}

void rows_end(struct rows_diff *d)
{
    tree_map_rest(&d->tables.map);
    if (d->schema[ROWS_AFTER] != NULL) {
        rows_schema_free(d->schema[ROWS_BEFORE]);
        d->schema[ROWS_BEFORE] = d->schema[ROWS_AFTER];
        d->schema[ROWS_AFTER] = NULL;
    }
    d->tables.pages = NULL;
}

/* ---- all tables ---------------------------------------------------------- */

static const struct rows_table *unless_skipped(const struct rows_table *t)
{
    return t != NULL && t->skipped ? NULL : t;
}

static int emit_schema(struct table_differ *t, const struct rows_table *before,
                       const struct rows_table *after)
{
    const struct rows_change c = {.table = {before, after},
                                  .encoding = t->encoding};

    return t->change(t->arg, &c);
}

static int diff_changed_table(struct table_differ *t,
                              const struct rows_table *before,
                              const struct rows_table *after)
{
    int rv = 0;

    before = unless_skipped(before);
    after = unless_skipped(after);
    if (before == NULL && after == NULL) {
        return 0;
    }
    if (before != NULL && after != NULL && rows_same_identity(before, after)) {
        if (strcmp(before->sql, after->sql) != 0) {
            rv = emit_schema(t, before, after);
        }
        return rv == 0 ? table_diff(t, before, after) : rv;
    }
    if (before != NULL) {
        rv = table_diff(t, before, NULL);
    }
    if (rv == 0) {
        rv = emit_schema(t, before, after);
    }
    return rv == 0 && after != NULL ? table_diff(t, NULL, after) : rv;
}

/* Drops come first, then renames in an order in which each new name is free,
 * then the other tables. */
static int each_of_two_schemas(struct rows_diff *d)
{
    const struct rows_schema *before = d->schema[ROWS_BEFORE];
    const struct rows_schema *after = d->schema[ROWS_AFTER];
    int rv = 0;

    for (unsigned i = 0; rv == 0 && i < before->n; i++) {
        if (!before->tables[i].kept) {
            rv = diff_changed_table(&d->tables, &before->tables[i], NULL);
        }
    }
    for (unsigned step = 1; step <= after->renames + 1; step++) {
        unsigned order = step <= after->renames ? step : 0;
        for (unsigned i = 0; rv == 0 && i < after->n; i++) {
            const struct rows_table *t = &after->tables[i];
            if (t->rename_order == order) {
                rv = diff_changed_table(&d->tables, t->former, t);
            }
        }
    }
    return rv;
}

int rows_each(struct rows_diff *d, rows_change_cb change, void *arg)
{
    const struct rows_schema *schema = d->schema[ROWS_BEFORE];
    int rv = 0;

    d->tables.change = change;
    d->tables.arg = arg;
    if (d->schema[ROWS_AFTER] != NULL) {
        return each_of_two_schemas(d);
    }
    for (unsigned i = 0; rv == 0 && i < schema->n; i++) {
        const struct rows_table *t = &schema->tables[i];
        rv = t->skipped ? 0 : table_diff(&d->tables, t, t);
    }
    return rv;
}
