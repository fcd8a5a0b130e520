#include "shim/run/written_files.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "shim/run/program.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_stored.h"

void written_files_note(pid_t tid, int directory, uint64_t name_at)
{
    const char *trace = guest_settings_trace();
    char name[PATH_MAX], path[PATH_MAX];

    if ((trace == NULL && guest_settings_paths() == NULL) ||
        !program_read_text(tid, name_at, name, sizeof name) ||
        !program_name(tid, directory, name, path, sizeof path)) {
        return;
    }
    guest_stored_note(AT_FDCWD, path);
    if (trace != NULL && strcmp(path, trace) != 0) {
        guest_report_trace(TRACE_WRITTEN, TRACE_NO_METHOD, path, "");
    }
}
