/* Lays out an ELF file as the loader would, so that it can be searched for
 * SQLite (sqlite_search.h). Nothing of it runs, and no other file is read. */
#ifndef VFS_SEARCH_ELF_IMAGE_H
#define VFS_SEARCH_ELF_IMAGE_H

#include "vfs/search/sqlite_search.h"

struct elf_image {
    struct module module;
    void *memory;
    size_t size;
};

/* Takes the `len` bytes of a file, which must be aligned to 8 bytes and outlive
 * the image. Returns 0, -ENOMEM, or ERR_CORRUPT unless they are a program or a
 * shared library for amd64 or arm64. */
int elf_image_init(struct elf_image *image, const void *file, size_t len);
void elf_image_close(struct elf_image *image);

/* Sets *reason to NO_VFS_NONE if the search finds an SQLite with its table in
 * the file at `path`. Only the running program can show the other reasons.
 * Returns as elf_image_init(), or -errno. */
int elf_image_search(const char *path, enum no_vfs_reason *reason);

#endif
