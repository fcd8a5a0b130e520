#include "cli/node_name.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/flags.h"
#include "base/json_fields.h"

#define LIST_BYTES 1024

struct matches {
    unsigned count;
    char list[LIST_BYTES]; /* It holds their labels. */
    struct named_node last;
};

bool node_name_valid(const char *text)
{
    uint64_t id;

    return flags_number(text, 1, INT64_MAX, &id) ||
           text[strspn(text, "0123456789")] != '\0';
}

static void add(struct matches *m, const json_t *peer)
{
    size_t len = strlen(m->list);

    m->last.id = show_number(peer, "id");
    address_label(m->last.id, field_string(peer, "address"), m->last.label);
    snprintf(m->list + len, sizeof m->list - len, "%s%s",
             m->count++ > 0 ? ", " : "", m->last.label);
}

/* Adds the members that `text` names, or all members if `text` is NULL. */
static void match(const json_t *peers, const char *text, struct matches *m)
{
    uint64_t id = 0;
    json_t *peer;
    size_t i;

    json_array_foreach(peers, i, peer)
    {
        const char *at = field_string(peer, "address");
        if (text == NULL || (flags_number(text, 1, INT64_MAX, &id)
                                 ? show_number(peer, "id") == id
                                 : at != NULL && address_matches(at, text))) {
            add(m, peer);
        }
    }
}

/* Members may advertise numeric addresses although their hosts have names. */
static void match_resolved(const json_t *peers, const char *name,
                           struct matches *m)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    char host[NI_MAXHOST];

    if (getaddrinfo(name, NULL, &hints, &found) != 0) {
        return;
    }
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        if (!address_is_repeated(found, a) &&
            getnameinfo(a->ai_addr, a->ai_addrlen, host, sizeof host, NULL, 0,
                        NI_NUMERICHOST) == 0) {
            match(peers, host, m);
        }
    }
    freeaddrinfo(found);
}

static bool has_numeric_address(const json_t *peers)
{
    json_t *peer;
    size_t i;

    json_array_foreach(peers, i, peer)
    {
        const char *at = field_string(peer, "address");
        if (at != NULL &&
            (at[0] == '[' || at[strspn(at, "0123456789.:")] == '\0')) {
            return true;
        }
    }
    return false;
}

static int choose(const json_t *peers, const char *text, struct named_node *out)
{
    struct matches m = {.count = 0};

    match(peers, text, &m);
    if (m.count == 0 && flags_number(text, 1, INT64_MAX, &out->id)) {
        address_label(out->id, NULL, out->label);
        return 0;
    }
    if (m.count == 0 && strchr(text, ':') == NULL &&
        has_numeric_address(peers)) {
        match_resolved(peers, text, &m);
    }
    if (m.count > 1) {
        return cli_fail("%s matches several nodes: %s. Use the node id", text,
                        m.list);
    }
    if (m.count == 0) {
        match(peers, NULL, &m);
        return cli_fail("%s is not a member of the cluster. Members: %s", text,
                        m.count > 0 ? m.list : "none yet");
    }
    *out = m.last;
    return 0;
}

int node_find(const struct call *c, const char *text, struct named_node *out)
{
    json_t *document = http_get(c, "/status?limit=0", false);
    int status = document == NULL
                     ? 1
                     : choose(json_object_get(document, "peers"), text, out);

    json_decref(document);
    return status;
}

/* ---- names for people ---------------------------------------------------- */

const char *node_label(const struct call *c, uint64_t id,
                       char out[NODE_LABEL_BYTES])
{
    struct call quiet = *c;
    json_t *document;

    quiet.quiet = true;
    document = http_get(&quiet, "/status?limit=0", false);
    node_label_in(json_object_get(document, "peers"), id, out);
    json_decref(document);
    return out;
}
