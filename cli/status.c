/* What a node says, as tables. */
#include <curl/curl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "cli/archive/archive.h"
#include "cli/changes/changes.h"
#include "cli/database_label.h"
#include "cli/internal.h"
#include "cli/node_name.h"
#include "cli/plain_programs.h"
#include "cli/status_health.h"
#include "cli/status_hosts.h"
#include "cli/table.h"
#include "vfs/file/folder_names.h"

#define DATABASES_SHOWN 20u
#define PIDS_SHOWN 4u

static void add(struct table *t, const json_t *object, const char *key)
{
    char room[32];

    table_add(t, show_text(object, key, room));
}

static void add_bytes(struct table *t, uint64_t bytes)
{
    char room[32];

    table_add(t, progress_bytes(bytes, room));
}

/* ---- status -------------------------------------------------------------- */

static void print_time(double seconds)
{
    uint64_t s = (uint64_t)seconds;

    if (s >= 86400) {
        printf("%" PRIu64 " d %" PRIu64 " h", s / 86400, s % 86400 / 3600);
    } else if (s >= 3600) {
        printf("%" PRIu64 " h %" PRIu64 " min", s / 3600, s % 3600 / 60);
    } else if (s >= 60) {
        printf("%" PRIu64 " min %" PRIu64 " s", s / 60, s % 60);
    } else {
        printf("%.1f s", seconds);
    }
}

static void print_node(const json_t *document)
{
    const json_t *node = json_object_get(document, "node");
    char room[32], label[NODE_LABEL_BYTES];

    printf("%s, %s, ",
           node_label_in(json_object_get(document, "peers"),
                         show_number(node, "id"), label),
           show_text(node, "role", room));
    printf("version %s, up ", show_text(node, "version", room));
    print_time(json_number_value(json_object_get(node, "uptime_seconds")));
    printf(", cluster %s\n", show_text(node, "cluster", room));
}

/* Scripts look for problems in this first paragraph. */
static void print_summary(const json_t *document, bool all)
{
    const json_t *health = json_object_get(document, "health");

    overview_verdict(document);
    if (all) {
        print_node(document);
    }
    overview_print(document, all);
    status_print_singletons(document, all);
    archive_print(document);
    status_print_health(
        health,
        json_object_get(json_object_get(document, "overview"), "verdict"), all);
    status_print_conditions(health, all);
    status_print_volume_advice(document);
}

/* A removed node no longer knows the state of the cluster. Returns false, and
 * prints nothing, for any other node. */
static bool print_removed(const json_t *document, bool all)
{
    const json_t *health = json_object_get(document, "health");
    char room[32];

    if (strcmp(show_text(health, "status", room), "removed") != 0) {
        return false;
    }
    overview_verdict(document);
    status_print_health(health, NULL, all);
    status_print_conditions(health, all);
    puts(
        "For the state of the cluster, ask a member with -pane HOST. marmot "
        "list shows the files on this host.");
    return true;
}

/* Nobody has to look at it. */
static bool is_idle(const json_t *group)
{
    return show_number(group, "databases") == 0 &&
           !json_is_true(json_object_get(group, "by_hand"));
}

static void print_groups(const json_t *groups, const json_t *peers)
{
    char host[NODE_LABEL_BYTES];
    struct table t;
    unsigned idle = 0, asleep = 0;
    json_t *g;
    size_t i;

    table_init(&t, "SHARD LEADER QUORUM TERM COMMIT APPLIED ENTRIES LOG MOVED");
    json_array_foreach(groups, i, g)
    {
        if (is_idle(g)) {
            idle++;
            asleep += !json_is_true(json_object_get(g, "quorum"));
            continue;
        }
        add(&t, g, "shard");
        table_add(&t, node_cell(peers, show_number(g, "leader"), host));
        add(&t, g, "quorum");
        add(&t, g, "term");
        add(&t, g, "commit");
        add(&t, g, "applied");
        add(&t, g, "log_entries");
        add_bytes(&t, show_number(g, "log_bytes"));
        table_add(
            &t, json_is_true(json_object_get(g, "by_hand")) ? "manually" : "");
    }
    putchar('\n');
    table_print(&t, stdout);
    if (idle > 0) {
        printf("%u shard%s without a database, with%s a quorum\n", idle,
               idle == 1 ? "" : "s", asleep == 0 ? "" : "out");
    }
}

