#include "node/options/peer_addresses.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netdb.h>
#include <resolv.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/addresses.h"
#include "consensus/transport/address.h"

#define ANSWER_BYTES 65536

/* ---- one element --------------------------------------------------------- */

static bool is_service(const char *element)
{
    return element[0] == '_';
}

static bool parse(const char *element, struct address *out)
{
    char with_port[ADDRESS_MAX];

    return address_with_port(element, PEER_PORT, with_port) &&
           address_parse(with_port, out) == 0;
}

bool peer_addresses_valid(const char *list, char *wrong, size_t size)
{
    char copy[PEER_LIST_BYTES], *rest = copy, *one;
    struct address ignored;
    unsigned n = 0;

    snprintf(copy, sizeof copy, "%s", list);
    while ((one = strsep(&rest, ",")) != NULL) {
        if (*one != '\0' && (!parse(one, &ignored) ||
                             (is_service(one) && strchr(one, ':') != NULL))) {
            snprintf(wrong, size, "%s", one);
            return false;
        }
        n += *one != '\0';
    }
    snprintf(wrong, size, "%s", list);
    return n > 0;
}

bool peer_addresses_has(const char *list, const char *address)
{
    char copy[PEER_LIST_BYTES], with_port[ADDRESS_MAX], *rest = copy, *one;

    snprintf(copy, sizeof copy, "%s", list);
    while ((one = strsep(&rest, ",")) != NULL) {
        if (address_with_port(one, PEER_PORT, with_port) &&
            strcasecmp(with_port, address) == 0) {
            return true;
        }
    }
    return false;
}

unsigned peer_addresses_position(const char *list, const char *address)
{
    char copy[PEER_LIST_BYTES], with_port[ADDRESS_MAX], *rest = copy, *one;

    snprintf(copy, sizeof copy, "%s", list);
    for (unsigned i = 0; i < NODES_MAX && (one = strsep(&rest, ",")) != NULL;
         i++) {
        if (address_with_port(one, PEER_PORT, with_port) &&
            address_matches(address, with_port)) {
            return i;
        }
    }
    return NODES_MAX;
}

/* ---- looking up ---------------------------------------------------------- */

_Static_assert(NODES_MAX <= 64, "a set of addresses is one word");

/* Returns the bit of the address, or 0 if the list is full. */
static uint64_t add(struct peer_addresses *out, const struct addrinfo *found)
{
    struct sockaddr_storage at;

    memset(&at, 0, sizeof at);
    memcpy(&at, found->ai_addr, found->ai_addrlen);
    for (unsigned i = 0; i < out->n; i++) {
        if (memcmp(&out->at[i], &at, sizeof at) == 0) {
            return UINT64_C(1) << i;
        }
    }
    if (out->n == NODES_MAX) {
        return 0;
    }
    out->at[out->n] = at;
    return UINT64_C(1) << out->n++;
}

static void add_host(struct peer_addresses *out, const struct address *a,
                     uint64_t addresses)
{
    struct peer_host host = {.addresses = addresses};
    bool plain = strcmp(a->port, PEER_PORT) == 0;
    bool brackets = !plain && strchr(a->host, ':') != NULL;

    snprintf(host.name, sizeof host.name, "%s%.240s%s%s%s", brackets ? "[" : "",
             a->host, brackets ? "]" : "", plain ? "" : ":",
             plain ? "" : a->port);
    for (unsigned i = 0; i < out->n_hosts; i++) {
        if (strcmp(out->hosts[i].name, host.name) == 0) {
            return;
        }
    }
    if (out->n_hosts < NODES_MAX) {
        out->hosts[out->n_hosts++] = host;
    }
}

static void find_addresses(const struct address *a, struct peer_addresses *out)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    int rc = getaddrinfo(a->host, a->port, &hints, &found);
    uint64_t addresses = 0;

    if (rc != 0) {
        snprintf(out->why, sizeof out->why, "%.100s: %s", a->host,
                 gai_strerror(rc));
        out->all = out->all && (rc == EAI_NONAME || rc == EAI_NODATA);
        add_host(out, a, 0);
        return;
    }
    for (const struct addrinfo *one = found; one != NULL; one = one->ai_next) {
        addresses |= add(out, one);
    }
    add_host(out, a, addresses);
    freeaddrinfo(found);
}

/* An SRV record has a priority, weight, port and host (RFC 2782). Discovery
 * queries every host, so it ignores the priority and the weight. */
static void take_service(ns_msg *answer, int i, struct peer_addresses *out)
{
    struct address a;
    ns_rr record;

    if (ns_parserr(answer, ns_s_an, i, &record) != 0 ||
        ns_rr_type(record) != ns_t_srv || ns_rr_rdlen(record) < 7 ||
        ns_name_uncompress(ns_msg_base(*answer), ns_msg_end(*answer),
                           ns_rr_rdata(record) + 6, a.host,
                           sizeof a.host) < 0) {
        return;
    }
    snprintf(a.port, sizeof a.port, "%u", ns_get16(ns_rr_rdata(record) + 4));
    find_addresses(&a, out);
}

static void find_service(const char *name, const struct sockaddr_in *dns,
                         struct peer_addresses *out)
{
    unsigned char bytes[ANSWER_BYTES];
    struct __res_state state;
    ns_msg answer;
    int len = -1;

    memset(&state, 0, sizeof state);
    if (res_ninit(&state) == 0) {
        if (dns != NULL) {
            state.nscount = 1;
            state.nsaddr_list[0] = *dns;
        }
        len = res_nsearch(&state, name, ns_c_in, ns_t_srv, bytes, sizeof bytes);
    }
    if (len < 0 || ns_initparse(bytes, len, &answer) != 0) {
        int rc = state.res_h_errno;
        snprintf(out->why, sizeof out->why, "%.100s: %s", name, hstrerror(rc));
        out->all = out->all && (rc == HOST_NOT_FOUND || rc == NO_DATA);
    } else {
        for (int i = 0; i < ns_msg_count(answer, ns_s_an); i++) {
            take_service(&answer, i, out);
        }
    }
    res_nclose(&state);
}

void peer_addresses_find(const char *list, const struct sockaddr_in *dns,
                         struct peer_addresses *out)
{
    char copy[PEER_LIST_BYTES], *rest = copy, *one;
    struct address a;

    memset(out, 0, sizeof *out);
    out->all = true;
    snprintf(copy, sizeof copy, "%s", list);
    while ((one = strsep(&rest, ",")) != NULL) {
        if (is_service(one) && strchr(one, ':') == NULL) {
            find_service(one, dns, out);
        } else if (parse(one, &a)) {
            find_addresses(&a, out);
        }
    }
}

bool peer_addresses_overlap(const struct peer_addresses *a,
                            const struct peer_addresses *b)
{
    for (unsigned i = 0; i < a->n; i++) {
        for (unsigned k = 0; k < b->n; k++) {
            if (memcmp(&a->at[i], &b->at[k], sizeof a->at[i]) == 0) {
                return true;
            }
        }
    }
    return false;
}

void peer_addresses_missing(const struct peer_addresses *p, uint64_t answered,
                            char *out, size_t size)
{
    size_t len = 0;

    out[0] = '\0';
    for (unsigned i = 0; i < p->n_hosts; i++) {
        const struct peer_host *host = &p->hosts[i];
        if ((host->addresses & answered) == 0 &&
            len + strlen(host->name) + 2 < size) {
            len += (size_t)snprintf(out + len, size - len, "%s%s",
                                    len > 0 ? "," : "", host->name);
        }
    }
}
