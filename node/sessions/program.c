/* What can be seen of the program behind a session. */
#include "node/sessions/program.h"

#include <linux/magic.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/fd_passing.h"
#include "base/process_facts.h"
#include "base/process_tree.h"
#include "node/core/catalog.h"
#include "node/sessions/server_internal.h"
#include "pane/conditions.h"
#include "replication/database.h"

/* Between a program and the supervisor that speaks for it. */
#define ANCESTORS_MAX 64

uint32_t program_behind(pid_t peer, uint32_t said)
{
    pid_t pid = (pid_t)said;

    for (int i = 0; i < ANCESTORS_MAX && pid > 1; i++) {
        if (pid == peer) {
            return said;
        }
        pid = process_parent(pid);
    }
    return (uint32_t)peer;
}

void program_before_read(struct session *s)
{
    struct conn *c = conn_of(s);
    struct statfs fs;
    uv_os_fd_t socket;
    char byte;

    if (c->peer.pid != 0 || c->has_spoken || c->statistics >= 0 ||
        conn_may(c) != MAY_WRITE ||
        uv_fileno((uv_handle_t *)&c->pipe, &socket) != 0) {
        return;
    }
    (void)fd_receive(socket, &byte, 1, MSG_PEEK | MSG_DONTWAIT, &c->statistics);
    if (c->statistics >= 0 &&
        (fstatfs(c->statistics, &fs) != 0 || fs.f_type != PROC_SUPER_MAGIC)) {
        program_close(s); /* A read of another file could block the loop. */
    }
}

void program_close(struct session *s)
{
    struct conn *c = conn_of(s);

    if (c->statistics >= 0) {
        close(c->statistics);
        c->statistics = -1;
    }
}

static bool read_statistics(int fd, uint64_t *cpu_us)
{
    struct process_stat p;

    if (!process_stat_read(fd, &p)) {
        return false;
    }
    *cpu_us = p.cpu_us;
    return true;
}

static bool read_cpu(const struct session *s, uint64_t *cpu_us)
{
    struct timespec used;
    clockid_t clock;

    if (s->seen_pid == 0) {
        return read_statistics(
            LIST_ENTRY(s, const struct conn, session)->statistics, cpu_us);
    }
    if (clock_getcpuclockid((pid_t)s->seen_pid, &clock) != 0 ||
        clock_gettime(clock, &used) != 0) {
        return false;
    }
    *cpu_us = (uint64_t)used.tv_sec * 1000000u + (uint64_t)used.tv_nsec / 1000u;
    return true;
}

/* A process that cannot be seen counts as one at work. */
uint64_t program_cpu_us(void *data, const struct session *s)
{
    uint64_t cpu_us;

    (void)data;
    return read_cpu(s, &cpu_us) ? cpu_us : clock_us();
}

void program_conditions(const struct node *n, struct conditions *found)
{
    uint64_t limit_us = n->env.times.idle_us, cpu_us;
    char program[64];

    for_each_active (db, n) {
        const struct session *s = session_writing(db);

        if (s == NULL || s->turn != TURN_OWNED || limit_us == 0 ||
            db_now(db) - s->since_us < limit_us || read_cpu(s, &cpu_us)) {
            continue;
        }
        health_session_program(s, program, sizeof program);
        conditions_add(found, CONDITION_WRITER_UNOBSERVED,
                       "%s blocks all other writers of database %s, and the "
                       "node cannot tell whether it is idle",
                       program, db->name);
    }
}
