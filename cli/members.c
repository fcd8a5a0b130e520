/* marmot remove, promote and demote: request a change of membership, then wait
 * until all shards have made it. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/flags.h"
#include "base/limits.h"
#include "cli/internal.h"
#include "cli/node_name.h"
#include "cli/question.h"

#define POLL_MS 200
#define PROGRESS_MS 5000u
#define PATIENCE_MS 60000u

enum step { STEP_DONE, STEP_PENDING, STEP_FAILED };

struct change {
    struct call call;
    const char *command;
    struct named_node node;
    char path[64]; /* The change is requested with a POST to this path. */
    /* A removal was last requested in this term of shard 0. */
    uint64_t term;
    bool committed; /* The status has shown the node as leaving. */
};

static int fail_usage(const char *command, const char *arguments)
{
    cli_fail(
        "usage: marmot %s %s (a node id or a host name from marmot status)",
        command, arguments);
    return 2;
}

/* Completes a change that has its call, its command and its node. */
static void prepare(struct change *change)
{
    const struct call *c = &change->call;

    /* The node defers the change until a standby has taken over. */
    if (strcmp(change->command, "promote") != 0 &&
        singleton_runs_on(c, change->node.id)) {
        change->call.retry_ms = singleton_handover_ms(c);
    }
    snprintf(change->path, sizeof change->path, "/%s/node/%" PRIu64 "%s",
             change->command, change->node.id,
             call_has(c, "yes") ? "?yes=1" : "");
}

static enum step wait_for(struct change *change,
                          enum step (*poll)(struct change *change))
{
    struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};
    uint64_t begun = clock_ms(), reported = begun;
    enum step step;

    while ((step = poll(change)) == STEP_PENDING &&
           clock_ms() - begun < PATIENCE_MS) {
        if (!change->call.json && clock_ms() - reported >= PROGRESS_MS) {
            reported = clock_ms();
            fprintf(stderr, "%s %s: in progress for %" PRIu64 " s\n",
                    change->command, change->node.label,
                    (reported - begun) / 1000);
        }
        nanosleep(&pause, NULL);
    }
    return step;
}

/* ---- remove -------------------------------------------------------------- */

static uint64_t of_shard_0(json_t *status, const char *key)
{
    return show_number(json_array_get(json_object_get(status, "groups"), 0),
                       key);
}

static const json_t *find_peer(const json_t *status, uint64_t id)
{
    const json_t *peer;
    size_t i;

    json_array_foreach(json_object_get(status, "peers"), i, peer)
    {
        if (show_number(peer, "id") == id) {
            return peer;
        }
    }
    return NULL;
}

static bool is_running(const json_t *status, uint64_t id)
{
    const json_t *peer = find_peer(status, id);

    return json_is_true(json_object_get(peer, "connected")) ||
           json_is_true(json_object_get(peer, "self"));
}

static bool is_replica(const json_t *status, uint64_t id)
{
    char room[32];

    return strcmp(show_text(find_peer(status, id), "role", room), "replica") ==
           0;
}

/* The answer does not replace -yes, which also accepts lost transactions. */
static bool is_confirmed(const struct change *change, const json_t *status)
{
    if (call_has(&change->call, "yes") || !question_has_terminal() ||
        !is_running(status, change->node.id) ||
        question_ask("%s is running. To return after a removal, it must be "
                     "reset. Remove it from the cluster?",
                     change->node.label)) {
        return true;
    }
    cli_fail("%s was not removed", change->node.label);
    return false;
}

static bool request_removal(struct change *change, json_t *status)
{
    json_t *answer = http_post(&change->call, change->path);
    bool accepted = answer != NULL;

    change->term = of_shard_0(status, "term");
    json_decref(answer);
    return accepted;
}

/* An election can lose the proposal. There is no other reason to repeat the
 * request, which could hit a new node that has joined with the same id. */
static bool may_be_lost(const struct change *change, json_t *status)
{
    return !change->committed && of_shard_0(status, "leader") != 0 &&
           of_shard_0(status, "term") != change->term;
}

