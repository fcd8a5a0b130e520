/* One version of a file, a directory or a symbolic link. */
#ifndef HOSTING_MIRROR_ENTRY_H
#define HOSTING_MIRROR_ENTRY_H

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#define MIRROR_FILE_MAX (1 << 30)
#define MIRROR_ENTRIES_MAX 500000
#define MIRROR_PATH_MAX 1024
/* This also holds a path that exceeds the limit by one name. */
#define MIRROR_PATH_BYTES (MIRROR_PATH_MAX + 258)
#define MIRROR_CHUNK_BYTES (1 << 19)
/* If a file was stored while it grew, its last chunk is in pieces of this size.
 */
#define MIRROR_PIECE_BYTES (1 << 14)
#define MIRROR_HASH_BYTES 32

/* This is the path of the mirrored directory itself. */
#define MIRROR_TOP "."

/* These flags are part of an entry's mode. */
#define ENTRY_OUTDATED (INT64_C(1) << 32) /* A newer version was refused. */
#define ENTRY_HAS_ACL (INT64_C(1) << 33)

struct file_entry {
    char path[MIRROR_PATH_BYTES]; /* It is relative to the directory. */
    int64_t version;
    int64_t mode;     /* It is 0 if nothing is at the path. */
    int64_t uid, gid; /* See owners.h. */
    int64_t mtime_ns, size;
    /* A file has the keys of its chunks, and a link has its target. */
    size_t content_len;
    uint8_t content[MIRROR_FILE_MAX / MIRROR_CHUNK_BYTES * MIRROR_HASH_BYTES];
};

/* Leaves the content empty. If `st` is NULL, the entry is a deletion. */
void file_entry_init(struct file_entry *e, const char *path,
                     const struct stat *st);

/* Returns a hash of the attributes and the content. */
int64_t file_entry_digest(const struct file_entry *e);

/* Returns where the chunk or piece with this number begins in a regular file,
 * or the file's size if there is none. */
int64_t file_entry_offset(const struct file_entry *e, size_t number);

/* Returns true if the open file has the bytes of that chunk or piece. */
bool file_entry_matches(const struct file_entry *e, size_t number, int fd,
                        uint8_t buffer[MIRROR_CHUNK_BYTES]);

void file_chunk_hash(const void *bytes, size_t len,
                     uint8_t hash[MIRROR_HASH_BYTES]);

/* A chunk's key is its hash, in which an id may replace this many first bytes.
 */
#define MIRROR_KEY_ID_BYTES 8
bool file_chunk_has_key(const uint8_t hash[MIRROR_HASH_BYTES],
                        const uint8_t key[MIRROR_HASH_BYTES]);

bool file_path_is_top(const char *path);

bool file_paths_are_siblings(const char *a, const char *b);

#endif
