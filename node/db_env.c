/* The world of the deciding parts: the groups, the loop and the clock. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/err.h"
#include "node/archive/archiver.h"
#include "node/changes/changes.h"
#include "node/cluster/in_step.h"
#include "node/copy/applier.h"
#include "node/copy/scrub.h"
#include "node/core/features.h"
#include "node/core/send.h"
#include "node/core/work.h"
#include "node/directory/location.h"
#include "node/hosting/files_barrier.h"
#include "node/hosting/singleton_fence.h"
#include "node/large/large.h"
#include "node/sessions/drain.h"
#include "node/sessions/outcome_query.h"
#include "node/sessions/program.h"
#include "node/sessions/server.h"

static uint64_t env_now(void *data)
{
    (void)data;
    return clock_us();
}

static bool env_path_is_outdated(void *data, const struct database *db)
{
    return location_is_outdated(data, db);
}

static bool env_reads_patches(void *data)
{
    return features_have_base(data);
}

static bool env_restores_deleted(void *data)
{
    const struct node *n = data;

    return n->n_members > 1;
}

static uint64_t env_lease_now(void *data)
{
    (void)data;
    return clock_boot_us();
}

static int env_propose(void *data, unsigned group, struct payload *entry)
{
    struct node *n = data;

    if (n->groups == NULL) {
        payload_unref(entry);
        return ERR_NO_LEADER;
    }
    return groups_propose(n->groups, group, entry);
}

struct resting {
    uv_work_t work;
    struct payload *entry;
    const char *folder;
};

static void run_rest(uv_work_t *work)
{
    struct resting *r = work->data;

    payload_rest(r->entry, r->folder);
}

static void rest_done(uv_work_t *work, int status)
{
    struct resting *r = work->data;

    (void)status;
    payload_unref(r->entry);
    free(r);
}

static void env_rest(void *data, struct payload *entry)
{
    struct node *n = data;
    struct resting *r = payload_should_rest(entry) ? malloc(sizeof *r) : NULL;

    if (r == NULL) {
        return;
    }
    r->work.data = r;
    r->entry = payload_ref(entry);
    r->folder = n->options->raft_path;
    work_queue(n->loop, &r->work, run_rest, rest_done);
}

static uint64_t env_leader(void *data, unsigned group)
{
    struct node *n = data;

    return n->groups == NULL ? 0 : groups_leader(n->groups, group);
}

static uint64_t env_term(void *data, unsigned group)
{
    struct node *n = data;

    return n->groups == NULL ? 0 : groups_term(n->groups, group);
}

static uint64_t env_applied(void *data, unsigned group)
{
    struct node *n = data;

    return n->groups == NULL ? 0 : groups_applied(n->groups, group);
}

static bool env_fresh(void *data, unsigned group)
{
    struct node *n = data;

    return n->groups != NULL && groups_quorum_fresh(n->groups, group);
}

static void env_why(void *data, unsigned group, char *out, size_t size)
{
    struct node *n = data;

    if (n->groups == NULL) {
        snprintf(out, size, "the node is stopping");
        return;
    }
    groups_why_no_quorum(n->groups, group, out, size);
}

static unsigned env_voters(void *data, unsigned group, uint64_t *ids)
{
    struct node *n = data;
    unsigned all = n->groups == NULL ? 0 : groups_voters(n->groups, group, ids);
    unsigned hosts = 0;

    for (unsigned i = 0; i < all; i++) {
        if (!groups_is_witness(n->groups, ids[i])) {
            ids[hosts++] = ids[i];
        }
    }
    return hosts;
}

static uint64_t env_distance(void *data, unsigned group)
{
    struct node *n = data;

    return n->groups == NULL ? 0 : groups_distance_us(n->groups, group);
}

static uint64_t env_current(void *data, unsigned group)
{
    struct node *n = data;

    return n->groups == NULL ? 0 : groups_current_us(n->groups, group);
}

static bool env_disk_full(void *data, char *out, size_t size)
{
    struct node *n = data;

    return n->groups != NULL && groups_disk_full(n->groups, out, size);
}

static void env_lease_send(void *data, struct database *db, uint8_t kind,
                           const struct lease_message *l)
{
    struct node *n = data;

    if (n->groups != NULL) {
        send_lease_message(n, groups_leader(n->groups, db->group), kind,
                           db->group, l);
    }
}

static void env_wake(void *data, struct database *db)
{
    node_wake(data, db);
}

static void env_wake_after(void *data, struct database *db, uint64_t us)
{
    node_wake_after(data, db, us);
}

int db_env_fill(struct node *n)
{
    const struct options *o = n->options;
    struct uuid random;

    if (uuid_random(&random) != 0) {
        return -1;
    }
    n->env = (struct db_env){.data = n,
                             .node_id = o->node_id,
                             .replica = o->replica,
                             .write_through = o->write_through,
                             .distance_us = env_distance,
                             .current_us = env_current,
                             .voter_ids = n->voter_ids,
                             .times = db_times_default,
                             .now_us = env_now,
                             .lease_now_us = env_lease_now,
                             .propose = env_propose,
                             .rest = env_rest,
                             .large = &large_env,
                             .large_bytes = LARGE_TXN_BYTES,
                             .leader = env_leader,
                             .term = env_term,
                             .applied = env_applied,
                             .restores_deleted = env_restores_deleted,
                             .quorum_fresh = env_fresh,
                             .group_voters = env_voters,
                             .why_no_quorum = env_why,
                             .disk_full = env_disk_full,
                             .lease_send = env_lease_send,
                             .send_visible = in_step_send,
                             .session_send = server_send,
                             .session_propose = server_propose,
                             .session_drop = server_drop,
                             .new_chain_buffer = server_new_chain_buffer,
                             .free_chain_buffer = server_free_chain_buffer,
                             .page_before = applier_page,
                             .reads_patches = env_reads_patches,
                             .page_damaged = scrub_suspect,
                             .may_show = changes_may_show,
                             .awaits_archive = archiver_may_supply,
                             .write_refusal = archiver_write_refusal,
                             .cpu_us = program_cpu_us,
                             .is_deposed = singleton_is_deposed,
                             .stamp_write = singleton_stamp_write,
                             .await_files = files_barrier_await,
                             .find_outcome = outcome_query,
                             .admits_writers = drain_admits_writers,
                             .path_is_outdated = env_path_is_outdated,
                             .wake = env_wake,
                             .wake_after = env_wake_after};
    n->env.times.idle_us = o->idle_seconds * 1000000u;
    memcpy(&n->env.start, random.b, sizeof n->env.start);
    for (unsigned i = 0; i < n->n_members; i++) {
        const struct groups_member *m = &n->members[i];
        if (!m->replica) {
            n->voter_ids[n->env.voters++] = m->id;
        }
        if (m->id == o->node_id) {
            n->env.replica = m->replica;
        }
    }
    return 0;
}
