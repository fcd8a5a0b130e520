#include "hosting/mirror/entry.h"

/* The EVP interface would link most of OpenSSL into marmot-run. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/path.h"

void file_entry_init(struct file_entry *e, const char *path,
                     const struct stat *st)
{
    memset(e, 0, offsetof(struct file_entry, content));
    snprintf(e->path, sizeof e->path, "%s", path);
    if (st == NULL) {
        return;
    }
    e->mode = st->st_mode;
    e->uid = st->st_uid;
    e->gid = st->st_gid;
    if (S_ISREG(st->st_mode)) {
        e->size = st->st_size;
        e->mtime_ns = (int64_t)((uint64_t)st->st_mtim.tv_sec * 1000000000u +
                                (uint64_t)st->st_mtim.tv_nsec);
    }
}

int64_t file_entry_digest(const struct file_entry *e)
{
    const int64_t fields[] = {e->mode, e->uid, e->gid, e->mtime_ns, e->size};

    return (int64_t)XXH64(e->content, e->content_len,
                          XXH64(fields, sizeof fields, 0));
}

int64_t file_entry_offset(const struct file_entry *e, size_t number)
{
    int64_t n = (int64_t)number, whole = e->size / MIRROR_CHUNK_BYTES;
    int64_t offset = n <= whole ? n * MIRROR_CHUNK_BYTES
                                : whole * MIRROR_CHUNK_BYTES +
                                      (n - whole) * MIRROR_PIECE_BYTES;

    return number < e->content_len / MIRROR_HASH_BYTES && offset < e->size
               ? offset
               : e->size;
}

bool file_entry_matches(const struct file_entry *e, size_t number, int fd,
                        uint8_t buffer[MIRROR_CHUNK_BYTES])
{
    int64_t offset = file_entry_offset(e, number);
    int64_t len = file_entry_offset(e, number + 1) - offset;
    uint8_t hash[MIRROR_HASH_BYTES];

    if (len > MIRROR_CHUNK_BYTES ||
        pread(fd, buffer, (size_t)len, offset) != len) {
        return false;
    }
    file_chunk_hash(buffer, (size_t)len, hash);
    return file_chunk_has_key(hash, e->content + number * MIRROR_HASH_BYTES);
}

/* Equal hashes share a chunk, and uploads are untrusted, so the hash must be
 * cryptographic. */
void file_chunk_hash(const void *bytes, size_t len,
                     uint8_t hash[MIRROR_HASH_BYTES])
{
    SHA256_CTX context;

    SHA256_Init(&context);
    SHA256_Update(&context, bytes, len);
    SHA256_Final(hash, &context);
}

bool file_chunk_has_key(const uint8_t hash[MIRROR_HASH_BYTES],
                        const uint8_t key[MIRROR_HASH_BYTES])
{
    return memcmp(hash + MIRROR_KEY_ID_BYTES, key + MIRROR_KEY_ID_BYTES,
                  MIRROR_HASH_BYTES - MIRROR_KEY_ID_BYTES) == 0;
}

bool file_path_is_top(const char *path)
{
    return strcmp(path, MIRROR_TOP) == 0;
}

bool file_paths_are_siblings(const char *a, const char *b)
{
    int len = path_prefix_length(a);

    return len == path_prefix_length(b) && memcmp(a, b, (size_t)len) == 0;
}
