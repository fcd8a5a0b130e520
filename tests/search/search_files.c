/* Searches the files whose paths are on the standard input, separated by zero
 * bytes, and lists those in which it finds SQLite. A match is false if the file
 * lacks two texts that every SQLite has. The exit status is 1 after one. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "vfs/search/elf_image.h"

static bool has_sqlite(const char *path)
{
    int fd = open(path, O_RDONLY);
    size_t len = (size_t)lseek(fd, 0, SEEK_END);
    void *file = mmap(NULL, len, PROT_READ, MAP_PRIVATE, fd, 0);
    bool has =
        file != MAP_FAILED &&
        memmem(file, len, "sqlite_sequence", 15) != NULL &&
        memmem(file, len, "database disk image is malformed", 32) != NULL;

    munmap(file, len);
    close(fd);
    return has;
}

int main(void)
{
    unsigned files = 0, matches = 0, false_matches = 0;
    enum no_vfs_reason reason;
    char *path = NULL;
    size_t size = 0;

    while (getdelim(&path, &size, '\0', stdin) > 0) {
        bool is_real;

        if (elf_image_search(path, &reason) != 0) {
            continue;
        }
        files++;
        is_real = has_sqlite(path);
        if (reason != NO_VFS_NOT_FOUND || is_real) {
            printf("%-9s %s\n",
                   !is_real                    ? "FALSE"
                   : reason == NO_VFS_NONE     ? "found"
                   : reason == NO_VFS_NO_TABLE ? "no table"
                                               : "missed",
                   path);
            matches += reason == NO_VFS_NONE;
            false_matches += !is_real;
        }
    }
    free(path);
    printf("%u ELF files, %u with SQLite and its table, %u false matches\n",
           files, matches, false_matches);
    return false_matches > 0 || files == 0;
}
