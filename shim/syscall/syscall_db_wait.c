#include "shim/syscall/syscall_db_wait.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/sidecar.h"
#include "shim/syscall/syscall_db_state.h"
#include "vfs/client/guest_fresh.h"
#include "vfs/client/guest_lock.h"
#include "vfs/client/guest_report.h"

/* A waiting writer checks this often whether its snapshot is still current. */
#define CHECK_MS 5
/* A retry does not wait if another node has announced a writer this recently.
 */
#define ANNOUNCED_US 10000u
/* A reader rests for 20 ms at most when the node is about to reset the WAL. */
#define REST_NS 200000
#define RESTS_MAX 100
/* The busy handler's sleeps. */
#define SLEEP_MAX_US 100000
#define SLEEP_SOON_US 20000

void syscall_db_wait_init(struct syscall_db *d)
{
    d->wait = (struct syscall_wait){.limit_ms = guest_settings_lock_wait_ms()};
    pthread_mutex_init(&d->wait.read_mutex, NULL);
}

/* With another writer, plain SQLite could have refused the lock too, so other
 * connections need not stall. */
static bool blocks_reads_in_vain(const void *arg)
{
    const struct syscall_db *d = arg;
    const struct guest_client *c = &d->db->client;

    return atomic_load(&d->connections) > 1 && c->slot != NULL &&
           (syscall_db_has_sleeper(d) ||
            slot_has_remote_writer(c->slot, d->wait.since_us, c->offsets.us) ||
            !guest_db_snapshot_is_current(d->db));
}

int syscall_db_await_lock(struct syscall_db *d, bool first_attempt)
{
    struct syscall_wait *w = &d->wait;
    int rc;

    w->since_us = clock_us();
    w->until_us =
        first_attempt ? w->since_us + w->limit_ms * (uint64_t)1000 : 0;
    if (d->db->client.parked && !first_attempt) {
        w->since_us -= ANNOUNCED_US;
    }
    d->db->client.stops_waiting = blocks_reads_in_vain;
    d->db->client.stops_waiting_arg = d;
    rc = guest_shm_lock(d->db, SYSCALL_WRITE, 1,
                        SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE);
    d->db->client.stops_waiting = NULL;
    if (rc != SQLITE_BUSY) {
        w->exhausted = false;
    } else if (w->until_us != 0 && clock_us() >= w->until_us) {
        w->exhausted = true;
    }
    w->until_us = 0;
    return rc;
}

int syscall_db_busy(void *door)
{
    struct syscall_db *d = door;
    struct guest_client *c = &d->db->client;
    struct pollfd turn = {.fd = c->parked ? c->fd : -1, .events = POLLIN};
    uint64_t now = clock_us();

    if (now >= d->wait.until_us || blocks_reads_in_vain(d) ||
        (d->wait.exhausted && outage_wait_is_outage(c))) {
        return 0;
    }
    if (!guest_client_has_news(c)) {
        (void)poll(&turn, 1, CHECK_MS);
    }
    c->hurried = true;
    return 1;
}

bool syscall_db_checks_reads(const struct syscall_db *d)
{
    return d->db->read_setting.level != READ_LOCAL &&
           !guest_db_is_upload(d->db);
}

/* SQLite would open the -shm read-only, and its read marks would not be seen.
 */
static bool refuses_read_only_index(const struct guest_db *db)
{
    char shm[PATH_MAX + 16];

    sidecar_path(shm, sizeof shm, db->path, SIDECAR_SHM);
    if (faccessat(AT_FDCWD, shm, W_OK, AT_EACCESS) == 0 ||
        (errno != EACCES && errno != EROFS)) {
        return false;
    }
    guest_report_refusal(db->path, db->program,
                         "with MARMOT_READ, a program without Marmot's VFS "
                         "needs write permission for the database's -shm "
                         "file. Grant it, or unset MARMOT_READ");
    return true;
}

/* After -EAGAIN, the busy handler would repeat the whole wait many times. */
int syscall_db_await_file(struct syscall_db *d, int fd)
{
    int err;

    if (refuses_read_only_index(d->db)) {
        return -EPERM;
    }
    d->main.fd = fd;
    pthread_mutex_lock(&d->wait.read_mutex);
    err = guest_fresh_await_file(d->db);
    pthread_mutex_unlock(&d->wait.read_mutex);
    return err == 0 ? 0 : -EPERM;
}

