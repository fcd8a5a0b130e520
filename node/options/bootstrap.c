/* -bootstrap: the list of the initial members. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/options/values.h"

int options_add_member(struct parse *p, uint64_t id, const char *address,
                       bool replica)
{
    struct options *o = p->o;
    unsigned at = o->n_members;

    if (o->n_members == NODES_MAX) {
        return options_bad(p, "-bootstrap: at most %d nodes", NODES_MAX);
    }
    while (at > 0 && o->members[at - 1].id > id) {
        o->members[at] = o->members[at - 1];
        at--;
    }
    if (at > 0 && o->members[at - 1].id == id) {
        return options_bad(p, "-bootstrap: node id %llu is used twice",
                           (unsigned long long)id);
    }
    for (unsigned i = 0; i < o->n_members; i++) {
        if (strcmp(o->members[i].address, address) == 0) {
            return options_bad(p, "-bootstrap: %s is the address of two nodes",
                               address);
        }
    }
    o->members[at].id = id;
    o->members[at].replica = replica;
    snprintf(o->members[at].address, ADDRESS_MAX, "%s", address);
    o->n_members++;
    return 0;
}

/* "2@host:port" or "2@host:port/replica" */
static int parse_member(struct parse *p, char *text)
{
    char *at = strchr(text, '@');
    char *slash, address[ADDRESS_MAX];
    uint64_t id = 0;
    bool replica = false;

    if (at == NULL) {
        return options_bad(p, "-bootstrap %s: must be ID@HOST:PORT[/replica]",
                           text);
    }
    *at = '\0';
    if (options_parse_number(p, "bootstrap", text, 1, INT64_MAX, &id) != 0) {
        return -1;
    }
    slash = strchr(at + 1, '/');
    if (slash != NULL) {
        *slash = '\0';
        if (strcmp(slash + 1, "replica") != 0) {
            return options_bad(p, "-bootstrap %s@%s/%s: only /replica is known",
                               text, at + 1, slash + 1);
        }
        replica = true;
    }
    if (options_copy_address(p, "bootstrap", at + 1, PEER_PORT, address) != 0) {
        return -1;
    }
    return options_add_member(p, id, address, replica);
}

int options_take_bootstrap(struct parse *p, const char *text)
{
    char *copy = strdup(text);
    char *rest = copy, *one;
    int rv = copy == NULL ? options_bad(p, "out of memory") : 0;

    while (rv == 0 && (one = strsep(&rest, ",")) != NULL) {
        if (*one != '\0') {
            rv = parse_member(p, one);
        }
    }
    free(copy);
    return rv;
}