static bool is_usable(const json_t *copy)
{
    char room[32];
    const char *word = show_text(copy, "state", room);

    return strcmp(word, "ready") == 0 || strcmp(word, "empty") == 0;
}

/* What is wrong with it, how far a large commit is, or who is writing. */
static const char *trouble(const json_t *database, bool with_writer)
{
    const json_t *health = json_object_get(database, "health");
    const json_t *writing = json_object_get(database, "writing");
    const char *why = json_string_value(json_object_get(health, "why"));

    if (why == NULL) {
        why = json_string_value(
            json_object_get(json_object_get(database, "copy"), "progress"));
    }
    if (why == NULL && with_writer) {
        why = json_string_value(json_object_get(writing, "locked_why"));
    }
    return why == NULL ? "" : why;
}

static bool has_quorum(const json_t *database, const json_t *groups)
{
    uint64_t shard = show_number(database, "shard");
    json_t *g;
    size_t i;

    json_array_foreach(groups, i, g)
    {
        if (show_number(g, "shard") == shard) {
            return json_is_true(json_object_get(g, "quorum"));
        }
    }
    return true;
}

/* Of the copy; one that is there may still be of no use. */
static const char *state(const json_t *database, const json_t *groups,
                         char room[32])
{
    const json_t *health = json_object_get(database, "health");
    const char *word = json_string_value(json_object_get(health, "status"));
    const char *copy =
        show_text(json_object_get(database, "copy"), "state", room);

    if (strcmp(copy, "ready") == 0 && !has_quorum(database, groups)) {
        return "read-only";
    }
    return word == NULL || strcmp(word, "ok") == 0 || strcmp(copy, "ready") != 0
               ? copy
               : word;
}

/* A node reports position 0 until it has located the file in the log. */
static const char *position(const json_t *copy, char room[32])
{
    const char *word = show_text(copy, "state", room);
    bool locating =
        strcmp(word, "opening") == 0 || strcmp(word, "catching-up") == 0;
    const char *text = show_text(copy, "position", room);

    return locating && strncmp(text, "0:", 2) == 0 ? "unknown" : text;
}

static bool is_internal(const json_t *database)
{
    return json_is_true(json_object_get(database, "internal"));
}

static void add_database(struct table *t, const json_t *document,
                         const json_t *d, bool detailed)
{
    const json_t *copy = json_object_get(d, "copy");
    char name[PATH_MAX], room[32];

    snprintf(name, sizeof name, "%s%s", show_text(d, "name", room),
             is_internal(d) ? " (internal)" : "");
    table_add(t, name);
    table_add(t, detailed ? show_text(d, "shard", room) : "");
    table_add(t, state(d, json_object_get(document, "groups"), room));
    table_add(t, !detailed ? ""
                 : json_is_null(json_object_get(d, "lag"))
                     ? "unknown"
                     : show_text(d, "lag", room));
    add_bytes(t, show_number(copy, "page_size") * show_number(copy, "pages"));
    copies_add_cells(t, d, json_object_get(document, "peers"), detailed);
    table_add(t, detailed ? position(copy, room) : "");
    table_add(t, trouble(d, detailed || !is_usable(copy)));
}

/* The brief table has one of Marmot's own databases only if it is unhealthy. */
static void print_databases(const json_t *document, bool detailed)
{
    const json_t *totals =
        json_object_get(json_object_get(document, "overview"), "databases");
    uint64_t shown = 0,
             count = show_number(totals, "matching") -
                     (detailed ? 0 : show_number(totals, "internal"));
    struct table t;
    json_t *d;
    size_t i;

    table_init(&t,
               "DATABASE SHARD STATE LAG SIZE COPIES FAILURES-TOLERATED "
               "ON-NODES POSITION WHY");
    json_array_foreach(json_object_get(document, "databases"), i, d)
    {
        bool counts = detailed || !is_internal(d);

        shown += counts;
        if (counts || trouble(d, false)[0] != '\0') {
            add_database(&t, document, d, detailed);
        }
    }
    table_print_filled(&t, stdout);
    if (count > shown) {
        printf("%" PRIu64 " of %" PRIu64
               " databases shown, problems first. Search with `marmot status "
               "TEXT`, or add -all.\n",
               shown, count);
    }
}

