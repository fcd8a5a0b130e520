#include "base/probe.h"

#include <errno.h>
#include <unistd.h>

#include "base/err.h"

int probe_error(int error)
{
    return error == ENOENT || error == ENOTDIR ? ERR_NOT_FOUND : -error;
}

int probe_path(const char *path)
{
    return access(path, F_OK) == 0 ? 0 : probe_error(errno);
}

int probe_stat(const char *path, struct stat *st)
{
    return stat(path, st) == 0 ? 0 : probe_error(errno);
}
