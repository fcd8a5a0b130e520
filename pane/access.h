/* Decides which requests are served (ACCESS.md, "The control pane"). Pure.
 *
 * A request is guarded if it returns rows or changes something. It always needs
 * the key, because a program of any user may fetch URLs for strangers. With
 * AUTH_KEY, all other requests need the key too, and may come from any host.
 * Without it, the node has created a key (key_file.h), and serves only its own
 * host.
 *
 * A browser lets any page send requests to any host. A request is therefore
 * also refused for a name in Host that could have been rebound to this address,
 * or for an Origin of another site. */
#ifndef PANE_ACCESS_H
#define PANE_ACCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/socket.h>

struct access {
    const char *key;       /* It is never empty. */
    bool is_auth_key;      /* The administrator has set `key` in AUTH_KEY. */
    const char *bind_host; /* the host in -bind-pane: a name that is ours */
};

/* Headers as they came; NULL: not there. */
struct access_request {
    const struct sockaddr *client;
    const char *authorization, *host, *origin, *fetch_site;
    const char *key; /* X-Marmot-Key: the key as it is */
    bool changes;    /* something, or only reads */
    bool by_get;     /* a change, as a page could ask for by an image */
    bool guarded;    /* it changes something, or hands out data */
};

enum access_verdict {
    ACCESS_SERVED,
    ACCESS_NO_KEY,       /* 401 */
    ACCESS_NOT_LOOPBACK, /* 403 */
    ACCESS_BAD_HOST,     /* 403 */
    ACCESS_BAD_ORIGIN,   /* 403 */
    ACCESS_NO_FILE_KEY,  /* 403 */
    ACCESS_MONITOR_ONLY, /* 403 */
    ACCESS_BY_GET        /* 403 */
};

enum access_verdict access_check(const struct access *a,
                                 const struct access_request *r);

bool access_has_key(const struct access *a, const struct access_request *r);

/* One line for people; "" when served. */
const char *access_text(enum access_verdict verdict);

/* Do the first `len` bytes of `given` equal `expected`? The time depends on
 * `len` alone. */
bool access_equal(const char *given, size_t len, const char *expected);

/* Decode base64 of any padding; at most `size` bytes. Returns their number, or
 * ERR_CORRUPT or ERR_TOO_BIG. */
int access_base64(const char *text, char *out, size_t size);

#endif
