#include "cli/status_hosts.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/json_fields.h"
#include "cli/internal.h"
#include "cli/table.h"
#include "pane/host_rows.h"
#include "pane/member_names.h"

#define RECENT_S 86400u

static void print_role(const json_t *document, const char *database,
                       const json_t *role, bool all)
{
    const char *problem = field_string(role, "problem");
    const char *name = host_rows_role_name(document, database);
    uint64_t standbys = show_number(role, "standbys");
    uint64_t node = show_number(role, "node");
    char label[NODE_LABEL_BYTES], room[32];

    printf("singleton %s: %s", name, show_text(role, "state", room));
    if (node != 0) {
        printf(" on %s",
               node_label_in(json_object_get(document, "peers"), node, label));
    }
    if (all) {
        printf(", generation %" PRIu64 " in %s",
               show_number(role, "generation"), database);
    }
    if (problem != NULL) {
        printf("; the program %s", problem);
    } else if (standbys > 0) {
        printf("; %" PRIu64 " standby%s", standbys, standbys == 1 ? "" : "s");
    }
    putchar('\n');
}

/* Prints "TIME takeover of shop from db1 to db2: CAUSE; pause 5.1 s". */
static void print_role_move(const json_t *document, const json_t *h)
{
    const json_t *peers = json_object_get(document, "peers");
    const json_t *pause = json_object_get(h, "pause_seconds");
    time_t at = (time_t)show_number(h, "time");
    char from[NODE_LABEL_BYTES], to[NODE_LABEL_BYTES], when[32], room[32];
    struct tm parts = {0};

    localtime_r(&at, &parts);
    strftime(when, sizeof when, "%m-%d %H:%M:%S", &parts);
    printf("%s %s of %s from %s to %s: %s", when, show_text(h, "kind", room),
           host_rows_role_name(document, show_text(h, "database", room)),
           node_cell(peers, show_number(h, "from"), from),
           node_cell(peers, show_number(h, "to"), to),
           show_text(h, "why", room));
    if (json_is_number(pause)) {
        printf("; pause %.1f s", json_number_value(pause));
    }
    putchar('\n');
}

void status_print_role_moves(const json_t *document, bool all)
{
    const json_t *h;
    size_t i;

    json_array_foreach(json_object_get(document, "role_moves"), i, h)
    {
        if (all || (i == 0 &&
                    show_number(h, "time") + RECENT_S > (uint64_t)time(NULL))) {
            fputs(i == 0 ? "\n" : "", stdout);
            print_role_move(document, h);
        }
    }
}

void status_print_singletons(const json_t *document, bool all)
{
    const json_t *roles = json_object_get(document, "singletons"), *one;
    char room[32];
    size_t i;

    json_array_foreach(roles, i, one)
    {
        print_role(document, show_text(one, "name", room), one, all);
    }
}

/* Adds a text, or the text of a cell. Without `object`, the cell is blank. */
static void add(struct table *t, const json_t *object, const char *key)
{
    const char *text =
        json_string_value(json_array_get(json_object_get(object, key), 0));
    char room[32];

    table_add(t, object == NULL ? ""
                 : text != NULL ? text
                                : show_text(object, key, room));
}

/* Each further application of a host continues its row on another line. */
static void add_host(struct table *t, const json_t *row, const json_t *peer)
{
    const json_t *applications = json_object_get(row, "applications");

    for (size_t i = 0; i == 0 || i < json_array_size(applications); i++) {
        const json_t *first = i == 0 ? row : NULL;

        add(t, first, "host");
        add(t, first, "node");
        add(t, first, "role");
        add(t, first, "link");
        add(t, first, "lag");
        add(t, json_array_get(applications, i), "name");
        add(t, json_array_get(applications, i), "state");
        add(t, json_array_get(applications, i), "last_worked");
        add(t, i == 0 ? peer : NULL, "address");
        add(t, i == 0 ? peer : NULL, "version");
    }
}

void status_print_hosts(const json_t *document, bool all)
{
    const json_t *peers = json_object_get(document, "peers"), *row;
    json_t *rows = host_rows(document, time(NULL));
    struct table t;
    size_t i;

    table_init(&t,
               "HOST NODE ROLE LINK LAG APPLICATION STATE LAST-WORKED ADDRESS "
               "VERSION");
    json_array_foreach(rows, i, row)
    {
        add_host(&t, row, all ? json_array_get(peers, i) : NULL);
    }
    table_print_filled(&t, stdout);
    json_decref(rows);
}
