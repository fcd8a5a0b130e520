/* /health?age=MS: a node is healthy only if its files are that recent. */
#ifndef PANE_HEALTH_AGE_H
#define PANE_HEALTH_AGE_H

#include <jansson.h>

#include "pane/server_internal.h"

struct age_check;

/* Answers a request whose health without regard to age is `status` and
 * `health`, which is taken. If the node first has to ask its leaders, the
 * request is suspended for half a second at most, and then served again with
 * the same *state, which starts as NULL. */
enum MHD_Result health_age_serve(struct pane *p, struct MHD_Connection *c,
                                 unsigned status, json_t *health,
                                 struct age_check **state);

/* `state` may be NULL. */
void health_age_free(struct age_check *state);

#endif
