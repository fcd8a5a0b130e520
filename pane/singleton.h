/* The singleton roles in /health, /status and /metrics, and the routes that
 * change them. */
#ifndef PANE_SINGLETON_H
#define PANE_SINGLETON_H

#include <jansson.h>
#include <microhttpd.h>

#include "base/buf.h"
#include "pane/pane.h"
#include "pane/route.h"

/* Returns JSON null if the database has never had a singleton. */
json_t *singleton_json(const struct pane_singleton *role);

enum MHD_Result singleton_answer_health(const struct pane_options *o,
                                        struct MHD_Connection *c,
                                        const char *name);
enum MHD_Result singleton_answer_change(const struct pane_source *s,
                                        struct MHD_Connection *c,
                                        const struct route *route);

/* Returns the array `singletons` of /status. */
json_t *singletons_json(const struct pane_source *s);
/* Returns the array `moves` of /status. */
json_t *role_moves_json(const struct pane_source *s);

void singleton_metrics(const struct pane_source *s, struct buf *out);

#endif
