/* Prints a table of the progress of change events: into the files of -changes,
 * and to each receiver of -publish. */
#include <stdio.h>

#include "cli/changes/changes.h"
#include "cli/node_name.h"
#include "cli/table.h"

static void add_number(struct table *t, const json_t *object, const char *key)
{
    char room[32];

    table_add(t, show_text(object, key, room));
}

static void add_files(struct table *t, const json_t *database)
{
    const json_t *changes = json_object_get(database, "changes");
    char room[32];

    table_add(t, show_text(database, "name", room));
    table_add(t, "local files");
    table_add(t, "-");
    add_number(t, changes, "txid");
    table_add(t, "-");
    add_number(t, changes, "lost");
    table_add(t, "-");
}

static void add_sink(struct table *t, const json_t *sink, const json_t *peers)
{
    char text[64], room[32], host[NODE_LABEL_BYTES];

    table_add(t, show_text(sink, "database", room));
    table_add(t, show_text(sink, "url", room));
    table_add(t, node_cell(peers, show_number(sink, "node"), host));
    add_number(t, sink, "txid");
    snprintf(text, sizeof text, "%s (%.0f s)", show_text(sink, "behind", room),
             json_number_value(json_object_get(sink, "behind_seconds")));
    table_add(t, text);
    add_number(t, sink, "lost");
    table_add(t, show_text(sink, "why", room));
}

void sinks_print(const json_t *document)
{
    struct table t;
    json_t *one;
    size_t i;

    table_init(&t, "EVENTS-OF RECEIVER SENDER TXID BEHIND LOST WHY");
    json_array_foreach(json_object_get(document, "databases"), i, one)
    {
        if (json_is_object(json_object_get(one, "changes"))) {
            add_files(&t, one);
        }
    }
    json_array_foreach(json_object_get(document, "sinks"), i, one)
    {
        add_sink(&t, one, json_object_get(document, "peers"));
    }
    table_print_filled(&t, stdout);
}
