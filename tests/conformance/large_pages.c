/* Preloaded into a node, this reports memory pages of 64 KiB. */
#include <dlfcn.h>
#include <unistd.h>

enum { PAGE_BYTES = 65536 };

__attribute__((visibility("default"))) int getpagesize(void)
{
    return PAGE_BYTES;
}

__attribute__((visibility("default"))) long sysconf(int name)
{
    long (*next)(int);

    if (name == _SC_PAGESIZE) {
        return PAGE_BYTES;
    }
    *(void **)&next = dlsym(RTLD_NEXT, "sysconf");
    return next(name);
}
