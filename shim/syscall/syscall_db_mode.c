/* Explains why a program without the VFS cannot change its journal or locking
 * mode.
 *
 * Both changes need an exclusive lock on the database file, which is refused:
 * afterwards SQLite would write without the WAL, or without its shared index.
 * The last connection asks for the same lock when it closes, and ignores the
 * refusal. So the refusal is reported only if the connection stays open. */
#include <limits.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/sidecar.h"
#include "shim/filter.h"
#include "shim/syscall/syscall_db_state.h"
#include "vfs/client/guest_report.h"

static void report_exclusive_mode(const struct syscall_db *d)
{
    guest_report_refusal(
        d->db->path, d->db->program,
        "PRAGMA locking_mode=EXCLUSIVE cannot be used without Marmot's VFS. "
        "Remove the pragma");
}

/* The file is unchanged, but SQLite's rollback will fail too and leave a hot
 * journal. The next program would then write an obsolete page 1 from it. */
void syscall_db_refuse_second_commit(const struct syscall_db *d)
{
    char journal[PATH_MAX + 16];

    sidecar_path(journal, sizeof journal, d->db->path, SIDECAR_JOURNAL);
    (void)syscall(SYS_unlinkat, AT_FDCWD, journal, 0, 0, 0, NAMES_OWN_CALL);
    report_exclusive_mode(d);
}

void syscall_db_report_mode(struct syscall_db *d)
{
    if (atomic_load_explicit(&d->exclusive_refused, memory_order_relaxed) &&
        atomic_exchange(&d->exclusive_refused, false)) {
        struct guest_program program =
            d->shm.remote ? d->served : guest_report_program(0);

        guest_report_refusal_of(
            d->db->path, &program,
            "a program without Marmot's VFS needs PRAGMA journal_mode=WAL and "
            "locking_mode=NORMAL, but it asked for another mode. Remove that "
            "pragma");
    }
}

void syscall_db_forget_exclusive(struct syscall_db *d)
{
    atomic_store(&d->exclusive_refused, false);
}

/* With several connections, a plain file would refuse the lock too. */
void syscall_db_note_exclusive(struct syscall_db *d)
{
    int connections = atomic_load(&d->connections);
    char journal[PATH_MAX + 16];

    if (!atomic_load(&d->has_read)) {
        return; /* The connections that a child has inherited are not counted.
                 */
    }
    sidecar_path(journal, sizeof journal, d->db->path, SIDECAR_JOURNAL);
    if (connections == 0 && access(journal, F_OK) != 0) {
        report_exclusive_mode(d);
    } else if (connections == 1) {
        syscall_db_report_mode(d);
        atomic_store(&d->exclusive_refused, true);
    }
}