static enum step poll_removal(struct change *change)
{
    json_t *document = http_get(&change->call, "/status?limit=0", false);
    enum step step = document == NULL ? STEP_FAILED : STEP_DONE;
    bool stays = false;
    json_t *peer;
    size_t i;

    json_array_foreach(json_object_get(document, "peers"), i, peer)
    {
        if (show_number(peer, "id") == change->node.id) {
            step = STEP_PENDING;
            change->committed |= json_is_true(json_object_get(peer, "leaving"));
        }
        if (json_is_true(json_object_get(peer, "self"))) {
            stays = !json_is_true(json_object_get(peer, "leaving"));
        }
    }
    if (step == STEP_PENDING && stays && may_be_lost(change, document) &&
        !request_removal(change, document)) {
        step = STEP_FAILED;
    }
    json_decref(document);
    if (step == STEP_PENDING && !stays) {
        cli_fail(
            "cannot confirm the removal of %s: the node that you asked "
            "has left the cluster, or is leaving it. Run marmot status on "
            "another node",
            change->node.label);
        return STEP_FAILED;
    }
    return step;
}

static bool await_removal(struct change *change)
{
    enum step step = wait_for(change, poll_removal);

    if (step == STEP_PENDING && !change->committed) {
        cli_fail(
            "the cluster has not agreed to remove %s after %u s. Check marmot "
            "status, and repeat the command",
            change->node.label, PATIENCE_MS / 1000);
    } else if (step == STEP_PENDING) {
        cli_fail(
            "%s is still being removed after %u s. A program there may have a "
            "write transaction open, a shard may need its vote or have no "
            "leader, or this node may have lost contact with the cluster. The "
            "removal continues; follow it with marmot status",
            change->node.label, PATIENCE_MS / 1000);
    } else if (step == STEP_DONE && change->call.json) {
        printf("{\"removed\": %" PRIu64 "}\n", change->node.id);
    } else if (step == STEP_DONE) {
        printf("%s is no longer a member. Stop it if it is running.\n",
               change->node.label);
    }
    return step == STEP_DONE;
}

struct removals {
    struct change each[NODES_MAX];
    unsigned count;
};

static void add_removal(struct removals *all, const struct call *c,
                        const struct named_node *node)
{
    for (unsigned i = 0; i < all->count; i++) {
        if (all->each[i].node.id == node->id) {
            return;
        }
    }
    all->each[all->count++] =
        (struct change){.call = *c, .command = "remove", .node = *node};
}

/* Returns 0, or the exit status. */
static int select_named(const struct call *c, const json_t *status,
                        struct removals *all)
{
    for (int i = 0; i < c->argc; i++) {
        struct named_node node;

        if (node_find(c, c->argv[i], &node) != 0) {
            return 1;
        }
        if (c->argc > 1 && find_peer(status, node.id) == NULL) {
            return cli_fail(
                "%s is not a member, so no node was removed. Repeat the "
                "command without it",
                node.label);
        }
        add_removal(all, c, &node);
    }
    return 0;
}

/* A member that the node has never heard is down at least since its start. */
static double seconds_down(const json_t *status, const json_t *peer)
{
    const json_t *silent = json_object_get(peer, "silent_seconds");

    return json_number_value(
        json_is_number(silent)
            ? silent
            : json_object_get(json_object_get(status, "node"),
                              "uptime_seconds"));
}

/* Only a voter's word counts, because replicas need not reach each other.
 * Returns 0, or the exit status. */
