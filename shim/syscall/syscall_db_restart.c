#include "shim/syscall/syscall_db_restart.h"

#include <dlfcn.h>
#include <stdlib.h>
#include <sys/auxv.h>

#include "base/clock.h"
#include "base/drivers.h"
#include "base/path.h"
#include "shim/syscall/syscall_db_state.h"
#include "vfs/client/guest_restart.h"
#include "vfs/client/guest_settings.h"

/* A thread that was refused begins its sleep within this time. */
#define SLEEP_BEGINS_US 1000000u
#define UNKNOWN_CONNECTION (-1)

/* This counter includes the calling thread's last refusal; or it is NULL. */
static _Thread_local atomic_int *counted;
/* The thread has not requested a lock since that refusal. */
static _Thread_local bool may_sleep;

/* ---- the driver ---------------------------------------------------------- */

void syscall_restart_note_caller(struct syscall_db *d, const void *caller)
{
    atomic_store_explicit(&d->restart.sqlite_code, caller,
                          memory_order_relaxed);
}

/* Returns the file name of the module that contains SQLite, or NULL if that is
 * the executable or is known to handle a failed ROLLBACK. */
static const char *find_unknown_module(const struct syscall_restart *r)
{
    Dl_info module, program;

    if (dladdr(r->sqlite_code, &module) == 0 ||
        dladdr((const void *)getauxval(AT_PHDR), &program) == 0 ||
        module.dli_fbase == program.dli_fbase ||
        driver_handles_failed_rollback(module.dli_fname)) {
        return NULL;
    }
    return path_name(module.dli_fname);
}

/* Returns true if the calling thread belongs to a driver of base/drivers.h. */
static bool find_driver(struct syscall_db *d)
{
    struct syscall_restart *r = &d->restart;

    if (r->driver == NULL && d->shm.remote) {
        struct guest_program thread =
            guest_report_program((pid_t)syscall_db_thread());

        r->driver = driver_of_thread(thread.name);
    } else if (r->driver == NULL) {
        r->driver = driver_of_own_thread();
    }
    if (r->driver == NULL && !r->has_no_driver) {
        r->driver = driver_of_process(d->db->program);
        r->has_no_driver = r->driver == NULL;
    }
    return r->driver != NULL;
}

/* ---- failures ------------------------------------------------------------ */

void syscall_db_note_failure(struct syscall_db *d, int wal)
{
    if (guest_settings_continues_after_failure() ||
        !syscall_db_managed(d, false) || !syscall_db_enter(d, true)) {
        return;
    }
    if (find_driver(d) || find_unknown_module(&d->restart) != NULL) {
        d->restart.failed = wal >= 0 ? wal + 1 : UNKNOWN_CONNECTION;
        guest_restart_announce(&d->restart.mapping);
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
    if (!is_outage || guest_settings_continues_after_failure() ||
        !find_driver(d) || !r->driver->ignores_timeout) {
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
    guest_restart_announce(&r->mapping);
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

void syscall_restart_close(struct syscall_restart *r)
{
    guest_restart_withdraw(&r->mapping);
}

static void end_process(const struct syscall_db *d)
{
    const struct syscall_restart *r = &d->restart;
    const char *driver =
        r->driver != NULL ? r->driver->name : find_unknown_module(r);

    guest_restart_driver(d->db->path, d->shm.remote ? &d->served : NULL,
                         driver != NULL ? driver : "for SQLite");
}

/* Another thread that was just refused may need SQLite's mutex to reach its
 * sleep, so the caller is refused instead of waiting for it. */
bool syscall_restart_admits_writer(struct syscall_db *d)
{
    struct syscall_restart *r = &d->restart;
    bool has_unslept = r->unslept != NULL && *r->unslept > 0;

    if (r->failed == 0 && !has_unslept) {
        syscall_restart_close(r);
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
