/* What the pane serves while its node is still looking for a cluster. */
#ifndef PANE_WAITING_H
#define PANE_WAITING_H

#include <microhttpd.h>

#include "pane/pane.h"
#include "pane/route.h"

enum MHD_Result waiting_serve(const struct pane_options *o,
                              struct MHD_Connection *c, const struct route *r,
                              const struct pane_waiting *w);

#endif
