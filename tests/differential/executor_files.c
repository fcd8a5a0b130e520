#include "executor_files.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int copy_file(const char *from, const char *to)
{
    static char bytes[1 << 16];
    int in = open(from, O_RDONLY);
    int out = in < 0 ? -1 : open(to, O_WRONLY | O_CREAT | O_EXCL, 0644);
    ssize_t len = out < 0 ? -1 : 1;
    int error;

    while (len > 0 && (len = read(in, bytes, sizeof bytes)) > 0) {
        len = write(out, bytes, (size_t)len);
    }
    error = len < 0 ? errno : 0;
    close(in);
    close(out);
    return error;
}

int operate_on_files(const char *name, char **args)
{
    unsigned flags = strcmp(args[2], "keep") == 0 ? RENAME_NOREPLACE : 0;

    if (strcmp(name, "copy") == 0) {
        return copy_file(args[0], args[1]);
    }
    if (strcmp(name, "remove") == 0) {
        return remove(args[0]) == 0 ? 0 : errno;
    }
    if (strcmp(name, "rename") != 0) {
        fprintf(stderr, "executor: cannot find the operation\n");
        exit(1);
    }
    return renameat2(AT_FDCWD, args[0], AT_FDCWD, args[1], flags) == 0 ? 0
                                                                       : errno;
}
