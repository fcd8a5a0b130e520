#include "shim/run/standby_files.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/connected_paths.h"
#include "base/path.h"
#include "shim/run/program.h"
#include "vfs/client/guest_log.h"
#include "vfs/shared/directory_rules.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/path.h"

bool standby_files_are_guarded(void)
{
    return getenv(STANDBY_FILES_VARIABLE) != NULL;
}

/* A container sees a directory under another path, but with the same inode. */
static bool is_mirrored(const char *path, const char *setting)
{
    const char *patterns = strchrnul(setting, '\n');
    struct directory_rules rules;
    char top[PATH_MAX], id[64];
    struct stat st;

    snprintf(rules.patterns, sizeof rules.patterns, "%s",
             patterns + (*patterns != '\0'));
    snprintf(top, sizeof top, "%s", path);
    while (path_ascend(top)) {
        if (stat(top, &st) == 0 &&
            memmem(setting, (size_t)(patterns - setting), id,
                   (size_t)snprintf(id, sizeof id, STANDBY_DIRECTORY_FORMAT,
                                    (uintmax_t)st.st_dev,
                                    (uintmax_t)st.st_ino)) != NULL) {
            return !directory_rules_exclude(&rules, path + strlen(top) + 1);
        }
    }
    return false;
}

/* SQLite opens a new database with O_RDWR, and neither empties nor reserves it.
 */
static bool is_replicated(const char *path, int flags)
{
    size_t len = strlen(path);
    char database[PATH_MAX];

    (void)sidecar_classify(path, &len);
    snprintf(database, sizeof database, "%.*s", (int)len, path);
    return marker_is_beside(database) ||
           own_name_matches(path_name(path), OWN_NAME_TEMPORARY) ||
           ((path[len] != '\0' ||
             (flags & (O_RDWR | O_TRUNC | O_EXCL | O_APPEND)) == O_RDWR) &&
            managed_claim_applies(database));
}

bool standby_files_refuse(pid_t tid, int directory, uint64_t name_at, int flags)
{
    static atomic_flag is_printed = ATOMIC_FLAG_INIT;
    const char *setting = getenv(STANDBY_FILES_VARIABLE);
    char name[PATH_MAX], given[PATH_MAX], text[GUEST_LOG_BYTES], *path;
    bool is_refused;

    if (setting == NULL || name_at == 0 ||
        !program_read_text(tid, name_at, name, sizeof name) ||
        !program_name(tid, directory, name, given, sizeof given) ||
        (path = path_resolve(given)) == NULL) {
        return false;
    }
    is_refused = is_mirrored(path, setting) && !is_replicated(path, flags);
    if (is_refused && !atomic_flag_test_and_set(&is_printed)) {
        snprintf(text, sizeof text,
                 "cannot change %.200s, because this host only has a copy of "
                 "the mirrored files. Run the "
                 "command on the active host, or after marmot stop",
                 path);
        guest_log_print(text);
    }
    free(path);
    return is_refused;
}
