/* Shows a set of conditions as the answer of /health and as metrics. */
#ifndef PANE_HEALTH_H
#define PANE_HEALTH_H

#include <jansson.h>
#include <microhttpd.h>

#include "base/buf.h"
#include "pane/pane.h"

/* -bind-monitor shows this in place of a reason. */
#define HEALTH_PRIVATE_REASON "run marmot status on that host for the reason"

/* Returns "leader", "lagging" and so on. */
const char *health_word(enum pane_health status);

/* In both functions, `status` is the result of s->conditions(), which has
 * filled `found`. `s` may be NULL if that status fails /health. */

/* Returns a new value, or NULL when out of memory. */
json_t *health_document(const struct pane_source *s,
                        const struct conditions *found,
                        enum pane_health status);

/* Sends an answer of /health, and takes `health`. Messages can name private
 * files, so -bind-monitor gets only fixed texts, such as a condition's cause.
 */
enum MHD_Result health_answer(const struct pane_options *o,
                              struct MHD_Connection *c, unsigned status,
                              json_t *health);

void health_metrics(const struct pane_source *s, const struct conditions *found,
                    enum pane_health status, struct buf *out);

#endif