static int select_down(const struct call *c, const json_t *status,
                       uint64_t down_s, struct removals *all)
{
    const json_t *peers = json_object_get(status, "peers"), *peer;
    size_t i;

    if (is_replica(status,
                   show_number(json_object_get(status, "node"), "id"))) {
        return cli_fail(
            "a replica cannot tell which other replicas are down. Run the "
            "command on a voter");
    }
    json_array_foreach(peers, i, peer)
    {
        struct named_node node = {.id = show_number(peer, "id")};

        if (i < NODES_MAX && is_replica(status, node.id) &&
            !is_running(status, node.id) &&
            seconds_down(status, peer) >= (double)down_s) {
            node_label_in(peers, node.id, node.label);
            add_removal(all, c, &node);
        }
    }
    if (all->count == 0 && !c->json) {
        printf("No replica has been down for %s, as far as this node knows.\n",
               call_value(c, "down-for"));
    }
    return 0;
}

/* Replicas are removed together. A voter has left before the next request,
 * because the node checks each request against the present majority. */
static bool remove_all(struct removals *all, json_t *status)
{
    unsigned requested = 0, awaited = 0;
    bool done = true;

    for (unsigned i = 0; i < all->count; i++) {
        if (!is_confirmed(&all->each[i], status)) {
            return false;
        }
    }
    while (done && awaited < all->count) {
        struct change *next = &all->each[requested];

        prepare(next);
        done = request_removal(next, status);
        requested += done;
        if (done && requested < all->count &&
            is_replica(status, next->node.id)) {
            continue;
        }
        while (awaited < requested) {
            if (!await_removal(&all->each[awaited++])) {
                return false;
            }
        }
    }
    return done;
}

static bool has_valid_names(const struct call *c)
{
    for (int i = 0; i < c->argc; i++) {
        if (!node_name_valid(c->argv[i])) {
            return false;
        }
    }
    return c->argc <= NODES_MAX;
}

int members_remove(const struct call *c)
{
    static struct removals all;
    const char *down_for = call_value(c, "down-for");
    uint64_t down_s = 0;
    json_t *before;
    int status;

    if ((c->argc == 0) == (down_for == NULL) || !has_valid_names(c)) {
        return fail_usage("remove", "NODE...");
    }
    if (down_for != NULL &&
        !flags_duration(down_for, 1000, 1, UINT32_MAX, &down_s)) {
        cli_fail("-down-for %s: give a duration such as 30s, 10m or 1d",
                 down_for);
        return 2;
    }
    before = http_get(c, "/status?limit=0", false);
    if (before == NULL) {
        return 1;
    }
    status = down_for != NULL ? select_down(c, before, down_s, &all)
                              : select_named(c, before, &all);
    status = status != 0 ? status : !remove_all(&all, before);
    json_decref(before);
    return status;
}

/* ---- promote and demote -------------------------------------------------- */

/* The request is idempotent. Repeating it also replaces a lost proposal. */
static enum step poll_role(struct change *change)
{
    json_t *answer = http_post(&change->call, change->path);
    enum step step = answer == NULL                            ? STEP_FAILED
                     : show_number(answer, "shards_left") == 0 ? STEP_DONE
                                                               : STEP_PENDING;

    json_decref(answer);
    return step;
}

static int change_role(const struct call *c, const char *command,
                       const char *role)
{
    struct change change = {.call = *c, .command = command};
    enum step step;

    if (c->argc != 1 || !node_name_valid(c->argv[0])) {
        return fail_usage(command, "NODE");
    }
    if (node_find(c, c->argv[0], &change.node) != 0) {
        return 1;
    }
    prepare(&change);
    step = wait_for(&change, poll_role);
    if (step == STEP_PENDING) {
        cli_fail(
            "%s is not a %s in all shards after %u s. A node may be down or "
            "still catching up, or a shard may have no leader. The change "
            "continues; repeat the command to wait for it",
            change.node.label, role, PATIENCE_MS / 1000);
    } else if (step == STEP_DONE && c->json) {
        printf("{\"node\": %" PRIu64 ", \"role\": \"%s\"}\n", change.node.id,
               role);
    } else if (step == STEP_DONE) {
        printf("%s is a %s.\n", change.node.label, role);
    }
    return step != STEP_DONE;
}

int members_promote(const struct call *c)
{
    return change_role(c, "promote", "voter");
}

int members_demote(const struct call *c)
{
    return change_role(c, "demote", "replica");
}
