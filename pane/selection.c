#include "pane/selection.h"

#include <stdio.h>
#include <string.h>

#include "base/flags.h"

static const char *query(struct MHD_Connection *c, const char *key)
{
    const char *value =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, key);

    return value == NULL ? "" : value;
}

const char *selection_parse(struct MHD_Connection *c, struct selection *out)
{
    const char *name = query(c, "name"), *match = query(c, "match");
    const char *limit = query(c, "limit"), *offset = query(c, "offset");
    uint64_t n = SELECTION_ALL, skipped = 0;

    if (strlen(name) > DB_NAME_MAX || strlen(match) > SELECTION_MATCH_MAX) {
        return "name or match is longer than any database's name or path";
    }
    if (offset[0] != '\0' && !flags_number(offset, 0, UINT32_MAX, &skipped)) {
        return "offset must be a number of databases";
    }
    if (limit[0] != '\0' && !flags_number(limit, 0, SELECTION_ALL, &n)) {
        return "limit must be a number of databases";
    }
    snprintf(out->name, sizeof out->name, "%s", name);
    snprintf(out->match, sizeof out->match, "%s", match);
    out->offset = (uint32_t)skipped;
    out->limit = (uint32_t)n;
    out->with_rows = strcmp(query(c, "rows"), "1") == 0;
    return NULL;
}

bool selection_equal(const struct selection *a, const struct selection *b)
{
    return a->offset == b->offset && a->limit == b->limit &&
           a->user == b->user && a->with_rows == b->with_rows &&
           strcmp(a->name, b->name) == 0 && strcmp(a->match, b->match) == 0;
}

bool selection_matches(const char *name, const char *label, const char *match)
{
    return strcasestr(name, match) != NULL || strcasestr(label, match) != NULL;
}

void listing_init(struct listing *l, const struct selection *selection)
{
    *l = (struct listing){.selection = selection};
    for (unsigned i = 0; i < GRADES; i++) {
        l->rows[i] = json_array();
    }
}

json_t *listing_admit(struct listing *l, const char *name, const char *label,
                      enum grade c)
{
    const struct selection *s = l->selection;
    json_t *rows = l->rows[s->limit == SELECTION_ALL ? 0 : c];

    if (!selection_matches(name, label, s->match) ||
        (s->name[0] != '\0' && strcmp(name, s->name) != 0)) {
        return NULL;
    }
    l->matching++;
    return json_array_size(rows) < s->limit ? rows : NULL;
}

json_t *listing_take(struct listing *l)
{
    json_t *all = l->rows[0];

    for (unsigned i = 1; i < GRADES; i++) {
        json_array_extend(all, l->rows[i]);
        json_decref(l->rows[i]);
    }
    while (json_array_size(all) > l->selection->limit) {
        json_array_remove(all, json_array_size(all) - 1);
    }
    return all;
}
