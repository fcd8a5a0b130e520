/* The flags that locate other nodes: -join, and -peers, which replaces all
 * flags that would differ between hosts. */
#include <stdio.h>
#include <string.h>

#include "node/options/peer_addresses.h"
#include "node/options/values.h"

#define EXPECT_DEFAULT 3u

int options_take_join(struct parse *p, const char *text)
{
    struct options *o = p->o;
    char copy[sizeof o->join], address[ADDRESS_MAX];
    char *rest = copy, *one;
    size_t len = 0;
    bool fits = snprintf(copy, sizeof copy, "%s", text) < (int)sizeof copy;

    while (fits && (one = strsep(&rest, ",")) != NULL) {
        if (*one == '\0') {
            continue;
        }
        if (options_copy_address(p, "join", one, PEER_PORT, address) != 0) {
            return -1;
        }
        len += (size_t)snprintf(o->join + len, sizeof o->join - len, "%s%s",
                                len > 0 ? "," : "", address);
        fits = len < sizeof o->join;
    }
    return fits ? 0 : options_bad(p, "-join: too many addresses");
}

int options_take_peers(struct parse *p, const char *text)
{
    struct options *o = p->o;
    char wrong[ADDRESS_MAX];

    if (strlen(text) >= sizeof o->peers) {
        return options_bad(p, "-peers: too many names");
    }
    if (!peer_addresses_valid(text, wrong, sizeof wrong)) {
        return options_bad(
            p,
            "-peers %s: must be NAME, NAME:PORT, ADDRESS:PORT or "
            "_service._tcp.NAME",
            wrong);
    }
    snprintf(o->peers, sizeof o->peers, "%s", text);
    return 0;
}

int options_check_peers(struct parse *p)
{
    struct options *o = p->o;

    if (o->peers[0] == '\0') {
        return o->expect_given || o->rejoin
                   ? options_bad(p, "-%s applies only to -peers: add -peers",
                                 o->rejoin ? "rejoin" : "expect")
                   : 0;
    }
    if (o->node_id != 0 || o->n_members > 0 || o->join[0] != '\0') {
        return options_bad(
            p,
            "-peers excludes -node-id, -bootstrap and -join. Remove them: with "
            "-peers, a node finds the cluster and receives its id");
    }
    if (o->expect == 0) {
        o->only_joins = o->expect_given;
        o->expect = EXPECT_DEFAULT;
    }
    return 0;
}

const char *options_rejoin_advice(const struct options *o)
{
    return o->peers[0] != '\0' ? "an empty -raft-path"
                               : "an empty -raft-path and -join";
}
