/* Every node derives the moves from what it receives anyway. The role's
 * entries show both hosts, and whether the role expired, was released or was
 * requested. The holder's reports show whether it had a fault, and when the
 * program stopped and began to work. No entry has a date, so the time and the
 * pause come from this node's clocks, and a node that reads an old part of the
 * log records nothing. If it was running at the time, it logs the move once
 * shard 0 has another node's record.
 *
 * Each node then proposes its record until shard 0 has it, and again when the
 * pause is known. The first proposal counts. */
#include "node/hosting/role_history.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "node/core/features.h"
#include "node/core/group_state.h"
#include "node/hosting/roles.h"
#include "pane/pane.h"
#include "replication/lease/lease.h"
#include "wire/maintenance.h"

/* An entry that names this node is recent, because this node proposed it. */
static bool is_recent(const struct node *n, const struct role *r,
                      const struct singleton *next)
{
    return n->groups != NULL && n->group[r->shard].caught_up &&
           (next->node == n->env.node_id ||
            n->env.now_us(n->env.data) -
                    groups_current_us(n->groups, r->shard) <
                SINGLETON_LEASE_US);
}

static void log_move(struct role *r, const struct role_move *h)
{
    r->history.logged = h->generation;
    if (role_move_is_takeover(h)) {
        log_warn("takeover",
                 "db=%s node=%" PRIu64 " former=%" PRIu64 " cause=%s", h->name,
                 h->to, h->from, role_move_cause_name(h->cause));
    } else {
        log_info("switchover", "db=%s node=%" PRIu64 " former=%" PRIu64,
                 h->name, h->to, h->from);
    }
}

static void log_missed_moves(const struct node *n, struct role *r)
{
    const struct role_moves *stored = &n->group[0].machine.role_moves;

    for (unsigned i = 0; i < stored->count; i++) {
        const struct role_move *h = &stored->all[i];

        if (uuid_equal(&h->db, &r->db) && h->generation > r->history.logged &&
            h->generation <= r->state.generation) {
            log_move(r, h);
        }
    }
}

static void record(struct role *r, const struct singleton *next)
{
    struct role_move *h = &r->history.last;
    bool has_expired = r->state.phase != SINGLETON_VACANT;
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    *h = (struct role_move){.db = r->db,
                            .generation = next->generation,
                            .from = r->history.holder,
                            .to = next->node,
                            .time_s = (uint64_t)now.tv_sec,
                            .cause = r->history.cause};
    if (has_expired && h->cause == ROLE_MOVE_REQUESTED) {
        h->cause = ROLE_MOVE_LOST;
    }
    memcpy(h->name, r->name, sizeof h->name);
    role_moves_add(&r->history.unstored, h);
    log_move(r, h);
}

static void note_generation(struct node *n, struct role *r,
                            const struct singleton *next)
{
    struct role_history *h = &r->history;

    h->last.to = 0;
    h->works = false;
    if (r->state.version == 0 || !n->group[r->shard].caught_up ||
        next->generation < h->logged) {
        h->logged = next->generation;
    }
    if (!singleton_is_used(next)) {
        h->holder = h->worked_us = 0;
    } else if (next->instance % 2 == 0 || maintenance_is_on(next)) {
        h->cause = ROLE_MOVE_MAINTENANCE;
    } else {
        if (next->generation != r->state.generation + 1) {
            h->worked_us = 0;
        } else if (h->holder != 0 && h->holder != next->node &&
                   is_recent(n, r, next)) {
            log_missed_moves(n, r);
            record(r, next);
        }
        h->holder = next->node;
        h->cause = ROLE_MOVE_LOST;
    }
}

/* A program without a check is assumed to pass. */
static bool passes_check(const struct singleton_report *report)
{
    return report->details.application.works ||
           report->details.application.state == APPLICATION_UNKNOWN;
}

/* A holder that has a fault requests a switchover itself, without a target. */
static enum role_move_cause cause_of_leaving(
    const struct singleton *next, const struct singleton_report *holder)
{
    const struct singleton_details *d;

    if (next->phase == SINGLETON_VACANT) {
        return ROLE_MOVE_STOPPED;
    }
    if (next->successor != 0 || holder == NULL) {
        return ROLE_MOVE_REQUESTED;
    }
    d = &holder->details;
    if (d->problems[SINGLETON_PROBLEM_FILES_FAILED][0] != '\0' ||
        (holder->unfit[0] != '\0' &&
         strcmp(holder->unfit, d->problems[SINGLETON_PROBLEM_APPLICATION]) !=
             0)) {
        return ROLE_MOVE_UNFIT;
    }
    return passes_check(holder) ? ROLE_MOVE_REQUESTED : ROLE_MOVE_FAILED;
}

