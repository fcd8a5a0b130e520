/* An exchange is one request to the control pane through libcurl, with its key.
 *
 * The first attempt has only $AUTH_KEY, in the form that base/auth_key.h gives.
 * A refusal has no effect on the node, so the request is repeated once if the
 * refusal leads to a key (cli/node_key.h). Before the second attempt writes to
 * its connection, the kernel is asked for the user at the other end. */
#ifndef CLI_EXCHANGE_H
#define CLI_EXCHANGE_H

#include <curl/curl.h>
#include <limits.h>

#include "base/buf.h"
#include "base/limits.h"
#include "cli/node_key.h"

#define EXCHANGE_URL_BYTES (2 * ADDRESS_MAX + 256 + 3 * PATH_MAX)
/* libcurl connects to one address of each family at a time. */
#define EXCHANGE_SOCKETS 8u

struct exchange {
    const struct call *call;
    CURL *curl;
    char url[EXCHANGE_URL_BYTES];
    struct buf body; /* For a stream, this is only the body of a refusal. */
    CURLcode result;
    long status;
    struct node_key key; /* Its text is empty until a refusal leads to it. */
    char key_error[PATH_MAX + 512]; /* Why no key was sent; or it is empty. */
    int sockets[EXCHANGE_SOCKETS];  /* libcurl has opened these last. */
    unsigned n_sockets;
};

/* Prepares a GET, which the caller can change through x->curl. Returns false if
 * memory is short. The caller closes the exchange in any case. */
bool exchange_init(struct exchange *x, const struct call *c, const char *path);

/* Sets x->result and x->status. */
void exchange_run(struct exchange *x);

/* Connects without a request, and returns as http_find_user(). */
int exchange_find_user(struct exchange *x, uid_t *out);

/* Returns the body as a new document, or NULL. */
json_t *exchange_parse_body(const struct exchange *x);

/* Prints why the answer is not the wanted one, unless the call is quiet. */
void exchange_explain(const struct exchange *x);

void exchange_close(struct exchange *x);

#endif
