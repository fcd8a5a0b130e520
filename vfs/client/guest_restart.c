#include "vfs/client/guest_restart.h"

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/drivers.h"
#include "base/escape.h"
#include "vfs/client/guest_log.h"
#include "wire/session.h"

void guest_restart_announce(void *_Atomic *mapping)
{
    int fd = *mapping != NULL
                 ? -1
                 : memfd_create(DRIVER_RESTART_MAPPING, MFD_CLOEXEC);

    if (fd >= 0) {
        void *added = mmap(NULL, 1, PROT_NONE, MAP_SHARED, fd, 0);

        *mapping = added != MAP_FAILED ? added : NULL;
        close(fd);
    }
}

void guest_restart_withdraw(void *_Atomic *mapping)
{
    void *old = *mapping != NULL ? atomic_exchange(mapping, NULL) : NULL;

    if (old != NULL) {
        munmap(old, 1);
    }
}

void guest_restart_now(const char *path, const struct guest_program *supervised,
                       const char *reason)
{
    struct guest_program program =
        supervised != NULL ? *supervised : guest_report_program(0);
    char why[384], report[512];

    snprintf(why, sizeof why,
             "%s (pid %d) exits with status %d to be restarted, because %s",
             program.name, (int)program.pid, DRIVER_RESTART_STATUS, reason);
    snprintf(report, sizeof report, SESSION_REPORT_RESTART "%s", why);
    (void)guest_report_send(path, report);
    guest_log_print(GUEST_RESTART_NOTICE);
    if (supervised != NULL) {
        guest_log_print(why);
        kill(program.pid, SIGKILL);
    } else {
        dprintf(STDERR_FILENO, "marmot: %s\n", escape_text(why, sizeof why));
        _exit(DRIVER_RESTART_STATUS);
    }
}

void guest_restart_driver(const char *path,
                          const struct guest_program *supervised,
                          const char *driver)
{
    char reason[256];

    snprintf(reason, sizeof reason,
             "its driver %s may have lost track of a transaction that failed",
             driver);
    guest_restart_now(path, supervised, reason);
}
