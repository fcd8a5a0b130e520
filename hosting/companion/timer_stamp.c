#include "hosting/companion/timer_stamp.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* This covers a lease that has ended unnoticed, and clocks that differ. */
#define MARGIN_S 30u

int timer_stamp_update(const char *directory, const char *timer,
                       uint64_t delay_s, uint64_t elsewhere_s)
{
    struct timespec begun = {time(NULL) - (time_t)(delay_s + MARGIN_S), 0};
    char path[PATH_MAX];
    struct stat st;
    int fd, rv;

    (void)mkdir(directory, 0755);
    snprintf(path, sizeof path, "%s/stamp-%s", directory, timer);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0) {
        return -errno;
    }
    rv = fstat(fd, &st);
    if (rv == 0 && elsewhere_s >= delay_s + MARGIN_S &&
        st.st_mtime < begun.tv_sec) {
        rv = futimens(fd, (struct timespec[]){begun, begun});
    }
    rv = rv == 0 ? 0 : -errno;
    close(fd);
    return rv;
}
