/* Gives the client libraries libc's own clock_gettime().
 *
 * A program may interpose that function, as libfaketime does. With a stopped
 * clock, no wait would end and an old file would stay fresh. This definition is
 * not exported, so the program keeps its own view of the time. */
#ifdef MARMOT_EXTENSION
#include <dlfcn.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int (*of_libc)(clockid_t clock, struct timespec *time);

__attribute__((constructor)) static void find_clock(void)
{
    void *libc = dlopen("libc.so.6", RTLD_LAZY | RTLD_NOLOAD);

    if (libc != NULL) {
        *(void **)&of_libc = dlsym(libc, "clock_gettime");
    }
}

int clock_gettime(clockid_t clock, struct timespec *time)
{
    return of_libc != NULL ? of_libc(clock, time)
                           : (int)syscall(SYS_clock_gettime, clock, time);
}
#endif
