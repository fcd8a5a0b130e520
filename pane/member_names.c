#include "pane/member_names.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_fields.h"

static const char *address_of(const json_t *peers, uint64_t id)
{
    json_t *peer;
    size_t i;

    json_array_foreach(peers, i, peer)
    {
        if ((uint64_t)field_integer(peer, "id") == id) {
            return field_string(peer, "address");
        }
    }
    return NULL;
}

const char *node_label_in(const json_t *peers, uint64_t id,
                          char out[NODE_LABEL_BYTES])
{
    return address_label(id, address_of(peers, id), out);
}

/* Writes "" without an address. A numeric address has no domain. */
static void host_of(const char *address, bool with_domain,
                    char out[ADDRESS_MAX])
{
    (void)address_split(address != NULL ? address : "", out);
    if (!with_domain && strchr(out, ':') == NULL &&
        out[strspn(out, "0123456789.")] != '\0') {
        out[strcspn(out, ".")] = '\0';
    }
}

static bool has_own_host(const json_t *peers, uint64_t id, bool with_domain,
                         char out[ADDRESS_MAX])
{
    char other[ADDRESS_MAX];
    unsigned count = 0;
    json_t *peer;
    size_t i;

    host_of(address_of(peers, id), with_domain, out);
    json_array_foreach(peers, i, peer)
    {
        host_of(field_string(peer, "address"), with_domain, other);
        count += strcmp(other, out) == 0;
    }
    return out[0] != '\0' && count == 1;
}

const char *node_cell(const json_t *peers, uint64_t id,
                      char out[NODE_LABEL_BYTES])
{
    if (id == 0) {
        snprintf(out, NODE_LABEL_BYTES, "-");
    } else if (!has_own_host(peers, id, false, out) &&
               !has_own_host(peers, id, true, out)) {
        snprintf(out, NODE_LABEL_BYTES, "%" PRIu64, id);
    }
    return out;
}