static void print_long_transactions(const json_t *document)
{
    const json_t *overview = json_object_get(document, "overview");
    char host[NODE_LABEL_BYTES], held[32];
    struct table t;
    json_t *one;
    size_t i;

    table_init(&t, "WRITE-LOCK-OF HOST PROGRAM HELD-FOR");
    json_array_foreach(json_object_get(overview, "long_transactions"), i, one)
    {
        snprintf(held, sizeof held, "%.1f s",
                 json_number_value(json_object_get(one, "seconds")));
        add(&t, one, "database");
        table_add(&t, node_cell(json_object_get(document, "peers"),
                                show_number(one, "node"), host));
        add(&t, one, "program");
        table_add(&t, held);
    }
    table_print_filled(&t, stdout);
}

static const char *no_vfs_reason(const json_t *program)
{
    const json_t *reason = json_object_get(program, "no_vfs_reason");

    return json_is_string(reason) ? json_string_value(reason) : "";
}

static bool is_same_program(const json_t *a, const json_t *b)
{
    return json_equal(json_object_get(a, "name"), json_object_get(b, "name")) &&
           json_equal(json_object_get(a, "method"),
                      json_object_get(b, "method")) &&
           strcmp(no_vfs_reason(a), no_vfs_reason(b)) == 0;
}

/* The processes of one program share the row of the first one. */
static void add_program(struct table *t, const json_t *database, size_t first)
{
    const json_t *programs = json_object_get(database, "programs");
    const json_t *program = json_array_get(programs, first), *other;
    char pids[PIDS_SHOWN * 16 + 32], room[32];
    size_t i, count = 0, used = 0;

    json_array_foreach(programs, i, other)
    {
        if (!is_same_program(program, other)) {
            continue;
        }
        if (i < first) {
            return;
        }
        if (++count <= PIDS_SHOWN) {
            used += (size_t)snprintf(pids + used, sizeof pids - used, "%s%.10s",
                                     count > 1 ? " " : "",
                                     show_text(other, "pid", room));
        }
    }
    if (count == 0) {
        return;
    }
    if (count > PIDS_SHOWN) {
        snprintf(pids + used, sizeof pids - used, " and %zu more",
                 count - PIDS_SHOWN);
    }
    add(t, program, "name");
    add(t, database, "name");
    table_add(t, strcmp(show_text(program, "method", room), "none") == 0
                     ? "none (cannot write)"
                     : show_text(program, "method", room));
    table_add(t, pids);
    table_add(t, no_vfs_reason(program));
}

/* The brief table has only the programs that cannot write. */
static void print_programs(const json_t *databases, bool detailed)
{
    struct table t;
    json_t *d, *program;
    char room[32];
    size_t i, k;

    table_init(&t, "PROGRAM DATABASE METHOD PIDS NO-VFS-BECAUSE");
    json_array_foreach(databases, i, d)
    {
        json_array_foreach(json_object_get(d, "programs"), k, program)
        {
            if (detailed ||
                strcmp(show_text(program, "method", room), "none") == 0) {
                add_program(&t, d, k);
            }
        }
    }
    table_print_filled(&t, stdout);
}

bool status_search_valid(const char *text)
{
    return text[0] != '\0' && strlen(text) < FOLDER_FILE_BYTES &&
           strchr(text, '/') == NULL;
}

static bool has_usage_error(const struct call *c, const char *command)
{
    if (c->argc > 1 || (c->argc == 1 && !status_search_valid(c->argv[0]))) {
        cli_fail(
            "usage: marmot %s [TEXT], where TEXT is part of a database's name "
            "or path",
            command);
        return true;
    }
    return false;
}

