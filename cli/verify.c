/* marmot verify [DB]...: every node reads its copy and compares each page with
 * what the log says; here it is only shown. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "cli/archive/archive.h"
#include "cli/database_label.h"
#include "cli/internal.h"
#include "cli/node_name.h"
#include "cli/table.h"

#define PATIENCE_S 86400u /* large ones take their time; silence is noticed */

static void print_pages(const json_t *node, const json_t *peers)
{
    const json_t *pages = json_object_get(node, "damaged_pages");
    uint64_t damaged = show_number(node, "damaged");
    char label[NODE_LABEL_BYTES];
    json_t *page;
    size_t i;

    if (damaged == 0) {
        return;
    }
    printf("%s, corrupt pages:",
           node_label_in(peers, show_number(node, "node"), label));
    json_array_foreach(pages, i, page)
    {
        printf(" %lld", (long long)json_integer_value(page));
    }
    printf("%s\n", damaged > json_array_size(pages) ? " ..." : "");
}

static void add(struct table *t, const json_t *node, const char *key)
{
    char room[32];

    table_add(t, show_text(node, key, room));
}

/* Was there nothing to compare with, or not everybody? */
static void print_copies(const json_t *answer)
{
    size_t members = json_array_size(json_object_get(answer, "nodes"));
    uint64_t copies = show_number(answer, "copies");
    char room[32];

    if (copies == 1 && members > 1) {
        printf(
            "%s: only one copy could be read, and there is nothing to "
            "compare it with\n",
            database_label(show_text(answer, "database", room)));
    } else if (copies > 1 && copies < members) {
        printf("%s: copies of %" PRIu64 " of %zu nodes were compared\n",
               database_label(show_text(answer, "database", room)), copies,
               members);
    }
}

static void print_nodes(const struct call *c, const json_t *answer)
{
    json_t *status = http_get(c, "/status?limit=0", false);
    const json_t *peers = json_object_get(status, "peers");
    char host[NODE_LABEL_BYTES];
    const json_t *nodes = json_object_get(answer, "nodes");
    const char *name = json_string_value(json_object_get(answer, "database"));
    struct table t;
    json_t *node;
    size_t i;

    table_init(&t, "DATABASE NODE COPY PAGES DAMAGED CHECKSUM POSITION");
    json_array_foreach(nodes, i, node)
    {
        table_add(&t, name == NULL ? "-" : database_label(name));
        table_add(&t, node_cell(peers, show_number(node, "node"), host));
        add(&t, node, "state");
        add(&t, node, "pages");
        add(&t, node, "damaged");
        add(&t, node, "found");
        add(&t, node, "position");
    }
    table_print(&t, stdout);
    json_array_foreach(nodes, i, node)
    {
        print_pages(node, peers);
    }
    print_copies(answer);
    json_decref(status);
}

/* ---- how far it is ------------------------------------------------------- */

struct watch {
    struct call call;
    struct progress progress;
};

/* Once a second: the node that was asked knows what the others have read. */
static void on_tick(void *arg)
{
    struct watch *w = arg;
    json_t *document = http_status_of(&w->call, w->progress.name), *d;
    size_t i;

    json_array_foreach(json_object_get(document, "databases"), i, d)
    {
        const json_t *now = json_object_get(d, "verifying");
        const char *name = json_string_value(json_object_get(d, "name"));
        if (json_is_object(now) && name != NULL &&
            strcmp(name, w->progress.name) == 0) {
            progress_pages(
                &w->progress, show_number(now, "read"),
                show_number(now, "pages"),
                show_number(json_object_get(d, "copy"), "page_size"));
        }
    }
    json_decref(document);
}

static json_t *ask(const struct call *c, const char *path, const char *name)
{
    struct watch w = {.call = *c, .progress = {.what = "verify", .name = name}};
    json_t *answer;

    if (c->json || !progress_wanted()) {
        return http_post(c, path);
    }
    w.call.quiet = true;
    w.call.timeout_s = 5;
    answer = http_post_watched(c, path, on_tick, &w);
    progress_end(&w.progress);
    return answer;
}

/* ---- asking -------------------------------------------------------------- */

static int verify(const struct call *c, const char *name)
{
    struct call patient = *c;
    char path[64 + DB_NAME_MAX];
    json_t *answer;
    int rv;

    if (strlen(name) > DB_NAME_MAX || strpbrk(name, "/?#% ") != NULL) {
        cli_fail("%s: not the name of a database (marmot list shows them)",
                 name);
        return 2;
    }
    if (call_has(c, "archive")) {
        return archive_verify(c, name);
    }
    patient.timeout_s = PATIENCE_S;
    snprintf(path, sizeof path, "/verify/%s", name);
    answer = ask(&patient, path, name);
    if (answer == NULL) {
        return 1;
    }
    rv = json_is_true(json_object_get(answer, "ok")) ? 0 : 1;
    if (json_is_true(json_object_get(answer, "freshness_unknown"))) {
        fprintf(stderr,
                "marmot: warning: the verified copies of %s may be out of "
                "date: the node cannot reach a majority of the voters\n",
                database_label(name));
    }
    if (c->json) {
        show_json(answer);
    } else {
        print_nodes(c, answer);
    }
    json_decref(answer);
    return rv;
}

/* Until the node has read the log, a database of the cluster may lack its id.
 */
static bool may_be_replicated(const json_t *database)
{
    char room[32];
    const char *state =
        show_text(json_object_get(database, "copy"), "state", room);

    return json_is_string(json_object_get(database, "uuid")) ||
           strcmp(state, "catching-up") == 0;
}

/* All that the node has. */
static int verify_all(const struct call *c)
{
    json_t *document = http_get(c, "/status", false);
    json_t *d;
    size_t i;
    int rv = document == NULL;

    json_array_foreach(json_object_get(document, "databases"), i, d)
    {
        const char *name = json_string_value(json_object_get(d, "name"));
        if (name != NULL && (call_has(c, "archive") || may_be_replicated(d)) &&
            !status_has_no_pages(d)) {
            rv = verify(c, name) != 0 || rv != 0;
        }
    }
    json_decref(document);
    return rv;
}

int verify_command(const struct call *c)
{
    int rv = 0;

    if (c->argc == 0) {
        return verify_all(c);
    }
    for (int i = 0; i < c->argc && rv != 2; i++) {
        int one = verify(c, c->argv[i]);
        rv = one > rv ? one : rv;
    }
    return rv;
}
