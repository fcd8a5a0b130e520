/* A pod is surplus if its ordinal is not below the replica count. It gives up
 * its vote before its node stops, so the remaining pods keep a majority. They
 * remove it once it has disconnected, and so never while it serves requests.
 *
 * A count of 0 changes no member, because all volumes are to be used again. */
#include "cli/scaler_plan.h"

#include <stdlib.h>
#include <string.h>

#include "base/json_fields.h"

#define DIGITS "0123456789"

static bool is_voter(const json_t *peer_or_shard)
{
    return strcmp(field_text(peer_or_shard, "role"), "voter") == 0;
}

static bool is_self(const json_t *peer)
{
    return field_is_true(peer, "self");
}

static bool is_absent(const json_t *peer)
{
    return !is_self(peer) && !field_is_true(peer, "connected");
}

/* Returns the first match in the array `key`, or NULL. */
static const json_t *find(const json_t *status, const char *key,
                          bool (*matches)(const json_t *item))
{
    const json_t *items = json_object_get(status, key);

    for (size_t i = 0; i < json_array_size(items); i++) {
        if (matches(json_array_get(items, i))) {
            return json_array_get(items, i);
        }
    }
    return NULL;
}

/* A pod advertises SET-ORDINAL.DOMAIN:PORT. A member whose address differs from
 * this pod's in more than the ordinal is not part of the StatefulSet. */
static bool is_surplus(const json_t *peer, const json_t *self,
                       uint64_t replicas)
{
    const char *own = field_text(self, "address");
    const char *other = field_text(peer, "address");
    size_t label = strcspn(own, ".:"), set, digits;
    const char *dash = memrchr(own, '-', label);

    if (dash == NULL) {
        return false;
    }
    set = (size_t)(dash + 1 - own);
    digits = strncmp(own, other, set) == 0 ? strspn(other + set, DIGITS) : 0;
    return digits > 0 && strcmp(other + set + digits, own + label) == 0 &&
           strtoull(other + set, NULL, 10) >= replicas;
}

static struct scaler_step step(enum scaler_action action, const json_t *peer)
{
    json_int_t id = field_integer(peer, "id");

    return (struct scaler_step){.action = action, .node = (uint64_t)id};
}

/* Returns true if the majority needs this voter until an absent one returns. */
static bool holds_majority(const json_t *status)
{
    const json_t *peers = json_object_get(status, "peers");
    unsigned voters = 0, present = 0;

    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);

        voters += is_voter(peer);
        present += is_voter(peer) && !is_absent(peer);
    }
    return present < voters && present == voters / 2 + 1;
}

static struct scaler_step plan_stop(const json_t *status, const json_t *self,
                                    uint64_t replicas)
{
    if (!is_voter(self) && find(status, "groups", is_voter) == NULL) {
        return step(SCALER_NOTHING, NULL);
    }
    if (is_surplus(self, self, replicas)) {
        return step(SCALER_DEMOTE, self);
    }
    return step(holds_majority(status) ? SCALER_WAIT : SCALER_NOTHING, NULL);
}

bool scaler_is_idle(const json_t *status)
{
    const json_t *self = find(status, "peers", is_self);

    return self == NULL ||
           (is_voter(self) && find(status, "peers", is_absent) == NULL);
}

struct scaler_step scaler_plan(const json_t *status, uint64_t replicas,
                               bool stopping)
{
    const json_t *peers = json_object_get(status, "peers");
    const json_t *self = find(status, "peers", is_self), *surplus = NULL;

    if (replicas == 0 || self == NULL || field_is_true(self, "leaving")) {
        return step(SCALER_NOTHING, NULL);
    }
    if (stopping) {
        return plan_stop(status, self, replicas);
    }
    if (!is_voter(self) && !is_surplus(self, self, replicas)) {
        return step(SCALER_PROMOTE, self);
    }
    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);

        if (!is_absent(peer) || field_is_true(peer, "leaving") ||
            !is_surplus(peer, self, replicas)) {
            continue;
        }
        if (is_voter(peer)) {
            /* Removing a voter would leave its vote vacant. */
            return step(SCALER_DEMOTE, peer);
        }
        surplus = peer;
    }
    return step(surplus != NULL ? SCALER_REMOVE : SCALER_NOTHING, surplus);
}
