/* A door that stands in for another process (shim/run/supervisor.c). */
#include <poll.h>
#include <stddef.h>

#include "base/clock.h"
#include "shim/syscall/syscall_db_state.h"
#include "vfs/client/guest_lock.h"

/* How long a turn is held for a program that sleeps. */
#define HOLD_US 150000

static _Thread_local uint64_t speaks_for; /* 0: nobody else */

uint64_t syscall_db_thread(void)
{
    return speaks_for != 0 ? speaks_for : (uint64_t)pthread_self();
}

bool syscall_db_is_read_lock(const struct flock *l)
{
    return l->l_start >= SYSCALL_SHM_LOCKS + 3 &&
           l->l_start < SYSCALL_SHM_LOCKS + 8;
}

bool syscall_db_is_vfs(const struct flock *l)
{
    return l->l_type == F_RDLCK && l->l_len == 1 &&
           l->l_start == SYSCALL_SHM_LOCKS + SYSCALL_WRITE;
}

void syscall_db_serve(struct syscall_db *d, pid_t program)
{
    d->shm.remote = true;
    d->db->program = program;
    d->served = guest_report_program(program);
    d->db->client.lends = true;
}

void syscall_db_connections(struct syscall_db *d, int count)
{
    atomic_store(&d->connections, count);
}

void syscall_db_speak_for(pid_t thread)
{
    speaks_for = (uint64_t)thread;
}

void syscall_db_identify_as(struct syscall_db *d, const struct syscall_db *as)
{
    d->db->dev = as->db->dev;
    d->db->inode = as->db->inode;
}

const char *syscall_db_path(const struct syscall_db *d)
{
    return d->db->path;
}

int syscall_db_life(struct syscall_db *d)
{
    const struct guest_client *c = &d->db->client;

    if (c->life < 0 || d->lent == c->session) {
        return -1;
    }
    d->lent = c->session;
    return c->life;
}

int syscall_db_turn(struct syscall_db *d)
{
    const struct guest_client *c = &d->db->client;

    return c->parked && !d->db->writer ? c->fd : -1;
}

void syscall_db_set_held(struct syscall_db *d, bool held)
{
    const struct guest_client *c = &d->db->client;

    d->held_until_us = held ? clock_us() + HOLD_US : 0;
    if (c->slot != NULL) {
        slot_set_sleeper(c->slot, c->session, held);
    }
}

static void take_turn(struct syscall_db *d)
{
    struct pollfd p = {.fd = syscall_db_turn(d), .events = POLLIN};
    struct guest_db *db = d->db;

    if (p.fd < 0 || poll(&p, 1, 0) != 1 || d->shm.index == NULL) {
        return;
    }
    guest_db_index_header(db, db->seen);
    syscall_db_set_held(d, true);
    if (guest_shm_lock(db, SYSCALL_WRITE, 1,
                       SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE) != SQLITE_OK) {
        syscall_db_set_held(d, false);
    }
}

int syscall_db_hold(struct syscall_db *d)
{
    int left = -1;

    if (pthread_mutex_trylock(&d->mutex) != 0) {
        return -1; /* it is at work */
    }
    if (d->held_until_us == 0) {
        take_turn(d);
    } else if (clock_us() >= d->held_until_us) {
        syscall_db_unlock_write(d);
        syscall_db_set_held(d, false);
    }
    if (d->held_until_us != 0) {
        uint64_t now = clock_us();

        left = now < d->held_until_us
                   ? (int)((d->held_until_us - now) / 1000) + 1
                   : 0;
    }
    pthread_mutex_unlock(&d->mutex);
    return left;
}
