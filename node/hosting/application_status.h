/* The applications in /health and /status (node/hosting/applications.h). */
#ifndef NODE_HOSTING_APPLICATION_STATUS_H
#define NODE_HOSTING_APPLICATION_STATUS_H

#include "node/node.h"
#include "pane/pane.h"

/* This is pane_source.applications. */
void application_list(struct node *n,
                      void (*each)(void *arg, const struct pane_application *a),
                      void *arg);

void application_conditions(struct node *n, struct conditions *found);

#endif
