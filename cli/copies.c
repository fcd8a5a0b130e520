/* On which nodes each database is, as cells of a table. */
#include <stdio.h>
#include <string.h>

#include "cli/internal.h"
#include "cli/node_name.h"
#include "cli/table.h"

/* What is on its way all the time is not worth a word. */
#define LAG_SHOWN_S 1.0

static bool is_whole(const json_t *copy)
{
    const char *state = json_string_value(json_object_get(copy, "state"));

    return state != NULL &&
           (strcmp(state, "ready") == 0 || strcmp(state, "held") == 0);
}

/* "", or what is to be said of a copy besides its node. */
static void remark(const json_t *copy, char *out, size_t size)
{
    double lag = json_number_value(json_object_get(copy, "lag_seconds"));
    char room[32];

    out[0] = '\0';
    if (!json_is_true(json_object_get(copy, "connected"))) {
        snprintf(out, size, " (down)");
    } else if (!is_whole(copy)) {
        snprintf(out, size, " (%s)", show_text(copy, "state", room));
    } else if (json_is_null(json_object_get(copy, "lag_seconds")) &&
               show_number(copy, "lag") > 0) {
        snprintf(out, size, " (behind)");
    } else if (lag >= LAG_SHOWN_S) {
        snprintf(out, size, " (%.0f s behind)", lag);
    }
}

static void add_nodes(struct table *t, const json_t *copies,
                      const json_t *peers)
{
    char text[2048] = "", about[64], room[32], host[NODE_LABEL_BYTES];
    size_t i, used = 0;
    json_t *copy;

    json_array_foreach(copies, i, copy)
    {
        if (strcmp(show_text(copy, "state", room), "none") == 0 ||
            used + sizeof host + sizeof about + 2 > sizeof text) {
            continue;
        }
        remark(copy, about, sizeof about);
        used += (size_t)snprintf(
            text + used, sizeof text - used, "%s%s%s", used == 0 ? "" : ", ",
            node_cell(peers, show_number(copy, "node"), host), about);
    }
    table_add(t, json_array_size(copies) == 0 ? "-" : text);
}

static void add_count(struct table *t, const json_t *copies)
{
    unsigned whole = 0, unconfirmed = 0;
    char text[48], room[32];
    json_t *copy;
    size_t i;

    json_array_foreach(copies, i, copy)
    {
        whole +=
            is_whole(copy) && json_is_true(json_object_get(copy, "connected"));
        unconfirmed +=
            strcmp(show_text(copy, "state", room), "unconfirmed") == 0;
    }
    if (unconfirmed > 0) {
        snprintf(text, sizeof text, "at least %u", whole + unconfirmed);
    } else {
        snprintf(text, sizeof text, "%u of %zu", whole,
                 json_array_size(copies));
    }
    table_add(t, json_array_size(copies) == 0 ? "-" : text);
}

void copies_add_cells(struct table *t, const json_t *database,
                      const json_t *peers, bool detailed)
{
    const json_t *copies = json_object_get(database, "copies");
    char room[32];

    add_count(t, copies);
    table_add(t, detailed ? show_text(database, "may_lose", room) : "");
    if (detailed) {
        add_nodes(t, copies, peers);
    } else {
        table_add(t, "");
    }
}
