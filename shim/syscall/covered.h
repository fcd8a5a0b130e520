/* The modules whose SQLite has Marmot's VFS, so that libc.c must not serve it.
 *
 * A module that has loaded the extension, such as the shared SQLite, is
 * *exempt* as a whole. A module that builtin.h has found may be an entire
 * runtime, whose own file operations must stay guarded. Only its calls that
 * look like SQLite's are left alone. */
#ifndef SHIM_SYSCALL_COVERED_H
#define SHIM_SYSCALL_COVERED_H

/* Adds the module of `code` without exempting it, before the VFS is registered.
 * Returns false if memory is short. */
bool covered_add_sqlite(const void *code);
/* Undoes that. */
void covered_remove_sqlite(const void *code);

bool covered_is_exempt(const void *caller);
/* Returns true for both kinds of module. */
bool covered_has_sqlite(const void *caller);

#endif
