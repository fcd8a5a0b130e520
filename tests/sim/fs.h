/* An in-memory file system with two directories for each node.
 *
 *   /K/NAME   is in the directory of the databases of node K.
 *   K/NAME    is in the Raft directory of node K.
 *
 * A follower has a letter in place of K, and its state directory
 * /K/.marmot-follow.d in place of a Raft directory.
 *
 * A change of names is durable at once. Data is durable after a sync, and a
 * power cut keeps an arbitrary prefix of the later writes to each file.
 *
 * The product reaches these files through syscalls.c and sqlite_vfs.c. */
#ifndef TESTS_SIM_FS_H
#define TESTS_SIM_FS_H

#include <limits.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"

/* The node and the programs are different users of one group. */
#define NODE_UID 1001u
#define PROGRAM_UID 1002u
#define SHARED_GID 1000u

#define SHM_BLOCKS_MAX 16
#define FS_STATE_DIRECTORY ".marmot-follow.d"

struct sim_node;
struct undo;
struct view;

struct inode {
    uint64_t number;
    unsigned links, opens; /* The inode is freed when both are 0. */
    mode_t mode;
    uid_t uid;
    uint8_t *bytes;
    size_t size, capacity;
    uint64_t version;    /* Every change of the bytes gives a new value. */
    int64_t modified_ns; /* Corruption does not change this time. */
    struct undo *undo;   /* These are the unsynced writes, newest first. */
    uint8_t owner[32];   /* This is the attribute of vfs/file/wal_owner.h. */
    bool listens;        /* It is a socket with a listener. */
    /* sqlite_vfs.c owns these fields. A -shm has its data in `blocks`. */
    struct list handles, mappings;
    void *blocks[SHM_BLOCKS_MAX];
    struct view *view; /* file.c caches here what a reader sees. */
};

struct name {
    char text[NAME_MAX + 1];
    uint64_t hash;
    unsigned next; /* This continues the chain of its bucket. */
    struct inode *inode;
};

struct directory {
    struct name *names;
    unsigned n_names, capacity;
    /* There are `capacity` chains. A link is an index plus one, or else 0. */
    unsigned *buckets;
    uint64_t version; /* It counts the changes of names. */
    unsigned number;  /* It tells apart the directories of one path; < 64. */
};

/* A parsed path. An empty `name` means the directory itself. */
struct location {
    struct sim_node *node;
    struct directory *directory;
    const char *name;
};

/* ---- fs.c ---------------------------------------------------------------- */

/* While this is set, a program or the operator makes the calls, and not the
 * node. They may use every file, and do not die with the node. */
extern bool fs_as_program;

/* Returns false if `path` is outside the simulation. */
bool fs_locate(const char *path, struct location *out);
/* Returns NULL if the name does not exist. */
struct inode *fs_find(const struct directory *d, const char *name);
/* Returns true if the caller is a node that has died. It changes nothing. */
bool fs_is_dead(const struct sim_node *n);
bool fs_is_full(const struct location *at);
/* `want` is a mask of R_OK and W_OK. */
bool fs_permits(const struct inode *i, int want);

/* The new inode has no name and is open once. */
struct inode *inode_new(mode_t mode);
void inode_close(struct inode *i);

/* These return 0 or -errno. */
int fs_link(const struct location *at, struct inode *i);
int fs_unlink(const struct location *at);
int fs_rename(const struct location *from, const struct location *to);
int fs_exchange(const struct location *a, const struct location *b);
/* Takes the flags of open(2). The caller closes `*out` with inode_close. */
int fs_open(const struct location *at, int flags, mode_t mode,
            struct inode **out);
int fs_write(const struct location *at, struct inode *i, const void *bytes,
             size_t len, size_t offset);
int fs_resize(const struct location *at, struct inode *i, size_t size);
int fs_sync(const struct location *at, struct inode *i);

/* Returns the number of bytes that were read. */
size_t inode_read(const struct inode *i, void *out, size_t len, size_t offset);
/* Reads the start of the file as it is on the disk, and returns its size. */
size_t inode_read_synced(const struct inode *i, uint8_t *out, size_t len);
/* Flips a bit as a failing disk does: the modification time stays. */
void inode_corrupt(struct inode *i, size_t offset);

/* `keep_none` loses every unsynced write. */
void directory_power_cut(struct directory *d, bool keep_none);
struct directory directory_copy(const struct directory *d);
void directory_clear(struct directory *d);

/* ---- syscalls.c, notifications.c ----------------------------------------- */

struct watcher;

struct descriptor {
    bool used;
    struct location at;  /* `name` is not kept. */
    struct inode *inode; /* It is NULL for a directory or an unbound socket. */
    size_t offset;
    void *stream;            /* This is the FILE that uses it, or NULL. */
    struct watcher *watcher; /* It is set for an inotify instance. */
    bool is_socket;
};

int descriptor_new(void);
/* Returns NULL if `fd` is not an open descriptor of the simulation. */
struct descriptor *descriptor_of(int fd);
/* As fs_locate, and also for paths below /proc/self/fd. */
bool syscall_locate(const char *path, struct location *out);
/* Returns the inode of a path that names a descriptor, or else NULL. */
struct inode *syscall_inode_of(const char *path);
/* Returns the number of descriptors that are open on the node's files. */
unsigned descriptors_open(const struct sim_node *n);

/* Tells the node's inotify instances and libuv watchers about a name. */
void notifications_send(const struct location *at, uint32_t mask);
ssize_t watcher_read(struct watcher *w, void *out, size_t len);
void watcher_free(struct watcher *w);

/* ---- sqlite_vfs.c -------------------------------------------------------- */

/* Makes the simulated file system SQLite's VFS "unix". */
void sqlite_vfs_register(void);
struct inode *sqlite_vfs_inode(sqlite3_file *file);
/* Returns the -shm that the handle has mapped, or NULL. */
struct inode *sqlite_vfs_shm(sqlite3_file *file);
bool sqlite_vfs_is_locked(const struct inode *i);

#endif
