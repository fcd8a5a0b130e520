/* What an executable or a library is, and what it has to do with SQLite, as far
 * as its bytes tell. Nothing of it is run or loaded. */
#ifndef BASE_ELF_LOOK_H
#define BASE_ELF_LOOK_H

#include <stdbool.h>
#include <stdint.h>

#define ELF_INTERP_MAX 256

struct elf_look {
    bool script;                 /* It begins with "#!" and `interp`. */
    bool elf;                    /* the rest is set for ELF files only */
    bool native;                 /* 64 bits, and of this host's processor */
    unsigned bits;               /* 32 or 64 */
    char interp[ELF_INTERP_MAX]; /* the loader; "": static, or a library */
    bool go;                     /* Go has built it. */

    /* elf_look_headers() leaves these false. */
    bool marmot;    /* It is one of Marmot's own programs. */
    bool imports;   /* calls sqlite3_* of a shared library */
    bool exports;   /* has sqlite3_* for others */
    bool holds;     /* SQLite itself is in it */
    bool names;     /* "libsqlite3.so" is written in it */
    bool cipher;    /* the SQLite in it is SQLCipher */
    bool past_libc; /* SQLite in Go: it makes its own system calls */
    bool
        sets_timeout; /* It has a driver that sets a busy timeout by default. */
    const struct driver *driver; /* It is in base/drivers.h, or NULL. */
};

/* Returns 0, also for what is no ELF file, or -errno. A file that contradicts
 * itself is read as far as it makes sense. */
int elf_look(const char *path, struct elf_look *out);

/* Like elf_look(), but reads only a few pages of the file. */
int elf_look_headers(const char *path, struct elf_look *out);

#endif
