#include "shim/syscall/syscall_db_restart.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/drivers.h"
#include "base/escape.h"
#include "shim/syscall/syscall_db_state.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_settings.h"

/* A thread that was refused begins its sleep within this time. */
#define SLEEP_BEGINS_US 1000000u
#define UNKNOWN_CONNECTION (-1)

/* This counter includes the calling thread's last refusal; or it is NULL. */
static _Thread_local atomic_int *counted;
/* The thread has not requested a lock since that refusal. */
static _Thread_local bool may_sleep;

/* ---- the driver ---------------------------------------------------------- */

static const struct driver *find_by_library(const struct syscall_db *d)
{
    for (const struct driver *at = drivers; at < drivers + DRIVERS; at++) {
        if (at->loses_track && at->library != NULL &&
            driver_process_maps(d->db->program, at->library)) {
            return at;
        }
    }
    return NULL;
}

/* Returns true if the calling thread belongs to a driver that loses track. */
static bool find_driver(struct syscall_db *d)
{
    struct syscall_restart *r = &d->restart;

    if (guest_settings_continues_after_failure()) {
        return false;
    }
    if (r->driver == NULL && d->shm.remote) {
        struct guest_program thread =
            guest_report_program((pid_t)syscall_db_thread());

        r->driver = driver_of_thread(thread.name);
    } else if (r->driver == NULL) {
        r->driver = driver_of_own_thread();
    }
    if (r->driver == NULL && !r->has_no_driver) {
        r->driver = find_by_library(d);
        r->has_no_driver = r->driver == NULL;
    }
    return r->driver != NULL && r->driver->loses_track;
}

/* ---- the mapping --------------------------------------------------------- */

static void add_mapping(struct syscall_restart *r)
{
    int fd = r->mapping != NULL
                 ? -1
                 : memfd_create(DRIVER_RESTART_MAPPING, MFD_CLOEXEC);

    if (fd >= 0) {
        void *mapping = mmap(NULL, 1, PROT_NONE, MAP_SHARED, fd, 0);

        r->mapping = mapping != MAP_FAILED ? mapping : NULL;
        close(fd);
    }
}

void syscall_restart_close(struct syscall_restart *r)
{
    void *mapping = atomic_exchange(&r->mapping, NULL);

    if (mapping != NULL) {
        munmap(mapping, 1);
    }
}

/* ---- failures ------------------------------------------------------------ */

void syscall_db_note_failure(struct syscall_db *d, int wal)
{
    if (!syscall_db_managed(d, false) || !syscall_db_enter(d, true)) {
        return;
    }
    if (find_driver(d)) {
        d->restart.failed = wal >= 0 ? wal + 1 : UNKNOWN_CONNECTION;
        add_mapping(&d->restart);
    }
    pthread_mutex_unlock(&d->mutex);
}

int syscall_db_failed_wal(const struct syscall_db *d)
{
    int failed = d->restart.failed;

    return failed > 0 ? failed - 1 : -1;
}

void syscall_db_note_closed(struct syscall_db *d, int wal)
{
    int expected = wal + 1;

    if (atomic_compare_exchange_strong(&d->restart.failed, &expected, 0)) {
        syscall_restart_close(&d->restart);
    }
}

/* A supervisor does not see the sleeps of such a driver, so there every refusal
 * stays in the count. */
void syscall_restart_note_refusal(struct syscall_db *d, bool is_outage)
{
    struct syscall_restart *r = &d->restart;

    counted = NULL; /* The next sleep does not follow the earlier refusal. */
    if (!is_outage || !find_driver(d) || !r->driver->ignores_timeout) {
        return;
    }
    if (r->unslept == NULL) {
        r->unslept = calloc(1, sizeof *r->unslept);
    }
    if (r->unslept == NULL) {
        r->failed = UNKNOWN_CONNECTION;
    } else {
        (*r->unslept)++;
    }
    counted = r->unslept;
    may_sleep = true;
    r->refused_us = clock_us();
    add_mapping(r);
}

void syscall_restart_note_request(void)
{
    may_sleep = false;
}

void syscall_restart_note_sleep(void)
{
    if (counted != NULL && may_sleep) {
        (*counted)--;
        counted = NULL;
    }
}

/* ---- the end ------------------------------------------------------------- */

static void end_process(const struct syscall_db *d)
{
    struct guest_program program =
        d->shm.remote ? d->served : guest_report_program(0);
    char why[256], report[512];

    snprintf(why, sizeof why,
             "%s (pid %d) exits with status %d to be restarted, because its "
             "driver %s has lost track of a transaction that failed",
             program.name, (int)program.pid, DRIVER_RESTART_STATUS,
             d->restart.driver->name);
    snprintf(report, sizeof report, SESSION_REPORT_RESTART "%s", why);
    (void)guest_report_send(d->db->path, report);
    guest_log_print(SYSCALL_RESTART_NOTICE);
    if (d->shm.remote) {
        guest_log_print(why);
        kill(d->db->program, SIGKILL);
    } else {
        dprintf(STDERR_FILENO, "marmot: %s\n", escape_text(why, sizeof why));
        _exit(DRIVER_RESTART_STATUS);
    }
}

/* Another thread that was just refused may need SQLite's mutex to reach its
 * sleep, so the caller is refused instead of waiting for it. */
bool syscall_restart_admits_writer(struct syscall_db *d)
{
    struct syscall_restart *r = &d->restart;
    bool has_unslept = r->unslept != NULL && *r->unslept > 0;

    if (r->failed == 0 && !has_unslept) {
        if (r->mapping != NULL) {
            syscall_restart_close(r);
        }
        return true;
    }
    if (r->failed != 0 || counted == r->unslept || d->shm.remote ||
        clock_us() - r->refused_us >= SLEEP_BEGINS_US) {
        end_process(d);
    } else {
        (*r->unslept)++;
        counted = r->unslept;
        may_sleep = true;
    }
    return false;
}
