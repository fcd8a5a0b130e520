#include "vfs/file/file_pin.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/err.h"
#include "base/inode.h"
#include "vfs/file/locked_files.h"

/* An empty file is mapped beyond its end, and that byte is never read. */
static size_t mapped_bytes(size_t size)
{
    return size == 0 ? 1 : size;
}

static int map(struct file_pin *pin, int fd, const struct stat *expected)
{
    struct stat st;
    void *mapping;

    if (fstat(fd, &st) != 0) {
        return -errno;
    }
    if (!inode_equal(&st, expected)) {
        return ERR_FOREIGN;
    }
    mapping = mmap(NULL, mapped_bytes((size_t)st.st_size), PROT_READ,
                   MAP_SHARED, fd, 0);
    if (mapping == MAP_FAILED) {
        return -errno;
    }
    *pin = (struct file_pin){mapping, (size_t)st.st_size};
    return 0;
}

int file_pin_open(struct file_pin *pin, const char *path,
                  const struct stat *expected)
{
    int fd = unlocked_file_open(path, O_RDONLY), rv;

    if (fd < 0) {
        return fd;
    }
    rv = map(pin, fd, expected);
    close(fd);
    return rv;
}

/* If the file was truncated, cut_file.c turns the fault into zeros. */
size_t file_pin_read(const struct file_pin *pin, void *out, size_t len,
                     size_t offset)
{
    if (offset >= pin->size) {
        return 0;
    }
    len = len < pin->size - offset ? len : pin->size - offset;
    memcpy(out, (const char *)pin->mapping + offset, len);
    return len;
}

void file_pin_close(struct file_pin *pin)
{
    if (pin->mapping != NULL) {
        munmap(pin->mapping, mapped_bytes(pin->size));
        pin->mapping = NULL;
    }
}
