/* The singleton role in the control pane: /health?singleton=DB, /switchover/DB,
 * and the key `singleton` of a database in /status. */
#ifndef PANE_SINGLETON_H
#define PANE_SINGLETON_H

#include <jansson.h>
#include <microhttpd.h>

#include "pane/pane.h"

/* Returns JSON null if the database has never had a singleton. */
json_t *singleton_json(const struct pane_singleton *role);

enum MHD_Result singleton_answer_health(const struct pane_options *o,
                                        struct MHD_Connection *c,
                                        const char *name);
enum MHD_Result singleton_answer_switchover(const struct pane_source *s,
                                            struct MHD_Connection *c,
                                            const char *name);

#endif
