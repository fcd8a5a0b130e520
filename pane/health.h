/* Shows a set of conditions as the answer of /health and as metrics. */
#ifndef PANE_HEALTH_H
#define PANE_HEALTH_H

#include <jansson.h>

#include "base/buf.h"
#include "pane/pane.h"

/* Returns "leader", "lagging" and so on. */
const char *health_word(enum pane_health status);

/* In both functions, `status` is the result of s->conditions(), which has
 * filled `found`. `s` may be NULL if that status fails /health. */

/* Returns a new value, or NULL when out of memory. */
json_t *health_document(const struct pane_source *s,
                        const struct conditions *found,
                        enum pane_health status);

void health_metrics(const struct pane_source *s, const struct conditions *found,
                    enum pane_health status, struct buf *out);

#endif
