#include "node/archive/branch.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>

#include "base/err.h"
#include "base/flags.h"
#include "base/new_file.h"
#include "base/state_file.h"

#define PATH_BYTES (PATH_MAX + 32)

static void path_of(const char *raft_path, uint64_t base, char out[PATH_BYTES])
{
    snprintf(out, PATH_BYTES, "%s/%016" PRIx64 ".branch", raft_path, base);
}

static bool parse_line(void *arg, const char *line)
{
    return flags_number(line, 1, UINT8_MAX, arg);
}

int branch_load(const char *raft_path, uint64_t base, uint8_t *branch)
{
    char path[PATH_BYTES];
    uint64_t number = 0;
    int rv;

    path_of(raft_path, base, path);
    rv = state_file_read(path, parse_line, &number);
    if (rv != 0 && rv != ERR_NOT_FOUND) {
        return rv;
    }
    *branch = (uint8_t)number;
    return 0;
}

int branch_save(const char *raft_path, uint64_t base, uint8_t branch)
{
    char path[PATH_BYTES];
    FILE *f;

    path_of(raft_path, base, path);
    f = new_file_begin(path);
    if (f == NULL) {
        return -errno;
    }
    fprintf(f, "%u\n", branch);
    return new_file_end(f, path);
}
