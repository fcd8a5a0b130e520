/* What image.c (writing), image_install.c (taking the database's place),
 * image_aside.c (keeping the old one) and file.c share. */
#ifndef VFS_IMAGE_INTERNAL_H
#define VFS_IMAGE_INTERNAL_H

#include <limits.h>
#include <sqlite3.h>
#include <stddef.h>
#include <stdint.h>

#include "base/sidecar.h"
#include "vfs/file/base_files.h"
#include "vfs/file/checksum.h"
#include "wire/file_access.h"

#define IMAGE_SUFFIX SIDECAR_IMAGE
#define SAVING_SUFFIX SIDECAR_DRAFT

/* Copied at a time; SQLite's VFS fails writes of 128 KiB and more. */
#define IMAGE_RUN_BYTES 65536u

/* An image is synced in pieces of this size, so that a sync of the Raft log on
 * the same disk never waits behind the whole database. */
#define IMAGE_SYNC_BYTES (4u << 20)

/* The empty file at the path of the database (image_placeholder.c). */
struct placeholder {
    int fd; /* It holds the lock. -1 if there is no placeholder. */
    struct file_identity identity;
    bool is_own;    /* This writer has created the file. */
    bool is_seized; /* Other processes wait in open(). */
};

struct image_writer {
    const char *path; /* of the database; from sqlite3_create_filename */
    char *temp;       /* the image; sqlite3_free */
    int fd;           /* of `temp`, -1 once closed */
    uint32_t page_size, pages;
    uint32_t unsynced_bytes; /* These were written since the last sync. */
    struct checksum sum;
    bool placed; /* The database has the content of the image. */
    /* A database with this checksum is not saved. It is 0 if there is none. */
    uint64_t expendable;
    char *hash_file; /* It is NULL if none is wanted; sqlite3_free */
    struct placeholder placeholder;
};

/* Locks an empty file at the path, or creates a locked one if there is no file.
 * If that fails, the fetch goes on without a placeholder. */
void placeholder_hold(struct image_writer *w, bool may_create);
/* Borrows the placeholder of a reserved path, or returns the one that `w` has.
 */
void placeholder_exchange(struct image_writer *w);
bool placeholder_is_at_path(const struct image_writer *w);
/* Returns true if the placeholder is the writer's own, and no program has it
 * open or can open it before the release. */
bool placeholder_seize(struct image_writer *w);
/* Unless the image is in place, this also removes an unused placeholder. */
void placeholder_release(struct image_writer *w);
/* Undoes image_bar(). */
void placeholder_unbar(const char *path);

/* Makes the locks of `fd` outlast it. */
void image_keep_locked(int fd);
/* A child process shares the locks until its exec, so closing is not enough. */
void image_unlock(int fd);

/* Is there room for `bytes` more beside `path`? 0, ERR_FULL or -errno. */
int image_room(const char *path, uint64_t bytes);

/* Give `fd` the owner and mode of the database at `path`, or when there is
 * none, those of `restricted` (may be NULL) or of a new file in its directory.
 */
int image_take_owner(int fd, const char *path,
                     const struct file_access *restricted);

/* fsync the folder that holds `path`. */
int image_sync_folder(const char *path);

/* All of `len` bytes at `offset`, or -errno; ERR_FULL for want of room. */
int image_write(int fd, const void *bytes, size_t len, uint64_t offset);
int image_read(int fd, void *bytes, size_t len, uint64_t offset);

/* Check the image as image_writer_install does, and put it in the place of the
 * file `old`, which is not saved. Frees `w` on success. */
int image_take_path(struct image_writer *w, uint64_t checksum,
                    struct file_identity old);

/* Returns false if the database that `a` has open may be discarded. */
struct apply;
bool aside_is_needed(const struct image_writer *w, struct apply *a);

/* Make the image itself the file aside. */
int aside_take(const struct image_writer *w, char aside[PATH_MAX]);

/* Keep the file at the path, which is complete in itself, under a second name
 * before the first one goes to the image. `saved` identifies that file. On
 * failure, `aside` is empty. */
int aside_by_link(const char *path, char aside[PATH_MAX],
                  struct file_identity *saved);

/* Keep a copy of the database that `r` reads, WAL included. */
struct page_reader;
int aside_by_copy(const struct image_writer *w, struct page_reader *r,
                  char aside[PATH_MAX]);

/* Returns true if the two databases certainly have the same schema, with the
 * same root pages and text encoding. */
bool image_same_schema(const char *path, const char *other);

/* Call this after another file has taken `path`. `saved` is the remaining name
 * of the old file, or empty. If that file is in rollback mode, its connections
 * fail from now on, unless it is in use, has other names or cannot be copied.
 */
void image_retire(const char *path, const char *saved);

/* Empties the file at `path` if an install into it was interrupted. Only the
 * image beside such a file tells it from a corrupt one, so call this before
 * that image is removed. Returns 0 if there is nothing to do. */
int file_undo_install(const char *path);
/* Does the same, but leaves the first `bytes`, so that readers keep failing. */
int file_trim_install(const char *path, uint32_t bytes);

/* Run `sql`, whose one answer must be `want`. ERR_BUSY when it is another: the
 * way in which a PRAGMA says that somebody else uses the file. */
int file_expect_answer(sqlite3 *db, const char *sql, const char *want);

/* Closes `db`. Returns `err`, but ERR_IO instead of an ERR_CORRUPT that a
 * failed read explains. */
int file_close_connection(sqlite3 *db, int err);

#endif
