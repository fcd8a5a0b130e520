/* Creates, revokes and lists the tokens of followers, for the control pane.
 *
 * The pane repeats a step until the request is done. A step first confirms
 * shard 0, so a member that lags neither lists a revoked token nor misses a new
 * one. Except for a revocation, it also confirms the other shards, which have
 * the tenures. It then proposes the change until the table shows it. */
#include <errno.h>
#include <openssl/rand.h>
#include <stdio.h>

#include "base/err.h"
#include "base/log.h"
#include "follow/token_text.h"
#include "node/core/catalog.h"
#include "node/core/features.h"
#include "node/follow/addresses.h"
#include "node/follow/followers.h"
#include "node/follow/tenure.h"
#include "node/sessions/read_index.h"
#include "pane/follow_tokens.h"
#include "replication/lease/lease.h"
#include "wire/features.h"
#include "wire/placement.h"

/* A proposal can be lost, or lose against another change. */
#define PROPOSE_AGAIN_US 250000u

_Static_assert(PANE_TOKEN_TEXT_BYTES >= FOLLOWER_TOKEN_TEXT_BYTES,
               "a request holds any token");

static const struct follower_tokens *live_tokens(const struct node *n)
{
    return &n->group[0].machine.tokens;
}

static bool may_propose_again(struct node *n, struct pane_token_request *r)
{
    uint64_t now = lease_clock_us(&n->env);

    if (now < r->propose_us) {
        return false;
    }
    r->propose_us = now + PROPOSE_AGAIN_US;
    return true;
}

static int propose(struct node *n, struct pane_token_request *r,
                   const struct follower_token *token)
{
    const struct entry_follower_token e = {
        .base = live_tokens(n)->version,
        .revokes = r->action == PANE_TOKEN_REVOKE,
        .token = *token};
    struct buf out;

    r->id = token->id;
    if (may_propose_again(n, r)) {
        buf_init(&out, PACKET_BYTES_MAX);
        (void)entry_encode_follower_token(&e, &out);
        (void)propose_entry(&n->env, 0, &out);
    }
    return ERR_BUSY;
}

/* ---- creating ------------------------------------------------------------ */

static int list_members(struct node *n, uint64_t since_us,
                        struct follower_sources *out, char *why, size_t size)
{
    if (!follower_addresses_list(n, since_us, out) ||
        n->group[0].machine.registry.n == 0) {
        return ERR_BUSY;
    }
    if (out->count == 0) {
        snprintf(why, size,
                 "no member is known to serve followers. Restart the nodes "
                 "with -bind-follow :" FOLLOWER_PORT
                 ", or name the sources with -from");
        return ERR_MISMATCH;
    }
    return 0;
}

static int find_sources(struct node *n, const struct pane_token_request *r,
                        struct follower_sources *out, char *why, size_t size)
{
    if (r->from == NULL) {
        return list_members(n, r->since_us, out, why, size);
    }
    if (!follower_sources_parse(r->from, out)) {
        snprintf(why, size, "-from must be 1 to %u HOST:PORT, with commas",
                 FOLLOWER_SOURCES_MAX);
        return -EINVAL;
    }
    return 0;
}

static int check_names(struct node *n, const struct pane_token_request *r,
                       char *why, size_t size)
{
    struct follower_names names = follower_names_of(r->names);

    if ((r->by_name || !db_name_valid(r->names)) &&
        !features_enabled(n, FEATURE_TENURES)) {
        snprintf(
            why, size,
            "%s version 1.4.0 on every member. Upgrade or start the "
            "members that marmot status shows as older or down",
            r->by_name ? "-by-name needs" : "patterns and several names need");
        return ERR_MISMATCH;
    }
    while (follower_names_next(&names)) {
        if (!follower_name_is_pattern(names.text) &&
            catalog_lookup(n, names.text) == NULL) {
            return catalog_report_unknown(n, "the cluster", names.text, why,
                                          size);
        }
    }
    return 0;
}

static int check_new(struct node *n, const struct pane_token_request *r,
                     char *why, size_t size)
{
    const struct follower_tokens *live = live_tokens(n);

    if (!features_have_base(n)) {
        snprintf(why, size, "the cluster is still starting. Try again");
        return ERR_BUSY;
    }
    if (follower_tokens_find_label(live, r->label) != NULL) {
        snprintf(why, size,
                 "the label %s is in use. Choose another, or run marmot "
                 "follow-token -revoke %s",
                 r->label, r->label);
        return ERR_MISMATCH;
    }
    if (live->count >= FOLLOWER_TOKENS_MAX) {
        snprintf(why, size,
                 "the cluster has %u tokens, which is the limit. Revoke one; "
                 "any number of followers can share a token",
                 FOLLOWER_TOKENS_MAX);
        return ERR_MISMATCH;
    }
    return follower_tenures_confirm(n, r->since_us)
               ? check_names(n, r, why, size)
               : ERR_BUSY;
}

static bool has_shard_without_tenures(const struct node *n)
{
    for (unsigned i = 0; i < n->options->shards; i++) {
        if (features_shard_lacks_tenures(n, i)) {
            return true;
        }
    }
    return false;
}

