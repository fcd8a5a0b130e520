/* Recognizes an SQLite that is compiled into a module, without symbols.
 *
 * A *module* is a program or a shared library in memory, after relocation. The
 * search relies on two layouts that SQLite publishes and only ever extends:
 * sqlite3_vfs, and the *table* of functions that it gives to extensions
 * (sqlite3_api_routines). It reads only what the module's file has provided.
 * It writes nothing, calls nothing, and needs only libc's headers. */
#ifndef VFS_SEARCH_SQLITE_SEARCH_H
#define VFS_SEARCH_SQLITE_SEARCH_H

#include <elf.h>
#include <stddef.h>
#include <stdint.h>

/* Why a program's SQLite lacks Marmot's VFS. Nodes receive these numbers. */
enum no_vfs_reason {
    NO_VFS_NONE, /* It has the VFS, or the reason is unknown. */
    NO_VFS_NOT_FOUND,
    NO_VFS_TURNED_OFF,
    NO_VFS_NO_TABLE,
    NO_VFS_OTHER_VFS,
    NO_VFS_NO_LIBRARY,
    NO_VFS_TOO_OLD,
    NO_VFS_SUPERVISED,
};

/* A SESSION_METHOD of this value plus a reason precedes METHOD_LIBC. */
#define NO_VFS_METHOD 256u

/* Returns a clause such as "its SQLite was not recognized", or "". */
const char *no_vfs_text(enum no_vfs_reason reason);

/* All addresses are those that the module's own pointers have. */
struct module {
    const Elf64_Phdr *segments;
    unsigned count;
    unsigned machine; /* EM_X86_64 or EM_AARCH64 */
    uintptr_t bias;   /* Add it to a segment's p_vaddr to get its address. */
    uintptr_t shift;  /* Add it to an address to read there; 0 if it runs. */
    /* The loader may have bound exported functions to this other code. */
    uintptr_t interposer, interposer_end;
};

/* Returns true if `address` is in the module's code. */
bool module_has_code(const struct module *m, uintptr_t address);

/* Returns the address of the VFS "unix", which is writable and is followed by
 * "unix-none". Returns 0 unless the module has exactly one. */
uintptr_t sqlite_search_vfs(const struct module *m);

/* Returns the address of the table that belongs to such a VFS. Returns 0 unless
 * there is exactly one, of SQLite 3.32 or later. */
uintptr_t sqlite_search_table(const struct module *m, uintptr_t vfs);

#endif
