#include "node/hosting/singleton_fitness.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "node/core/catalog.h"
#include "node/core/disks.h"
#include "node/core/members.h"
#include "node/core/unattached.h"
#include "replication/commit/idle_writer.h"
#include "replication/lease/lease.h"

/* A standby is unfit while a transaction has been open for this long. */
#define OPEN_TRANSACTION_US 2000000u

/* Each of these functions returns true after it has written a reason. */

static bool lacks_access(const struct database *db, const struct role *r,
                         int error, char *why)
{
    const struct stat *denied = &r->supervisor.denied;
    struct stat st;

    if (denied->st_mode != 0 && stat(db->path, &st) == 0 &&
        st.st_mode == denied->st_mode && st.st_uid == denied->st_uid &&
        st.st_gid == denied->st_gid) {
        error = EACCES;
    }
    if (error == 0 || error == ENOSPC) {
        return false;
    }
    snprintf(why, SINGLETON_WHY_BYTES,
             "the program cannot write %.300s: %s. %s", db->path,
             strerror(error),
             error == EACCES ? "Check the owner, group and mode of its files"
                             : "Check the disk and how it is mounted");
    return true;
}

static bool lacks_disk(const struct database *db, const struct role *r,
                       int error, char *why)
{
    const struct node *n = db->env->data;

    if (error == ENOSPC ||
        lease_clock_us(db->env) < r->supervisor.log_full_until_us) {
        snprintf(why, SINGLETON_WHY_BYTES,
                 "the disk of %.400s is full. Free some space",
                 error == ENOSPC ? db->path : n->options->raft_path);
        return true;
    }
    return disks_error(n, why, SINGLETON_WHY_BYTES) != 0 ||
           database_disk_full(db, why, SINGLETON_WHY_BYTES);
}

static bool is_leaving(const struct node *n, bool serving, char *why)
{
    const struct groups_member *self = member_find(n, n->env.node_id);
    const char *state = NULL;

    if (n->removed || (self != NULL && self->leaving)) {
        state = "being removed from the cluster";
    } else if (!db_env_may_write(&n->env)) {
        state = "a read-only replica";
    } else if (!serving && (n->stopping || n->stop_delayed)) {
        state = "stopping";
    } else {
        return false;
    }
    snprintf(why, SINGLETON_WHY_BYTES, "the node is %s", state);
    return true;
}

/* The host's own writers wait for an open transaction indefinitely, but other
 * hosts may write after -idle-seconds. */
static bool is_blocked(struct database *db, bool serving, char *why)
{
    const struct session *writer = session_writing(db);
    uint64_t idle_us = db->env->times.idle_us;
    char program[64];

    if (writer == NULL || writer->turn != TURN_OWNED ||
        writer->singleton.generation != 0 ||
        (serving ? idle_us == 0 || writer_idle_us(db) < idle_us
                 : db_now(db) - writer->since_us < OPEN_TRANSACTION_US)) {
        return false;
    }
    health_session_program(writer, program, sizeof program);
    snprintf(why, SINGLETON_WHY_BYTES,
             "%s has a write transaction open in database %s. Let it commit or "
             "roll back, or stop it",
             program, db->name);
    return true;
}

static bool is_unhealthy(struct database *db, bool tolerates_waits, char *why)
{
    struct diagnosis d;

    health_look(db, &d);
    if (d.trouble == TROUBLE_NONE || (tolerates_waits && !d.ill)) {
        return false;
    }
    snprintf(why, SINGLETON_WHY_BYTES, "database %.100s: %.390s", db->name,
             d.why);
    return true;
}

/* After a crash, a scan can take minutes, in which a standby could commit. */
static bool cannot_serve(struct database *db, char *why)
{
    return is_unhealthy(db, db->copy.state != DB_OPENING, why);
}

static bool is_used_by_program(const struct database *db, const struct role *r)
{
    for (struct list *l = db->sessions.next; l != &db->sessions; l = l->next) {
        const struct session *s = LIST_ENTRY(l, struct session, link);

        if (s->singleton.generation != 0 && !s->is_helper &&
            uuid_equal(&s->singleton.db, &r->supervisor.origin)) {
            return true;
        }
    }
    return false;
}

static bool has_pages(const struct machine_db *m)
{
    return m != NULL && m->page_size != 0;
}

/* Returns the first unattached database for which the cluster has content, or
 * may have. Any other one cannot lack a commit. */
static const struct former *find_missing(struct node *n)
{
    for_each_unattached (f, n) {
        for (unsigned i = 0; i < n->options->shards; i++) {
            struct machine *m = &n->group[i].machine;

            if (!n->group[i].caught_up || has_pages(machine_find(m, f->name)) ||
                has_pages(machine_find_uuid(m, &f->follows))) {
                return f;
            }
        }
    }
    return NULL;
}

/* Before the program runs, any replicated database may be one that it needs. */
static bool lacks_other_database(struct node *n, const struct role *r,
                                 bool serving, char *why)
{
    const struct former *missing = serving ? NULL : find_missing(n);

    if (missing != NULL) {
        snprintf(why, SINGLETON_WHY_BYTES, "database %.100s: %.390s",
                 missing->name, missing->why);
        return true;
    }
    for_each_active (db, n) {
        if (db->m == NULL || (serving && !is_used_by_program(db, r))) {
            continue;
        }
        if ((serving ? cannot_serve(db, why)
                     : is_unhealthy(db, db->copy.state != DB_FETCHING, why)) ||
            is_blocked(db, true, why)) {
            return true;
        }
    }
    return false;
}

enum fitness singleton_fitness(struct database *db, const struct role *r,
                               const struct session_singleton *asked,
                               char why[SINGLETON_WHY_BYTES])
{
    struct node *n = db->env->data;
    bool serving = asked->active_ms != 0;

    if (lacks_access(db, r, asked->error, why)) {
        return FITNESS_NO_ACCESS;
    }
    return is_leaving(n, serving, why) ||
                   lacks_disk(db, r, asked->error, why) ||
                   is_blocked(db, serving, why) ||
                   (serving ? cannot_serve(db, why)
                            : is_unhealthy(db, false, why)) ||
                   lacks_other_database(n, r, serving, why)
               ? FITNESS_UNFIT
               : FITNESS_FIT;
}
