/* Keeps the page hashes of a database file on the disk, so that a start need
 * not read the database (FORMATS.md, NAME.hashes).
 *
 * While a hash file is *attached* to a struct apply, each checkpoint updates
 * it. It therefore stays valid through a crash or a power cut. Its *note* tells
 * the node's own writes from those of any other program. hash_file.c explains
 * why that is enough.
 *
 * A failure detaches and empties the file, and only costs a later scan. No
 * checkpoint may run during the calls of the first group. */
#ifndef VFS_FILE_HASH_FILE_H
#define VFS_FILE_HASH_FILE_H

#include <stdint.h>

struct apply;

/* It is part of struct apply, whose file_mutex guards it. */
struct hash_file {
    bool is_attached;
    bool is_synced; /* The disk has all hashes. */
    int fd;
    uint64_t id;   /* It seeds the digests, so no block of another file fits. */
    uint64_t boot; /* It is a hash of the kernel's boot id, or 0. */
    /* The disk has a note that allows writes of the node between these times,
     * or both are 0. */
    uint64_t since_ns, until_ns;
    uint32_t verified; /* The scrub continues after this page. */
};

/* Attaches the file at `path`, and gives the size of the database file. Call it
 * before any write.
 *
 * Returns 0, ERR_NOT_FOUND, ERR_FOREIGN if the database may have changed,
 * ERR_CORRUPT if the file is of another version, or -errno. After a failure the
 * caller must remove the file. */
int hash_file_open(struct apply *a, const char *path, uint32_t *pages);

/* Attaches a new file without hashes, unless one is attached. Returns 0,
 * -ENOTSUP if the database's times might not reveal a change, or -errno. */
int hash_file_create(struct apply *a, const char *path);

/* A hash is 0 if the attached file lacks it. The hashes ignore the WAL. */
int hash_file_read(const struct apply *a, uint64_t *hashes, uint32_t pages);
/* Stores the hashes that are not 0, and whose bit in `omitted` is clear. */
int hash_file_store(struct apply *a, const uint64_t *hashes, uint32_t pages,
                    const uint8_t *omitted);

bool hash_file_is_attached(const struct apply *a);
/* Detaches the file, which stays valid until the database's next change. It may
 * sleep for one tick of the system's clock. apply_close() calls it. */
void hash_file_detach(struct apply *a);
/* Detaches the file, and empties it durably. */
void hash_file_discard(struct apply *a);

/* Removes the file durably. Do so before any write that it will not see. */
void hash_file_remove(const char *path);

/* Writes a file for a database that has no WAL, and may then be renamed. No
 * program may be able to write it during the call. */
int hash_file_write(const char *path, const char *database, uint32_t page_size,
                    const uint64_t *hashes, uint32_t pages);

/* ---- edits of the note, which are unsynced and yield to a checkpoint ---- */

/* Call this after setting attributes of the database, which moves its ctime. */
void hash_file_attributes_changed(struct apply *a);
/* The scrub continues after this page, which is 0 if none is stored. */
uint32_t hash_file_verified(const struct apply *a);
void hash_file_set_verified(struct apply *a, uint32_t page);

/* ---- for checkpoints, which hold file_mutex ---- */

/* Call the first one between stamp_before_write() and a change of content.
 * stamp_after_write() calls the second one. */
void hash_file_before_write(struct apply *a);
void hash_file_after_write(struct apply *a);
void hash_file_put(struct apply *a, uint32_t first, uint32_t count,
                   const uint8_t *images);
void hash_file_truncate(struct apply *a, uint32_t pages);
/* Call this before the WAL may be reset. */
void hash_file_sync(struct apply *a);

#endif
