/* Keeps a file alive without a descriptor.
 *
 * A pin is a read-only mapping. While it exists, the content survives the
 * deletion of the file, its inode number is not reused, and a write error of
 * the disk is still reported by the next sync. */
#ifndef VFS_FILE_PIN_H
#define VFS_FILE_PIN_H

#include <stddef.h>
#include <sys/stat.h>

struct file_pin {
    void *mapping; /* This is NULL if nothing is pinned. */
    size_t size;   /* of the file when it was pinned */
};

/* Pins the file at `path` if it has the device and inode of `expected`. The
 * process must hold no POSIX lock on it. Returns 0, ERR_FOREIGN or -errno. */
int file_pin_open(struct file_pin *pin, const char *path,
                  const struct stat *expected);
/* Returns how many bytes were read, which is fewer at the end of the file. */
size_t file_pin_read(const struct file_pin *pin, void *out, size_t len,
                     size_t offset);
/* Does nothing if nothing is pinned. */
void file_pin_close(struct file_pin *pin);

#endif
