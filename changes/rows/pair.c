#include "changes/rows/pair.h"

#include <strings.h>

static int find_column(const struct rows_table *t, const char *name)
{
    for (unsigned i = 0; i < t->n_columns; i++) {
        if (strcasecmp(t->columns[i].name, name) == 0) {
            return (int)i;
        }
    }
    return COLUMN_NEW;
}

/* A column with a new name counts as renamed if it has the position of a column
 * whose name is gone. Returns how many columns kept their name. */
static unsigned pair_columns(const struct rows_table *before,
                             struct rows_table *after)
{
    unsigned same = 0;

    for (unsigned i = 0; i < after->n_columns; i++) {
        struct rows_column *c = &after->columns[i];
        c->former = find_column(before, c->name);
        if (c->former != COLUMN_NEW) {
            same++;
        } else if (i < before->n_columns &&
                   before->n_columns <= after->n_columns &&
                   find_column(after, before->columns[i].name) == COLUMN_NEW) {
            c->former = (int)i;
        }
    }
    return same;
}

/* Returns the first key column from index `i` on, or n_columns. */
static unsigned next_key(const struct rows_table *t, unsigned i)
{
    while (i < t->n_columns && !t->columns[i].key) {
        i++;
    }
    return i;
}

bool rows_same_identity(const struct rows_table *before,
                        const struct rows_table *after)
{
    unsigned b = next_key(before, 0), a = next_key(after, 0);

    if (before->unreadable || after->unreadable) {
        return true; /* Their records are compared as bytes. */
    }
    while (b < before->n_columns && a < after->n_columns &&
           after->columns[a].former == (int)b) {
        b = next_key(before, b + 1);
        a = next_key(after, a + 1);
    }
    return before->identity == after->identity && b == before->n_columns &&
           a == after->n_columns;
}

/* ALTER TABLE RENAME keeps the table's row in sqlite_schema. DROP followed by
 * CREATE can reuse that rowid and VACUUM renumbers it, so the tables must also
 * look alike. A wrong guess changes which events are emitted, but not their net
 * effect. */
static struct rows_table *find_renamed(const struct rows_schema *before,
                                       const struct rows_schema *after,
                                       struct rows_table *t)
{
    for (unsigned i = 0; i < before->n; i++) {
        struct rows_table *old = &before->tables[i];
        if (old->entry != t->entry || old->kept) {
            continue;
        }
        if ((old->root == t->root ||
             rows_schema_find(after, old->name) == NULL) &&
            old->unreadable == t->unreadable &&
            2 * pair_columns(old, t) >= old->n_columns &&
            rows_same_identity(old, t)) {
            return old;
        }
    }
    return NULL;
}

/* `t` has a name that is free. If `t` was renamed, its old name is free in turn
 * for the next table. */
static void pair_renames(struct rows_schema *before, struct rows_schema *after,
                         struct rows_table *t)
{
    struct rows_table *old;

    while (t != NULL && (old = find_renamed(before, after, t)) != NULL) {
        old->kept = true;
        t->former = old;
        t->rename_order = ++after->renames;
        t = rows_schema_find(after, old->name);
    }
}

void rows_schema_pair(struct rows_schema *before, struct rows_schema *after)
{
    for (unsigned i = 0; i < before->n; i++) {
        before->tables[i].kept = false;
    }
    for (unsigned i = 0; i < after->n; i++) {
        if (rows_schema_find(before, after->tables[i].name) == NULL) {
            pair_renames(before, after, &after->tables[i]);
        }
    }
    for (unsigned i = 0; i < after->n; i++) {
        struct rows_table *t = &after->tables[i];
        struct rows_table *old = rows_schema_find(before, t->name);
        if (t->former == NULL && old != NULL && !old->kept) {
            old->kept = true;
            t->former = old;
            (void)pair_columns(old, t);
        }
    }
}
