/* The third question about the running application: does every process have
 * Marmot, and the security label that it would have without Marmot?
 *
 * A helper without SQLite needs no library. The processes of a container all
 * descend from marmot-run, and get their label from the engine. The kernel's
 * denials contain names that a program chooses, so they go only to the journal.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/confinement.h"
#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/units/confined.h"
#include "cli/hosting/units/connected.h"
#include "cli/hosting/units/processes.h"

/* inspector.c reports a main process, but not what has confined it. */
static bool check_library(const struct inspector *i, const struct unit *u,
                          pid_t pid)
{
    char label[LABEL_BYTES];
    bool is_main = pid == atoi(u->pid);

    if (is_main ? i->out->faults[u - i->units] != UNIT_FAULT_LACKS_MARMOT
                : !processes_has_sqlite_without_marmot(pid)) {
        return true;
    }
    if (!confinement_of_process(pid, label)) {
        return is_main ||
               system_fail(
                   "a process of %s uses SQLite without Marmot's "
                   "library, so it cannot write. Start it without sudo, "
                   "set-user-id or file capabilities",
                   u->name);
    }
    confined_explain(label, pid);
    return system_fail(
        "a process of %s runs with %s, and lacks Marmot's library. For the "
        "kernel's denial and the remedy, run journalctl -u %s on that host",
        u->name, confinement_name(label),
        connected_companion(i->application->name));
}

bool inspector_check_processes(const struct inspector *i,
                               const struct service *s)
{
    const struct unit *u = s->unit;
    struct strings pids;
    bool is_good;

    if (strcmp(u->active, "active") != 0 || u->cgroup[0] == '\0') {
        return true;
    }
    pids = processes_in_cgroup(u->cgroup);
    is_good = confined_check_processes(s, u);
    for (unsigned k = 0; is_good && k < pids.count; k++) {
        is_good = check_library(i, u, atoi(pids.items[k]));
    }
    return is_good;
}
