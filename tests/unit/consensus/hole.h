/* To fill, copy and free a store's reserve takes longer than most tests do. */
#ifndef TESTS_UNIT_CONSENSUS_HOLE_H
#define TESTS_UNIT_CONSENSUS_HOLE_H

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "consensus/store/reserve.h"
#include "tests/unit/folder.h"

/* The folder of a store, with a reserve that is a hole. */
static inline void spare_reserve(const char *folder)
{
    char path[PATH_MAX + 16];
    int fd;

    (void)mkdir(folder, 0700);
    snprintf(path, sizeof path, "%s/store.reserve", folder);
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(ftruncate(fd, RESERVE_BYTES), 0);
    close(fd);
}

#endif
