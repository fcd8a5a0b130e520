#include "cli/status_nodes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_fields.h"
#include "base/out_of_memory.h"
#include "cli/commands.h"
#include "cli/internal.h"
#include "cli/node_choice.h"
#include "cli/target.h"

struct section {
    struct call call;
    struct target target;
    json_t *status; /* It is NULL if the node does not answer. */
};

bool status_nodes_apply(const struct call *c)
{
    return c->command->run == show_status && !node_choice_is_explicit(c) &&
           (c->argc == 0 ||
            (c->argc == 1 && status_search_valid(c->argv[0]))) &&
           host_node_count() > 1;
}

static const char *verdict_of(const json_t *status)
{
    const char *state = field_string(
        json_object_get(json_object_get(status, "overview"), "verdict"),
        "state");

    return status == NULL  ? "not answering"
           : state == NULL ? "starting"
                           : state;
}

/* Scripts read the verdict from the first word. */
static void print_verdict(const struct host_node *nodes,
                          const struct section *sections, unsigned count)
{
    unsigned healthy = 0, degraded = 0;

    for (unsigned i = 0; i < count; i++) {
        healthy += strcmp(verdict_of(sections[i].status), "healthy") == 0;
        degraded += strcmp(verdict_of(sections[i].status), "degraded") == 0;
    }
    printf("%s: this host has %u nodes: ",
           healthy == count              ? "healthy"
           : healthy + degraded == count ? "degraded"
                                         : "unhealthy",
           count);
    for (unsigned i = 0; i < count; i++) {
        printf("%s is %s%s", nodes[i].name, verdict_of(sections[i].status),
               i + 1 < count ? ", " : "\n");
    }
}

static void print_text(const struct host_node *nodes,
                       const struct section *sections, unsigned count)
{
    print_verdict(nodes, sections, count);
    for (unsigned i = 0; i < count; i++) {
        printf("\n==== %s (%s) ====\n", nodes[i].name, nodes[i].unit);
        if (sections[i].status != NULL) {
            status_print(&sections[i].call, sections[i].status);
        } else {
            printf(
                "unhealthy: the node does not answer. See: systemctl status "
                "%s\n",
                nodes[i].unit);
        }
    }
}

static void print_json(const struct host_node *nodes,
                       const struct section *sections, unsigned count)
{
    json_t *by_name = json_object();
    json_t *document = json_pack("{s:o}", "nodes", by_name);

    for (unsigned i = 0; i < count; i++) {
        json_object_set(
            by_name, nodes[i].name,
            sections[i].status != NULL ? sections[i].status : json_null());
    }
    show_json(document);
    json_decref(document);
}

int status_nodes_show(const struct call *c)
{
    unsigned count;
    struct host_node *nodes = host_node_list(&count);
    struct section *sections = must_alloc((count + 1) * sizeof *sections);
    int status = 0;

    for (unsigned i = 0; i < count; i++) {
        struct section *s = &sections[i];

        s->call = *c;
        s->status = target_set(&s->call, &s->target, nodes[i].config) == 0
                        ? status_fetch(&s->call)
                        : NULL;
        status |= s->status == NULL;
    }
    (c->json ? print_json : print_text)(nodes, sections, count);
    for (unsigned i = 0; i < count; i++) {
        json_decref(sections[i].status);
    }
    free(sections);
    free(nodes);
    return status;
}