/* A writer takes a new read mark when it resets the WAL. */
static bool is_writing(struct syscall_db *d)
{
    bool writing;

    if (pthread_mutex_trylock(&d->mutex) != 0) {
        return false;
    }
    writing = d->db->writer;
    pthread_mutex_unlock(&d->mutex);
    return writing;
}

void syscall_db_after_write(struct syscall_db *d)
{
    if (d->db->checkpoint.committed) {
        guest_checkpoint_after_commit(d->db);
        atomic_store(&d->wait.paused, guest_checkpoint_pauses_writers(d->db));
    }
}

/* Waits while the node is about to reset the WAL. Returns true if the process
 * has to pause for longer. */
static bool rest(struct syscall_db *d)
{
    const struct timespec pause = {.tv_nsec = REST_NS};
    bool rests = true, pauses = false;

    for (int i = 0; i < RESTS_MAX && rests; i++) {
        if (pthread_mutex_trylock(&d->mutex) != 0) {
            return false;
        }
        rests = d->db->client.slot != NULL &&
                slot_rests(d->db->client.slot, d->db->client.offsets.us);
        pauses = atomic_load(&d->wait.paused) && !d->db->writer &&
                 guest_checkpoint_pauses_writers(d->db);
        pthread_mutex_unlock(&d->mutex);
        if (rests) {
            nanosleep(&pause, NULL);
        }
    }
    return pauses;
}

bool syscall_db_admits_connection(struct syscall_db *d)
{
    if (atomic_load(&d->connections) < 2 || !syscall_db_checks_reads(d) ||
        atomic_load(&d->locks_per_connection) || !syscall_db_managed(d, true)) {
        return true;
    }
    guest_report_refusal(d->db->path, d->db->program, SYSCALL_POOL_REFUSAL);
    return false;
}

bool syscall_db_admits_reader(struct syscall_db *d)
{
    bool pool = atomic_load(&d->connections) > 1, fresh;

    if (rest(d)) {
        return false;
    }
    /* While this process holds the write lock, the file has every commit. */
    if (!syscall_db_checks_reads(d) || is_writing(d)) {
        return true;
    }
    /* The connections may be older than the node's claim of the file. */
    if (!syscall_db_admits_connection(d)) {
        return false;
    }
    pthread_mutex_lock(&d->wait.read_mutex);
    fresh = guest_fresh_poll(d->db, pool ? syscall_db_thread() : 0);
    pthread_mutex_unlock(&d->wait.read_mutex);
    return fresh;
}

/* ---- waiting --------------------------------------------------------------
 *
 * As with the VFS, a writer waits in the sleep of the busy handler
 * (guest_wait.h). That sleep is recognized only by how soon it comes and how
 * short it is. */

static _Thread_local struct {
    /* This becomes readable when the lock is offered. It is 0 if the thread is
     * not waiting, and -1 if the offer has arrived. */
    int fd;
    uint64_t since_us;
} refused;

void syscall_db_note_refusal(struct syscall_db *d, int rc)
{
    const struct guest_db *db = d->db;

    refused.fd = rc == SQLITE_BUSY_SNAPSHOT ? -1
                 : rc != SQLITE_OK && db->client.parked && db->client.fd > 0
                     ? db->client.fd
                     : 0;
    refused.since_us = rc == SQLITE_OK ? 0 : clock_us();
    d->refused_us = refused.since_us;
    syscall_db_set_retry(d, rc == SQLITE_BUSY_SNAPSHOT);
    if (rc != SQLITE_OK) {
        syscall_restart_note_refusal(
            d, rc == SQLITE_BUSY && outage_wait_is_outage(&db->client));
    }
}

bool syscall_db_tries_again(const struct syscall_db *d)
{
    return d->refused_us != 0 &&
           clock_us() - d->refused_us < 2ull * SLEEP_MAX_US;
}

bool syscall_db_is_busy_sleep(uint64_t refused_us, uint64_t microseconds)
{
    return microseconds <= SLEEP_MAX_US &&
           clock_us() - refused_us <= SLEEP_SOON_US;
}

bool syscall_db_sleep(uint64_t microseconds)
{
    struct pollfd p = {.fd = refused.fd, .events = POLLIN};

    if (microseconds <= SLEEP_MAX_US) {
        syscall_restart_note_sleep();
    }
    if (refused.fd == 0) {
        return false;
    }
    refused.fd = 0;
    if (!syscall_db_is_busy_sleep(refused.since_us, microseconds)) {
        return false;
    }
    if (p.fd > 0) {
        (void)poll(&p, 1, (int)((microseconds + 999) / 1000));
    }
    return true;
}