void role_history_note_state(struct node *n, struct role *r,
                             const struct singleton *next)
{
    const struct singleton_report *holder = role_report_of(n, r, next->node);
    struct role_history *h = &r->history;

    if (next->generation != r->state.generation) {
        note_generation(n, r, next);
    } else if (next->renewal != r->state.renewal && holder == NULL) {
        h->worked_us = 0; /* The program may work without this node knowing. */
    }
    if (next->phase == r->state.phase || h->cause == ROLE_MOVE_MAINTENANCE) {
        return;
    }
    if (next->phase == SINGLETON_HELD) {
        h->cause = ROLE_MOVE_LOST;
    } else if (r->state.phase == SINGLETON_HELD) {
        h->cause = cause_of_leaving(next, holder);
    }
}

void role_history_note_report(struct node *n, struct role *r, uint64_t id,
                              const struct singleton_report *report)
{
    struct role_history *h = &r->history;
    uint64_t now = lease_clock_us(&n->env);
    bool works = report->serving == r->state.generation &&
                 !report->details.starting && report->unfit[0] == '\0' &&
                 passes_check(report);

    if (id != h->holder) {
        return;
    }
    if (works && h->last.to != 0 && h->worked_us != 0) {
        h->last.pause_ms = (now - h->worked_us) / 1000 + 1;
        role_moves_add(&h->unstored, &h->last);
    }
    if (works) {
        h->last.to = 0;
    }
    /* A program that stops is reported at once. */
    if (works || (h->works && role_report_of(n, r, id) != NULL)) {
        h->worked_us = now;
    }
    h->works = works;
}

void role_history_tick(struct node *n, struct role *r)
{
    struct role_moves *list = &r->history.unstored;
    unsigned left = 0;

    if (n->groups != NULL) {
        log_missed_moves(n, r);
    }
    if (list->count == 0 || !features_have_base(n)) {
        return;
    }
    for (unsigned i = 0; i < list->count; i++) {
        struct buf out;

        if (!role_moves_contain(&n->group[0].machine.role_moves,
                                &list->all[i])) {
            buf_init(&out, PACKET_BYTES_MAX);
            (void)entry_encode_role_move(&list->all[i], &out);
            list->all[left++] = list->all[i];
            (void)propose_entry(&n->env, 0, &out);
        }
    }
    list->count = left;
}

static void add_all(struct role_moves *to, const struct role_moves *from)
{
    for (unsigned i = 0; i < from->count; i++) {
        role_moves_add(to, &from->all[i]);
    }
}

static struct pane_role_move describe(const struct role_move *h)
{
    static const char *const reasons[] = {
        [ROLE_MOVE_LOST] = "the host stopped responding",
        [ROLE_MOVE_STOPPED] = "the program stopped",
        [ROLE_MOVE_UNFIT] = "the host was not fit",
        [ROLE_MOVE_FAILED] = "the program did not work",
        [ROLE_MOVE_REQUESTED] = "on request",
        [ROLE_MOVE_MAINTENANCE] = "after maintenance or a restore"};

    return (struct pane_role_move){
        .name = h->name,
        .kind = role_move_is_takeover(h) ? "takeover" : "switchover",
        .cause = role_move_cause_name(h->cause),
        .why = reasons[h->cause],
        .generation = h->generation,
        .from = h->from,
        .to = h->to,
        .time_s = h->time_s,
        .pause_ms = h->pause_ms};
}

void role_history_list(struct node *n,
                       void (*each)(void *arg,
                                    const struct pane_role_move *move),
                       void *arg)
{
    struct role_moves list = {0};
    struct pane_role_move move;

    if (n->groups == NULL) {
        return;
    }
    add_all(&list, &n->group[0].machine.role_moves);
    for_each_role (r, n) {
        add_all(&list, &r->history.unstored);
    }
    while (list.count > 0) {
        struct role_move *newest = list.all, *end = list.all + --list.count;

        for (struct role_move *h = list.all; h <= end; h++) {
            newest = h->time_s >= newest->time_s ? h : newest;
        }
        move = describe(newest);
        each(arg, &move);
        memmove(newest, newest + 1, (size_t)(end - newest) * sizeof *newest);
    }
    role_moves_close(&list);
}
