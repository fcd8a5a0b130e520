/* What this node knows about each singleton role (wire/singleton.h).
 *
 * A record belongs to the name of a database, and outlasts a drop. Until the
 * next database of that name has a role of its own, the record shows the former
 * role with version 0. The holder's next renewal then writes that role into the
 * new database, while the standbys keep waiting.
 *
 * Records are in memory only. All times are those of the lease clock. */
#ifndef NODE_HOSTING_ROLES_H
#define NODE_HOSTING_ROLES_H

#include "node/hosting/applications.h"
#include "node/hosting/crash_loop.h"
#include "node/hosting/files_barrier.h"
#include "node/hosting/role_history.h"
#include "node/hosting/singleton.h"
#include "node/hosting/singleton_fence.h"
#include "node/node.h"
#include "wire/singleton_report.h"

/* The last report of a host that has a supervisor. Unlike the reports about
 * copies (reports.h), it is sent at once and expires. */
struct role_host {
    uint64_t node, until_us;
    struct singleton_report report;
};

struct role {
    struct list link; /* n->roles is sorted by name. */
    char name[DB_NAME_MAX + 1];
    struct singleton state;
    struct uuid db; /* It is none while the cluster has no such database. */
    unsigned shard;
    /* This node first saw the last renewal at this time. */
    uint64_t renewed_us;
    /* This node first saw the current phase and generation at this time. */
    uint64_t changed_us;
    bool has_news; /* The supervisors of this host have yet to be woken. */
    struct role_host hosts[NODES_MAX];
    struct crash_loop crashes;
    bool has_new_peer; /* The next report is sent even if it is unchanged. */
    unsigned reports;  /* This many have been made. */
    uint64_t enroll_until_us; /* The role waits for a database. */
    /* Unlike `hosts`, this is kept up to date without a majority too. */
    struct application_report application;
    uint64_t application_until_us;

    /* Only the file that is named changes each of these parts. */
    struct role_supervisor supervisor; /* singleton.c */
    struct role_fence fence;           /* singleton_fence.c */
    struct files_barrier files;        /* files_barrier.c */
    struct role_drill drill;           /* applications.c */
    struct role_history history;       /* role_history.c */
};

static inline struct role *role_after(const struct node *n,
                                      const struct list *link)
{
    return link->next == &n->roles ? NULL
                                   : LIST_ENTRY(link->next, struct role, link);
}

/* NOLINTBEGIN(bugprone-macro-parentheses) */
#define for_each_role(r, n)                                      \
    for (struct role *r = role_after(n, &(n)->roles); r != NULL; \
         r = role_after(n, &r->link))
/* NOLINTEND(bugprone-macro-parentheses) */

/* Returns NULL if there is no record. */
struct role *role_find(const struct node *n, const char *name);
/* Creates the record if there is none, and brings it up to date. */
struct role *role_get(struct node *n, const char *name);

/* Call these when a shard has changed the role or the name of a database, when
 * it drops one, and after it has loaded a snapshot. `data` is its group_state.
 */
void roles_changed(void *data, struct machine_db *m);
void roles_dropped(const struct group_state *g, const struct machine_db *m);
void roles_scan(struct group_state *g);

/* Call once a second. Frees the records that are no longer needed. */
void roles_tick(struct node *n);
void roles_close(struct node *n);

/* Proposes `next` as the successor of r->state. The proposal may be lost. */
void role_propose(struct node *n, const struct role *r,
                  const struct singleton *next);
/* Makes the cluster enroll the role's database, even if that has no file. */
void role_request_database(struct node *n, struct role *r);
void role_propose_phase(struct node *n, const struct role *r,
                        enum singleton_phase phase, uint64_t successor);
/* Proposes the next step of a pause, or renews it. Returns true once the
 * program has stopped and `instance` has the role. */
bool role_pause(struct node *n, const struct role *r, uint64_t instance);
/* Proposes to end a pause. Returns true once `instance` has lost the role. */
bool role_resume(struct node *n, const struct role *r, uint64_t instance);
/* Proposes to begin or end maintenance (wire/maintenance.h). Returns true once
 * the role has that state. */
bool role_set_maintenance(struct node *n, struct role *r, bool on);
/* Proposes that the database has no singleton any more. */
void role_retire(struct node *n, const struct role *r);

/* Returns true, with the reason in `why`, if no role of `shard` can change. */
bool roles_unavailable(const struct node *n, unsigned shard, char *why,
                       size_t size);

/* Returns true if the role has a holder whose lease may still be valid. */
bool role_is_held(const struct node *n, const struct role *r);

/* ---- the hosts ----------------------------------------------------------- */

/* Records the report of this host, and sends it to the other members. */
void role_report(struct node *n, struct role *r,
                 const struct singleton_report *report);
/* Call this when a peer connects. Without this host's reports, the peer would
 * say that a singleton runs nowhere. */
void roles_greet(struct node *n);
/* Handles EXTENSION_SINGLETON. */
void roles_heard(struct node *n, uint64_t peer, const void *body, size_t len);

/* Returns NULL if node `id` has not reported a supervisor lately. */
const struct singleton_report *role_report_of(const struct node *n,
                                              const struct role *r,
                                              uint64_t id);
/* Records what a supervisor of this host says about its application. */
void role_note_application(const struct node *n, struct role *r,
                           const struct application_report *report);
/* Returns that report, or NULL if there is no recent one. */
const struct application_report *role_application(const struct node *n,
                                                  const struct role *r);
/* Returns the recent report of a companion on any host, or NULL. */
const struct application_report *role_any_companion(const struct node *n,
                                                    const struct role *r);
/* Returns true if the holder reports that its program runs. */
bool role_is_served(const struct node *n, const struct role *r);
/* Returns where the active program gets forwarded connections. The port is 0
 * unless the program runs on another host. */
struct endpoint role_forward_target(const struct node *n, const struct role *r);
/* Counts the fit hosts other than that of the holder. */
unsigned role_standbys(const struct node *n, const struct role *r);

#endif
