/* A leader's operations: proposals, membership changes and transfers. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/err.h"
#include "base/out_of_memory.h"
#include "consensus/event/raft_code.h"
#include "consensus/event/server.h"

/* Append entries of these payloads, which are taken on success. */
static int submit(struct core *c, unsigned short type,
                  struct payload *const *payloads, unsigned n)
{
    struct raft_entry *entries = must_alloc(n * sizeof *entries);
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {entries, n}};
    int rv;

    for (unsigned i = 0; i < n; i++) {
        entries[i].term = raft_current_term(&c->raft);
        entries[i].type = type;
        entries[i].buf =
            (struct raft_buffer){payloads[i]->bytes, payloads[i]->len};
        entries[i].batch = payloads[i];
    }
    c->submitting = true;
    rv = core_step(c, &event);
    c->submitting = false;
    free(entries);
    return raft_code(rv);
}

int core_propose(struct core *c, struct payload *const *commands, unsigned n)
{
    int rv;

    if (!core_leads(c) || core_is_transferring(c)) {
        return ERR_NOT_LEADER;
    }
    rv = submit(c, RAFT_COMMAND, commands, n);
    core_turn(c);
    return rv;
}

void lead_barrier(struct core *c)
{
    struct payload *nothing = payload_new(must_alloc(8), 8);

    if (submit(c, RAFT_BARRIER, &nothing, 1) != 0) {
        payload_unref(nothing);
        core_fail(c, RAFT_NOMEM); /* On a leader, no other error is possible. */
    }
}

/* ---- members ------------------------------------------------------------- */

/* Builds the configuration after the change. The caller closes it. */
static int changed_members(const struct core *c, raft_id id, int role,
                           struct raft_configuration *out)
{
    char name[24];
    bool found = false;
    int rv = 0;

    raft_configuration_init(out);
    for (unsigned i = 0; i < c->members.n && rv == 0; i++) {
        const struct raft_server *s = &c->members.servers[i];
        found = found || s->id == id;
        if (s->id != id || role >= 0) {
            rv = raft_configuration_add(out, s->id, s->address,
                                        s->id == id ? role : s->role);
        }
    }
    if (rv == 0 && !found && role >= 0) {
        snprintf(name, sizeof name, "%llu", id);
        rv = raft_configuration_add(out, id, name, role);
    }
    return rv;
}

/* The encoder leaves its padding uninitialized. */
static void clear_padding(const struct raft_configuration *conf,
                          struct raft_buffer *buf)
{
    size_t used = 1 + 8; /* format, count */

    for (unsigned i = 0; i < conf->n; i++) {
        used += 8 + strlen(conf->servers[i].address) + 1 + 1;
    }
    memset((uint8_t *)buf->base + used, 0, buf->len - used);
}

/* R7, client.c:121: if C-Raft refuses an entry, the earlier entries of the
 * batch stay in its log. A configuration is therefore submitted alone. */
int core_change(struct core *c, raft_id id, int role)
{
    struct raft_configuration conf;
    struct raft_buffer encoded;
    struct payload *change;
    int rv;

    if (!core_leads(c)) {
        return ERR_NOT_LEADER;
    }
    if (core_is_changing(c) || core_is_transferring(c)) {
        return ERR_BUSY;
    }
    rv = changed_members(c, id, role, &conf);
    if (rv == 0) {
        rv = raft_configuration_encode(&conf, &encoded);
    }
    if (rv == 0) {
        clear_padding(&conf, &encoded);
    }
    raft_configuration_close(&conf);
    if (rv != 0) {
        return raft_code(rv);
    }
    change = payload_new(encoded.base, encoded.len);
    rv = submit(c, RAFT_CHANGE, &change, 1);
    if (rv != 0) {
        payload_unref(change);
    }
    core_turn(c);
    return rv;
}

/* ---- handing over -------------------------------------------------------- */

int core_transfer(struct core *c, raft_id id)
{
    if (!core_leads(c)) {
        return ERR_NOT_LEADER;
    }
    if (core_is_transferring(c)) {
        return ERR_BUSY;
    }
    if (id == c->host->options.node_id || core_role(c, id) != RAFT_VOTER) {
        return ERR_NOT_FOUND;
    }
    c->heir = id;
    c->heir_until = clock_now(c) + c->host->options.election_ms;
    lead_hand_over(c);
    core_turn(c);
    return 0;
}

void lead_hand_over(struct core *c)
{
    struct raft_event event = {.type = RAFT_TRANSFER, .transfer = {c->heir}};

    if (c->heir == 0) {
        return;
    }
    if (!core_leads(c) || clock_now(c) >= c->heir_until) {
        c->heir = 0;
    } else if (rules_may_hand_over(c, c->heir)) {
        c->heir = 0;
        core_step(c, &event);
    }
}
