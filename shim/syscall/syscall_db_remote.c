/* A syscall_db that acts for another process (shim/run/supervisor.c). */
#include <linux/futex.h>
#include <poll.h>
#include <stddef.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "shim/syscall/syscall_db_state.h"

/* How long the write lock is held for a sleeping program. */
#define HOLD_US 150000
/* SQLite repeats its request within this time after a sleep. */
#define RETRY_US 1000

static _Thread_local uint64_t speaks_for; /* 0 if the thread acts for itself. */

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

bool syscall_db_awaits_turn(struct syscall_db *d)
{
    bool awaits;

    pthread_mutex_lock(&d->mutex);
    awaits = d->db->client.parked || d->held_until_us != 0;
    pthread_mutex_unlock(&d->mutex);
    return awaits;
}

bool syscall_db_is_held(struct syscall_db *d)
{
    bool held;

    pthread_mutex_lock(&d->mutex);
    held = d->held_until_us != 0;
    pthread_mutex_unlock(&d->mutex);
    return held;
}

/* An accepted commit is left to the node, because it may be half published. */
void syscall_db_abandon(struct syscall_db *d)
{
    pthread_mutex_lock(&d->mutex);
    if (d->db->capture.phase != CAPTURE_SHOWN) {
        (void)syscall_db_unlock_write(d);
    }
    pthread_mutex_unlock(&d->mutex);
}

void syscall_db_set_held(struct syscall_db *d, bool held)
{
    const struct guest_client *c = &d->db->client;

    d->held_until_us = held ? clock_us() + HOLD_US : 0;
    if (c->slot != NULL) {
        slot_set_sleeper(c->slot, c->session, held);
    }
}

void syscall_db_set_retry(struct syscall_db *d, bool retry)
{
    atomic_store(&d->sleeps.retry, retry);
    if (retry && d->shm.remote) {
        (void)syscall(SYS_futex, &d->sleeps.retry, FUTEX_WAKE_PRIVATE, 1);
    }
}

void syscall_db_sleep_for_program(struct syscall_db *d, uint64_t microseconds)
{
    uint64_t now = clock_us(), end = now + microseconds;

    atomic_fetch_add(&d->sleeps.count, 1);
    for (; atomic_exchange(&d->sleeps.retry, 0) == 0 && now < end;
         now = clock_us()) {
        const struct timespec left = {.tv_nsec = (long)(end - now) * 1000};

        (void)syscall(SYS_futex, &d->sleeps.retry, FUTEX_WAIT_PRIVATE, 0,
                      &left);
    }
    atomic_store(&d->sleeps.ended_us, now);
    atomic_fetch_sub(&d->sleeps.count, 1);
}

bool syscall_db_has_sleeper(const struct syscall_db *d)
{
    return atomic_load(&d->sleeps.count) > 0 ||
           clock_us() < atomic_load(&d->sleeps.ended_us) + RETRY_US;
}

void syscall_db_lock_for_sleeper(struct syscall_db *d)
{
    struct guest_db *db = d->db;
    int rc;

    if (d->shm.index == NULL) {
        return;
    }
    guest_db_index_header(db, db->seen);
    syscall_db_set_held(d, true);
    db->client.owner = 0; /* The turn is in no thread's transaction yet. */
    db->client.hurried = true;
    rc = syscall_db_await_lock(d, false);
    if (rc != SQLITE_OK) {
        syscall_db_set_held(d, false);
    }
    syscall_db_set_retry(d, rc == SQLITE_OK || rc == SQLITE_BUSY_SNAPSHOT);
}

static void take_turn(struct syscall_db *d)
{
    struct pollfd p = {.fd = syscall_db_turn(d), .events = POLLIN};

    if (p.fd < 0 ||
        (!guest_client_has_news(&d->db->client) && poll(&p, 1, 0) != 1)) {
        return;
    }
    if (syscall_db_tries_again(d)) {
        syscall_db_lock_for_sleeper(d);
    } else {
        d->db->client.parked = false; /* Its busy timeout has ended. */
    }
}

int syscall_db_hold(struct syscall_db *d)
{
    int left = -1;

    if (pthread_mutex_trylock(&d->mutex) != 0) {
        return -1; /* Another thread is answering a call. */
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
