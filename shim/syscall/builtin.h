/* Gives Marmot's VFS to an SQLite that is compiled into a module.
 *
 * 1. SQLite calls lstat() on a database's name before it calls xOpen. The first
 *    lstat() from each place therefore has its module searched for the VFS
 *    "unix" (vfs/search/sqlite_search.h). If there is one, it is *armed*: its
 * xOpen is replaced. No code of SQLite runs, so sqlite3_config() still works.
 * 2. The first xOpen of a database searches for SQLite's table of functions,
 *    and loads libmarmot.so as an extension through it. "unix" itself then
 *    becomes Marmot's VFS, which also serves the connection that is opening.
 *
 * If step 2 fails, "unix" gets its xOpen back, and libc.c serves that SQLite.
 * guest_report_why_no_vfs() then has the reason. */
#ifndef SHIM_SYSCALL_BUILTIN_H
#define SHIM_SYSCALL_BUILTIN_H

/* The code at `caller` is calling lstat(). Keeps errno. */
void builtin_note_lstat(const void *caller);

#endif
