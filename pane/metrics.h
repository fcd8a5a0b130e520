/* Prometheus' text format (HTTP.md lists the metrics). */
#ifndef PANE_METRICS_H
#define PANE_METRICS_H

#include <microhttpd.h>

#include "pane/pane.h"

/* At most o->database_metrics databases get series of their own, those with a
 * problem first. -bind-monitor gets no label that can name a file. */
enum MHD_Result metrics_answer(const struct pane_options *o,
                               struct MHD_Connection *c);

#endif
