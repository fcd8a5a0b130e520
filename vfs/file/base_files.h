/* The three files of a WAL-mode database: the database file and the -shm
 * through db_handle.h, and the -wal through SQLite's unix VFS. */
#ifndef VFS_BASE_FILES_H
#define VFS_BASE_FILES_H

#include <pthread.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stdint.h>

#include "vfs/file/file_identity.h"
#include "vfs/file/locked_files.h"

#define SHM_SLOTS 8

/* Files whose replacement is noticed: database, -wal, -shm. */
#define IDENTITIES 3

/* What the users of one open database have in common. */
struct shared_db {
    struct locked_file locked, locked_shm;
    pthread_mutex_t mutex; /* It protects the fields below. */
    unsigned users;
    int holders[SHM_SLOTS]; /* of the shared lock; -1: it is held exclusively */
    sqlite3_file file;      /* The handle of the VFS continues from here. */
};

struct base_files {
    struct shared_db *shared; /* It contains `db`. */
    sqlite3_vfs *vfs;
    const char *name; /* made by sqlite3_create_filename */
    sqlite3_file *db;
    sqlite3_file *wal; /* see wal_file.h */
    uint32_t page_size;
    bool positioned; /* Several threads can read `wal` at the same time. */
    /* What each path named just before it was opened, or zeros if nothing. */
    struct file_identity before[IDENTITIES];
};

/* The VFS that works on plain local files. */
sqlite3_vfs *base_vfs(void);

/* The full path of `path` with symbolic links resolved, and the names of the
 * files beside it, in the form that xOpen wants. Freed with
 * sqlite3_free_filename. */
int base_files_name(const char *path, const char **name);

/* Open database and -wal (created when missing) and take SHARED on the
 * database, so that nobody can be its last closer. ERR_CORRUPT when it is not a
 * WAL-mode database, ERR_BUSY when somebody has it EXCLUSIVE. */
int base_files_open(const char *path, struct base_files *f);
/* Gives another thread the use of the same files, without more descriptors. The
 * files stay open until both have closed them. */
int base_files_share(const struct base_files *from, struct base_files *f);
/* Returns true if nothing else has the database open, in this process or in
 * another. New connections then get SQLITE_BUSY until the files are closed, or
 * until the next function is called. */
bool base_files_lock_exclusive(struct base_files *f);
void base_files_unlock_exclusive(struct base_files *f);
/* The last user unmaps the -shm. */
void base_files_close(struct base_files *f);

/* Finds the file that the path of the database (0), the -wal (1) or the -shm
 * (2) names now. Returns 0 or -errno. */
int base_files_identify(const struct base_files *f, int which,
                        struct file_identity *out);

/* Unlinks the -wal and the -shm if they are still `ours`. If another file has
 * taken the path, SQLite would otherwise apply them to that file. */
void base_files_unlink_sidecars(const struct base_files *f,
                                const struct file_identity ours[IDENTITIES]);

/* Creates the missing -wal and -shm of `path`, with the permissions of the file
 * `like`. A reader with only read permission cannot create them itself. */
void base_files_make_sidecars(const char *path, const char *like);

/* The -shm is mapped now: its locks are to be kept, too. */
int base_files_keep_shm(struct base_files *f);

/* SQLite says read-only, too, of a file that was deleted or made at that very
 * moment: then ERR_BUSY; otherwise ERR_READONLY. */
int base_why_readonly(const char *path);

/* xShmLock, translated, on the `db` of a struct base_files. The locks of users
 * that share the files conflict as those of two connections do. */
int base_shm_exclusive(sqlite3_file *db, int slot, int count);
int base_shm_shared(sqlite3_file *db, int slot);
/* Change the kind of a lock that only this user holds, without a moment in
 * which it is free. They do nothing if it has that kind already. */
int base_shm_upgrade(sqlite3_file *db, int slot);
int base_shm_downgrade(sqlite3_file *db, int slot);
void base_shm_unlock_exclusive(sqlite3_file *db, int slot, int count);
void base_shm_unlock_shared(sqlite3_file *db, int slot);

/* Locks in the -shm. */
enum {
    SLOT_WRITE = 0,
    SLOT_CKPT = 1,
    SLOT_RECOVER = 2,
    SLOT_READ0 = 3,
    READ_SLOTS = 5
};

#endif
