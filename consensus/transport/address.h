/* Addresses of nodes: "host:port", "1.2.3.4:port", "[v6]:port".
 *
 * Literals are converted at once; names are looked up on a detached
 * thread, or blocking where nothing else can happen yet (at start). */
#ifndef CONSENSUS_TRANSPORT_ADDRESS_H
#define CONSENSUS_TRANSPORT_ADDRESS_H

#include <sys/socket.h>
#include <uv.h>

#include "base/limits.h"
#include "consensus/transport/detached.h"

/* Addresses of one name that are tried; more are ignored. */
#define ADDRESS_FOUND_MAX 8

struct address {
    char host[ADDRESS_MAX]; /* without brackets */
    char port[6];           /* "1".."65535" */
};

/* Returns 0, or -EINVAL and *out untouched. */
int address_parse(const char *text, struct address *out);

/* Returns 0, or -EINVAL when the host is a name; *out is untouched then. */
int address_literal(const struct address *a, struct sockaddr_storage *out);

/* All addresses of a literal or a name, blocking. Returns 0, -EADDRNOTAVAIL
 * when the name is not known, or -ENOMEM. */
int address_resolve(const struct address *a,
                    struct sockaddr_storage out[ADDRESS_FOUND_MAX],
                    unsigned *count);

/* On failure, `count` is 0 and `status` is a code for gai_strerror(). */
typedef void (*lookup_done)(void *data, int status,
                            const struct sockaddr_storage *found,
                            unsigned count);

/* Looks a name up, and calls back once from the loop, unless detached_forget()
 * comes first. Returns 0 or -errno. */
int lookup_start(uv_loop_t *loop, const struct address *a, lookup_done done,
                 void *data, struct detached **out);

/* "1.2.3.4:port" or "[v6]:port"; "?" when it is neither. */
void address_text(const struct sockaddr_storage *a, char *out, size_t size);

#endif