/* A shard without tenures would let the new token read the next database. */
static int enable_tenures(struct node *n, struct pane_token_request *r)
{
    if (!has_shard_without_tenures(n)) {
        if (r->id == 0) {
            r->propose_us = 0; /* The token's first proposal need not wait. */
        }
        return 0;
    }
    if (may_propose_again(n, r)) {
        for (unsigned i = 0; i < n->options->shards; i++) {
            features_enable_tenures(n, i);
        }
    }
    return ERR_BUSY;
}

/* Each proposal has the request's id and a new key. At most one is accepted. */
static int make_token(const struct node *n, const struct pane_token_request *r,
                      struct follower_token *out)
{
    struct follower_names names = follower_names_of(r->names);

    *out = (struct follower_token){.id = r->id};
    snprintf(out->label, sizeof out->label, "%s", r->label);
    snprintf(out->names, sizeof out->names, "%s", r->names);
    while (follower_names_next(&names)) {
        out->tenures[names.index] =
            r->by_name || follower_name_is_pattern(names.text)
                ? TENURE_ANY
                : follower_tenure_of(n, names.text);
    }
    while (out->id == 0) {
        if (RAND_bytes((uint8_t *)&out->id, sizeof out->id) != 1) {
            return ERR_IO;
        }
    }
    return RAND_bytes(out->key, sizeof out->key) == 1 ? 0 : ERR_IO;
}

static int create(struct node *n, struct pane_token_request *r, char *why,
                  size_t size)
{
    const struct follower_token *stored =
        follower_tokens_find(live_tokens(n), r->id);
    struct follower_sources sources;
    struct follower_token token;
    int rv = find_sources(n, r, &sources, why, size);

    if (rv == 0 && stored != NULL) {
        follower_token_format(stored, &sources, r->text);
        log_info("token_created", "label=%s db=%s", r->label,
                 db_name_valid(r->names) ? r->names : "several");
        return 0;
    }
    if (!follower_label_valid(r->label) || r->names == NULL ||
        !follower_names_valid(r->names)) {
        snprintf(why, size,
                 "a token needs 1 to %u names or patterns, and a label of 1 to "
                 "%d of the characters A-Z a-z 0-9 . _ -",
                 FOLLOWER_NAMES_MAX, FOLLOWER_LABEL_MAX);
        return -EINVAL;
    }
    rv = rv != 0 ? rv : check_new(n, r, why, size);
    rv = rv != 0 ? rv : enable_tenures(n, r);
    rv = rv != 0 ? rv : make_token(n, r, &token);
    return rv != 0 ? rv : propose(n, r, &token);
}

/* ---- requests ------------------------------------------------------------ */

static int revoke_token(struct node *n, struct pane_token_request *r, char *why,
                        size_t size)
{
    const struct follower_token *token =
        r->id == 0 ? follower_tokens_find_label(live_tokens(n), r->label)
                   : follower_tokens_find(live_tokens(n), r->id);

    if (token != NULL) {
        return propose(n, r, token);
    }
    if (r->id == 0) {
        snprintf(why, size,
                 "no token has the label %s; see marmot follow-token -list",
                 r->label);
        return ERR_NOT_FOUND;
    }
    log_info("token_revoked", "label=%s", r->label);
    return 0;
}

int followers_token_step(struct node *n, struct pane_token_request *r,
                         char *why, size_t size)
{
    snprintf(why, size,
             "this node cannot reach a majority of the voters. Check marmot "
             "status, and then marmot follow-token -list");
    if (r->since_us == 0) {
        r->since_us = lease_clock_us(&n->env);
    }
    if (n->stopping || n->groups == NULL ||
        !read_index_confirm(&n->group[0], r->since_us, NULL)) {
        return ERR_BUSY;
    }
    if (r->action == PANE_TOKEN_CREATE) {
        return create(n, r, why, size);
    }
    if (r->action == PANE_TOKEN_REVOKE) {
        return revoke_token(n, r, why, size);
    }
    return follower_tenures_confirm(n, r->since_us) ? 0 : ERR_BUSY;
}

/* A database can have moved since the request was confirmed. */
static const char *state_of(struct node *n, const char *name, uint64_t tenure)
{
    unsigned home = placement_group(name, n->options->shards);

    if (tenure == TENURE_ANY) {
        return follower_name_is_pattern(name) ? "pattern" : "by-name";
    }
    if (!machine_has_tenures(&n->group[home].machine)) {
        return "unbound";
    }
    if (tenure == follower_tenure_of(n, name)) {
        return "active";
    }
    return follower_tenures_confirm(n, 0) ? "ended" : "unknown";
}

void followers_tokens_see(struct node *n,
                          void (*each)(void *arg, const struct pane_token *t),
                          void *arg)
{
    const struct follower_tokens *live = live_tokens(n);

    for (const struct follower_token *t = live->all;
         t != NULL && t < live->all + live->count; t++) {
        struct follower_names names = follower_names_of(t->names);

        while (follower_names_next(&names)) {
            each(arg, &(struct pane_token){
                          t->label, names.text,
                          state_of(n, names.text, t->tenures[names.index])});
        }
    }
}
