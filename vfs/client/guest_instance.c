#include "vfs/client/guest_instance.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/file_io.h"

#define NUMBER_BYTES 16

/* It is resolved early, because the program may change its directory. */
static char *own_path;

void *guest_instance_at(const void *address)
{
    void *library = NULL;
    Dl_info info;

    if (dladdr(address, &info) != 0) {
        library =
            dlopen(info.dli_fname, RTLD_NOLOAD | RTLD_LAZY | RTLD_NODELETE);
        (void)dlerror(); /* The program itself is not found by its name. */
    }
    return library;
}

void guest_instance_bind(const void *address)
{
    Dl_info info;

    (void)guest_instance_at(address);
    if (dladdr(&own_path, &info) != 0) {
        own_path = realpath(info.dli_fname, NULL);
    }
}

/* glibc recognizes a library by its name too, and the program may have closed
 * the descriptor of an earlier duplicate. So the name grows until it is new. */
static void *load_descriptor(int fd)
{
    char path[PATH_MAX];

    for (char *name = stpcpy(path, "/proc/self/fd/");
         name < path + sizeof path - NUMBER_BYTES; name = stpcpy(name, "./")) {
        snprintf(name, NUMBER_BYTES, "%d", fd);
        if (dlopen(path, RTLD_NOLOAD | RTLD_LAZY) == NULL) {
            return dlopen(path, RTLD_NOW | RTLD_LOCAL);
        }
    }
    return NULL;
}

/* The descriptor stays open, because musl finds a library by its file. */
void *guest_instance_duplicate(void)
{
    int from = own_path == NULL ? -1 : open(own_path, O_RDONLY | O_CLOEXEC);
    int to = memfd_create("libmarmot.so", MFD_CLOEXEC);
    bool is_copied = file_copy(from, to) == 0;
    void *library;

    close(from);
    library = is_copied ? load_descriptor(to) : NULL;
    if (library == NULL) {
        close(to);
    }
    return library;
}
