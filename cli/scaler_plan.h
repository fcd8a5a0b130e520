/* The decisions of `marmot scaler`, as a pure function of the node's status. */
#ifndef CLI_SCALER_PLAN_H
#define CLI_SCALER_PLAN_H

#include <jansson.h>
#include <stdint.h>

enum scaler_action {
    SCALER_NOTHING,
    SCALER_WAIT, /* The node must not stop yet. */
    SCALER_PROMOTE,
    SCALER_DEMOTE,
    SCALER_REMOVE
};

struct scaler_step {
    enum scaler_action action;
    uint64_t node;
};

/* Returns true if a running pod has nothing to do with any replica count. */
bool scaler_is_idle(const json_t *status);

/* Returns the next step for a StatefulSet of `replicas` pods. With `stopping`,
 * SCALER_NOTHING means that the node may stop. */
struct scaler_step scaler_plan(const json_t *status, uint64_t replicas,
                               bool stopping);

#endif
