#include "node/archive/pending_name.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/new_file.h"
#include "base/state_file.h"
#include "wire/ids.h"

#define PATH_BYTES (PATH_MAX + 32)

static const char *path_of(const char *raft_path, const char *file,
                           char out[PATH_BYTES])
{
    snprintf(out, PATH_BYTES, "%s/%016" PRIx64 ".name", raft_path,
             XXH3_64bits(file, strlen(file)));
    return out;
}

int pending_name_save(const char *raft_path, const char *file, const char *name)
{
    char path[PATH_BYTES];
    FILE *f = new_file_begin(path_of(raft_path, file, path));

    if (f == NULL) {
        return -errno;
    }
    fprintf(f, "%s\n", name);
    return new_file_end(f, path);
}

static bool parse_line(void *name, const char *line)
{
    snprintf(name, DB_NAME_MAX + 1, "%s", line);
    return db_name_valid(line);
}

int pending_name_load(const char *raft_path, const char *file,
                      char name[DB_NAME_MAX + 1])
{
    char path[PATH_BYTES];

    return state_file_read(path_of(raft_path, file, path), parse_line, name);
}

void pending_name_remove(const char *raft_path, const char *file)
{
    char path[PATH_BYTES];

    unlink(path_of(raft_path, file, path));
}
