/* The routes that create, revoke and list the tokens of followers. */
#ifndef PANE_FOLLOW_TOKENS_H
#define PANE_FOLLOW_TOKENS_H

#include <microhttpd.h>
#include <stdint.h>

#define PANE_TOKEN_TEXT_BYTES 4608

struct pane;
struct route;

/* One name or pattern of a token. */
struct pane_token {
    const char *label, *database, *state;
};

struct pane_token_request {
    enum { PANE_TOKEN_LIST, PANE_TOKEN_CREATE, PANE_TOKEN_REVOKE } action;
    const char *label;
    /* These may be NULL. Line feeds separate the names and patterns. */
    const char *names, *from;
    bool by_name; /* The token reads every database that gets the name. */
    /* The node keeps its progress here. They begin as 0. */
    uint64_t since_us, propose_us, id;
    char text[PANE_TOKEN_TEXT_BYTES]; /* The token that was created. */
};

/* The request is suspended until the node has its result, and is then served
 * again with the same *state, which starts as NULL. */
struct token_call;
enum MHD_Result follow_tokens_serve(struct pane *p, struct MHD_Connection *c,
                                    const struct route *r,
                                    struct token_call **state);
/* `state` may be NULL. */
void follow_tokens_free(struct token_call *state);

#endif