/* Asks for the databases that the command's argument selects. */
static json_t *get_selected(const struct call *c, uint32_t limit)
{
    char path[3 * FOLDER_FILE_BYTES + 64];
    char *match = curl_easy_escape(NULL, c->argc == 1 ? c->argv[0] : "", 0);

    snprintf(path, sizeof path, "/status?match=%s&limit=%" PRIu32,
             match != NULL ? match : "", limit);
    curl_free(match);
    return http_get(c, path, false);
}

json_t *status_fetch(const struct call *c)
{
    json_t *document =
        get_selected(c, c->all || c->json ? UINT32_MAX : DATABASES_SHOWN);

    plain_programs_add(c, document);
    if (!c->json) {
        database_labels_apply(document);
    }
    return document;
}

void status_print(const struct call *c, const json_t *document)
{
    const json_t *databases = json_object_get(document, "databases");
    bool detailed = c->all || c->argc == 1;

    if (waiting_print(document) || print_removed(document, c->all)) {
        return;
    }
    print_summary(document, c->all);
    status_print_hosts(document, c->all);
    print_long_transactions(document);
    print_databases(document, detailed);
    if (c->argc == 1 && json_array_size(databases) == 0) {
        printf("\nNo database on this host has %s in its name.\n", c->argv[0]);
    }
    print_programs(databases, detailed);
    sinks_print(document);
    status_print_role_moves(document, c->all);
    if (c->all) {
        overview_events(document);
        print_groups(json_object_get(document, "groups"),
                     json_object_get(document, "peers"));
    }
}

int show_status(const struct call *c)
{
    json_t *document;

    if (has_usage_error(c, "status")) {
        return 2;
    }
    document = status_fetch(c);
    if (document == NULL) {
        return 1;
    }
    if (c->json) {
        show_json(document);
    } else {
        status_print(c, document);
    }
    json_decref(document);
    return 0;
}

/* ---- info, list ---------------------------------------------------------- */

int show_info(const struct call *c)
{
    json_t *document = http_get(c, "/info", false);
    const char *key;
    json_t *value;
    char room[32];

    if (document == NULL) {
        return 1;
    }
    if (c->json) {
        show_json(document);
    } else {
        json_object_foreach(document, key, value)
        {
            if (!json_is_object(value)) {
                printf("%-15s  %s\n", key, show_text(document, key, room));
            }
        }
    }
    json_decref(document);
    return 0;
}

/* What is the matter with a copy that cannot be used. */
static void print_why(const json_t *database)
{
    const json_t *writing = json_object_get(database, "writing");
    const char *why = json_string_value(json_object_get(writing, "locked_why"));
    char name[32];

    if (why != NULL && why[0] != '\0' &&
        !is_usable(json_object_get(database, "copy"))) {
        printf("%s: %s\n", database_label(show_text(database, "name", name)),
               why);
    }
}

static void print_list(const json_t *databases)
{
    struct table t;
    json_t *d;
    size_t i;

    table_init(&t, "DATABASE STATE PAGES SIZE SHARD PATH");
    json_array_foreach(databases, i, d)
    {
        const json_t *copy = json_object_get(d, "copy");
        add(&t, d, "name");
        add(&t, copy, "state");
        add(&t, copy, "pages");
        add_bytes(&t,
                  show_number(copy, "page_size") * show_number(copy, "pages"));
        add(&t, d, "shard");
        add(&t, d, "path");
    }
    table_print(&t, stdout);
    json_array_foreach(databases, i, d)
    {
        print_why(d);
    }
}

int show_list(const struct call *c)
{
    const json_t *databases;
    json_t *document;

    if (has_usage_error(c, "list")) {
        return 2;
    }
    document = get_selected(c, UINT32_MAX);
    databases = json_object_get(document, "databases");
    if (document == NULL) {
        return 1;
    }
    if (c->json) {
        show_json(databases);
    } else {
        print_list(databases);
    }
    json_decref(document);
    return 0;
}
