/* vfs/file/file_pin.h on the simulated file system, which has no mappings. */
#include <fcntl.h>
#include <unistd.h>

#include "base/err.h"
#include "tests/sim/fs.h"
#include "tests/sim/wrap.h"
#include "vfs/file/file_pin.h"

int file_pin_open(struct file_pin *pin, const char *path,
                  const struct stat *expected)
{
    struct location at;
    struct inode *i =
        fs_locate(path, &at) ? fs_find(at.directory, at.name) : NULL;

    if (i == NULL || i->number != expected->st_ino) {
        return ERR_FOREIGN;
    }
    i->opens++;
    *pin = (struct file_pin){i, i->size};
    return 0;
}

size_t file_pin_read(const struct file_pin *pin, void *out, size_t len,
                     size_t offset)
{
    return inode_read(pin->mapping, out, len, offset);
}

void file_pin_close(struct file_pin *pin)
{
    if (pin->mapping != NULL) {
        inode_close(pin->mapping);
        pin->mapping = NULL;
    }
}

/* A simulated -shm is on the heap, where MADV_DONTNEED would erase it. */
WRAP(int, madvise, (void *address, size_t len, int advice));

int sim_madvise(void *address, size_t len, int advice)
{
    (void)address;
    (void)len;
    (void)advice;
    return 0;
}
