/* A handle on a -wal that can give up its descriptor while it is not used.
 *
 * The handle has xRead, xWrite, xTruncate, xSync and xFileSize. Each of them
 * opens the file again if necessary. If the file has been deleted or replaced
 * meanwhile, its content can still be read, but writes fail.
 *
 * Several threads may use one handle. */
#ifndef VFS_WAL_FILE_H
#define VFS_WAL_FILE_H

#include <sqlite3.h>

/* `name` comes from sqlite3_filename_wal, and must outlive the handle. A
 * missing file is created. Returns 0, ERR_READONLY or another error. */
int wal_file_open(sqlite3_vfs *vfs, const char *name, sqlite3_file **out);
void wal_file_close(sqlite3_file *file);

/* Closes the descriptor, unless it is in use. No other process may write to the
 * file until the next call of wal_file_wake. */
void wal_file_rest(sqlite3_file *file);
void wal_file_wake(sqlite3_file *file);
bool wal_file_is_awake(sqlite3_file *file);

/* Sends the file's dirty pages to the disk, one piece at a time. This does not
 * make them durable. Returns false if a write has failed, which a later sync
 * may not report again. */
bool wal_file_write_out(sqlite3_file *file);

/* Returns the handle of the VFS, which is closed while the file rests. */
sqlite3_file *wal_file_inner(sqlite3_file *file);

#endif
