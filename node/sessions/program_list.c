#include "node/sessions/program_list.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/out_of_memory.h"
#include "base/process_facts.h"
#include "node/core/catalog.h"
#include "node/sessions/refused_programs.h"
#include "node/sessions/server_internal.h"
#include "vfs/file/other_users.h"
#include "vfs/search/sqlite_search.h"

struct known_program {
    pid_t pid;
    uint32_t method, no_vfs, release;
    /* A process that has started after this time only reuses the pid. */
    uint64_t seen_boot_us;
};

/* ---- remembering --------------------------------------------------------- */

void program_list_close(struct program_list *l)
{
    free(l->known);
    *l = (struct program_list){0};
}

static bool has_exited(pid_t pid)
{
    return kill(pid, 0) != 0 && errno == ESRCH;
}

static void forget_exited(struct program_list *l)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < l->count; i++) {
        if (!has_exited(l->known[i].pid)) {
            l->known[kept++] = l->known[i];
        }
    }
    l->count = kept;
}

static void remember(struct program_list *l, struct known_program now)
{
    now.seen_boot_us = clock_boot_us();
    for (unsigned i = 0; i < l->count; i++) {
        if (l->known[i].pid == now.pid) {
            l->known[i] = now.method != METHOD_UNKNOWN ? now : l->known[i];
            l->known[i].seen_boot_us = now.seen_boot_us;
            return;
        }
    }
    forget_exited(l);
    if (l->count == PROGRAMS_LISTED_MAX) {
        memmove(l->known, l->known + 1, --l->count * sizeof *l->known);
    }
    l->known = must_grow(l->known, (l->count + 1) * sizeof *l->known);
    l->known[l->count++] = now;
}

void program_list_note_method(struct session *s, uint32_t value)
{
    struct conn *c = conn_of(s);

    if (value >= NO_VFS_METHOD) {
        c->no_vfs = value - NO_VFS_METHOD;
    } else {
        c->method = value;
        c->no_vfs = value == METHOD_RUN ? NO_VFS_SUPERVISED : c->no_vfs;
    }
}

static bool is_of_program(const struct conn *c)
{
    return c->session.welcomed && c->method != METHOD_NO_PROGRAM;
}

void program_list_add(struct session *s)
{
    const struct conn *c = conn_of(s);

    if (is_of_program(c) && s->seen_pid != 0) {
        remember(&c->server->programs,
                 (struct known_program){.pid = (pid_t)s->seen_pid,
                                        .method = c->method,
                                        .no_vfs = c->no_vfs,
                                        .release = c->release});
    }
}

/* ---- programs without Marmot --------------------------------------------- */

/* Returns 0 if there is none, or if a job has the file. */
static pid_t first_holder(struct database *db)
{
    return !copy_is_busy(db) && db->apply != NULL
               ? (pid_t)other_users_first_connected(db->apply)
               : 0;
}

/* A process is examined once, when it is seen for the second time. A refused
 * writer usually waits that long, and most readers do not. */
static void look_at(struct database *db, struct lock_holder *last)
{
    pid_t pid = first_holder(db);

    if (pid != last->pid) {
        if (last->lacks_marmot && has_exited(last->pid)) {
            refused_programs_add_exited(db->path, last->facts.name, last->pid);
        }
        *last = (struct lock_holder){.pid = pid};
    } else if (pid != 0 && !last->is_examined) {
        last->is_examined = true;
        last->lacks_marmot = process_facts_lacks_marmot(pid) &&
                             process_facts_get(pid, &last->facts);
    }
}

void program_list_tick(struct node *n)
{
    for_each_active (db, n) {
        if (db->server != NULL && !copy_is_busy(db)) {
            look_at(db, &((struct server *)db->server)->programs.holder);
        }
    }
}

/* ---- listing ------------------------------------------------------------- */

struct listing {
    void (*each)(void *arg, const struct pane_program *p);
    void *arg;
    /* A process of another namespace has the negative of its own pid here. */
    int64_t listed[PROGRAMS_LISTED_MAX];
    unsigned count;
};

/* Returns true if the process is new to the listing, and fits into it. */
static bool admit(struct listing *l, int64_t process)
{
    if (l->count == PROGRAMS_LISTED_MAX) {
        return false;
    }
    for (unsigned i = 0; i < l->count; i++) {
        if (l->listed[i] == process) {
            return false;
        }
    }
    l->listed[l->count++] = process;
    return true;
}

static const char *method_name(uint32_t method)
{
    static const char *const names[] = {
        [METHOD_VFS] = "vfs", [METHOD_LIBC] = "libc", [METHOD_RUN] = "run"};

    return method < sizeof names / sizeof *names ? names[method] : NULL;
}

static void list_session(struct listing *l, const struct conn *c)
{
    const struct session *s = &c->session;
    struct pane_program p = {.pid = s->seen_pid,
                             .user = c->peer.uid,
                             .method = method_name(c->method),
                             .no_vfs = no_vfs_text(c->no_vfs),
                             .release = c->release};
    struct process_facts facts;

    if (!is_of_program(c) ||
        !admit(l, p.pid != 0 ? (int64_t)p.pid : -(int64_t)s->pid)) {
        return;
    }
    if (p.pid != 0 ? process_facts_get((pid_t)p.pid, &facts)
                   : process_facts_read(c->statistics, &facts)) {
        p.name = facts.name;
    }
    l->each(l->arg, &p);
}

static void list_known(struct listing *l, const struct known_program *k)
{
    struct process_facts facts;
    struct pane_program p = {.name = facts.name,
                             .pid = (uint32_t)k->pid,
                             .method = method_name(k->method),
                             .no_vfs = no_vfs_text(k->no_vfs),
                             .release = k->release};

    if (!process_facts_get(k->pid, &facts) ||
        facts.started_us > k->seen_boot_us || !admit(l, k->pid)) {
        return;
    }
    p.user = facts.user;
    if (k->method == METHOD_UNKNOWN && process_facts_lacks_marmot(k->pid)) {
        p.method = "none";
    }
    l->each(l->arg, &p);
}

void program_list_see(struct node *n, const char *name,
                      void (*each)(void *arg, const struct pane_program *p),
                      void *arg)
{
    struct database *db = catalog_find(n, name);
    struct listing l = {.each = each, .arg = arg};
    struct program_list *programs;
    pid_t holder;

    if (db == NULL || db->server == NULL) {
        return;
    }
    programs = &((struct server *)db->server)->programs;
    /* The holder is remembered, because a job often has the file. */
    holder = first_holder(db);
    if (holder != 0) {
        remember(programs, (struct known_program){.pid = holder});
    }
    for (struct list *s = db->sessions.next; s != &db->sessions; s = s->next) {
        list_session(&l, conn_of(LIST_ENTRY(s, struct session, link)));
    }
    for (unsigned i = 0; i < programs->count; i++) {
        list_known(&l, &programs->known[i]);
    }
}
