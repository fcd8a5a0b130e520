/* The hashes describe the database file alone. A checkpoint writes the hash of
 * each page that it copies, and syncs the hashes before the WAL can be reset.
 * So a hash can be wrong only if its page is in the WAL, and a start hashes
 * those pages anyway. That also reveals a commit of plain SQLite in the WAL.
 *
 * Any other change writes to the file and moves its ctime, which no program can
 * set. The note has the ctime after the node's last write, but is not synced
 * then. Before a write, the node instead syncs a *window* of a few seconds, in
 * which it may write. A start trusts the hashes in these cases:
 *
 * 1. The times are the noted ones.
 * 2. The node died during a write, the ctime lies in the window, and the WAL
 * has not been reset since. It then has every page that anybody has written.
 * 3. The host has rebooted, and the ctime lies in the window. No program wrote
 *    then, because the node's locks outlast the window.
 *
 * - A write within the same tick of the clock would keep the ctime. The locks
 *   are therefore held until that tick is over.
 * - A write through a mapping sets the ctime only if the page is clean, so the
 *   file is synced first. Some file systems, such as tmpfs, never set it.
 * - A restored file has a newer ctime, and a restored volume has an older one.
 *   fdatasync() does not store the ctime, so a window begins with fsync().
 *
 * Each block has a digest, and an invalid one only makes a start read its
 * pages. No time reveals a failing disk, so the caller verifies the pages
 * later. */
#include "vfs/file/hash_file.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statfs.h>
#include <time.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/bytes.h"
#include "base/err.h"
#include "base/file_io.h"
#include "base/invariant.h"
#include "base/new_file.h"
#include "base/probe.h"
#include "vfs/file/apply_internal.h"
#include "vfs/file/db_handle.h"
#include "wire/entry.h"

#define MAGIC "marmot-hashes-2\n"
#define WINDOW_NS 3'000'000'000u
/* A write needs this much of its window. */
#define WRITE_NS 1'000'000'000u
/* The longest tick of Linux is 10 ms. */
#define TICK_WAITS 25
#define TICK_WAIT_US 1000
#define ZFS_MAGIC 0x2fc12fc1
#define BCACHEFS_MAGIC 0xca451a4e

enum {
    BLOCK_HASHES = 63,
    RUN_BLOCKS = 64,
    RUN_HASHES = BLOCK_HASHES * RUN_BLOCKS
};

/* A disk writes one of these whole or not at all. Block 0 has the note. */
struct block {
    uint8_t words[BLOCK_HASHES][sizeof(uint64_t)];
    uint8_t digest[sizeof(uint64_t)];
};

/* The words of the note, after MAGIC. */
enum {
    NOTE_ID = 2,
    NOTE_PAGE_SIZE,
    NOTE_INODE,
    NOTE_SIZE,
    NOTE_MODIFIED,
    NOTE_CHANGED, /* It is 0 for a file that has just been fetched. */
    NOTE_SINCE,
    NOTE_UNTIL,
    NOTE_BOOT,
    NOTE_SALT, /* It is 0 unless a write is in progress. */
    NOTE_VERIFIED
};

/* ---- blocks -------------------------------------------------------------- */

static uint64_t digest_of(const struct block *b, uint64_t seed)
{
    return XXH3_64bits_withSeed(b->words, sizeof b->words, seed);
}

static off_t offset_of(uint32_t block)
{
    return (off_t)block * (off_t)sizeof(struct block);
}

static int write_at(int fd, const struct block *b, uint32_t first,
                    uint32_t count)
{
    ssize_t n = pwrite(fd, b, count * sizeof *b, offset_of(first));

    return n < 0 ? -errno : (size_t)n < count * sizeof *b ? -ENOSPC : 0;
}

/* A missing or invalid block has only zeros. */
static int read_blocks(const struct hash_file *f, uint32_t first,
                       uint32_t count, struct block *out)
{
    ssize_t n = pread(f->fd, out, count * sizeof *out, offset_of(first));

    for (uint32_t i = 0; n >= 0 && i < count; i++) {
        if ((i + 1) * sizeof *out > (size_t)n ||
            get_le64(out[i].digest) != digest_of(&out[i], f->id + first + i)) {
            out[i] = (struct block){};
        }
    }
    return n < 0 ? -errno : 0;
}

static int write_blocks(struct hash_file *f, uint32_t first, uint32_t count,
                        struct block *b)
{
    for (uint32_t i = 0; i < count; i++) {
        put_le64(b[i].digest, digest_of(&b[i], f->id + first + i));
    }
    f->is_synced = false;
    return write_at(f->fd, b, first, count);
}

static uint8_t *word_at(struct block *blocks, uint32_t index)
{
    return blocks[index / BLOCK_HASHES].words[index % BLOCK_HASHES];
}

/* Stores the hashes that are not 0, from the page after `before` on. They must
 * fit into RUN_BLOCKS blocks. */
static int store(struct hash_file *f, uint32_t before, uint32_t count,
                 const uint64_t *hashes)
{
    struct block blocks[RUN_BLOCKS];
    uint32_t first = 1 + before / BLOCK_HASHES, skip = before % BLOCK_HASHES;
    uint32_t n = howmany(skip + count, BLOCK_HASHES);
    int rv = read_blocks(f, first, n, blocks);
    bool differs = false;

    for (uint32_t i = 0; rv == 0 && i < count; i++) {
        uint8_t *word = word_at(blocks, skip + i);

        if (hashes[i] != 0 && hashes[i] != get_le64(word)) {
            put_le64(word, hashes[i]);
            differs = true;
        }
    }
    return differs ? write_blocks(f, first, n, blocks) : rv;
}

static int store_all(struct hash_file *f, const uint64_t *all, uint32_t pages,
                     const uint8_t *omitted)
{
    uint64_t hashes[RUN_HASHES];
    int rv = 0;

    for (uint32_t done = 0, n; rv == 0 && done < pages; done += n) {
        n = MIN(pages - done, RUN_HASHES);
        for (uint32_t i = 0; i < n; i++) {
            hashes[i] =
                omitted != NULL && isset(omitted, done + i) ? 0 : all[done + i];
        }
        rv = store(f, done, n, hashes);
    }
    return rv;
}

int hash_file_read(const struct apply *a, uint64_t *hashes, uint32_t pages)
{
    struct block blocks[RUN_BLOCKS];
    int rv = 0;

    for (uint32_t done = 0, n; rv == 0 && done < pages; done += n) {
        n = MIN(pages - done, RUN_HASHES);
        rv = read_blocks(&a->hashes, 1 + done / BLOCK_HASHES, RUN_BLOCKS,
                         blocks);
        for (uint32_t i = 0; rv == 0 && i < n; i++) {
            hashes[done + i] = get_le64(word_at(blocks, i));
        }
    }
    return rv;
}

/* SQLite can later grow the file over a page without writing it. */
static int trim(struct hash_file *f, uint32_t pages)
{
    uint32_t last = 1 + pages / BLOCK_HASHES;
    struct block b;
    int rv = read_blocks(f, last, 1, &b);

    for (uint32_t i = pages % BLOCK_HASHES; i < BLOCK_HASHES; i++) {
        put_le64(b.words[i], 0);
    }
    rv = rv != 0 ? rv : write_blocks(f, last, 1, &b);
    return rv == 0 && ftruncate(f->fd, offset_of(last + 1)) != 0 ? -errno : rv;
}

/* ---- the note ------------------------------------------------------------ */

static uint64_t nanoseconds(const struct timespec *t)
{
    return (uint64_t)t->tv_sec * 1'000'000'000u + (uint64_t)t->tv_nsec;
}

static uint64_t now_ns(clockid_t clock)
{
    struct timespec now = {};

    (void)clock_gettime(clock, &now);
    return nanoseconds(&now);
}

/* Returns 0 if it is unknown. */
static uint64_t boot_id(void)
{
    char text[40];
    ssize_t len =
        file_read_text("/proc/sys/kernel/random/boot_id", text, sizeof text);

    return len > 0 ? XXH3_64bits(text, (size_t)len) : 0;
}

static uint64_t wal_salt(const struct apply *a)
{
    struct wal_index_header h;

    return wal_index_read(&a->index, &h) == 0 && h.frames > 0 ? get_le64(h.salt)
                                                              : 0;
}

static struct block make_note(const struct hash_file *f, const struct stat *st,
                              uint32_t page_size)
{
    struct block note = {};

    memcpy(note.words, MAGIC, strlen(MAGIC));
    put_le64(note.words[NOTE_ID], f->id);
    put_le64(note.words[NOTE_PAGE_SIZE], page_size);
    put_le64(note.words[NOTE_INODE], st->st_ino);
    put_le64(note.words[NOTE_SIZE], (uint64_t)st->st_size);
    put_le64(note.words[NOTE_MODIFIED], nanoseconds(&st->st_mtim));
    put_le64(note.words[NOTE_CHANGED], nanoseconds(&st->st_ctim));
    put_le64(note.words[NOTE_SINCE], f->since_ns);
    put_le64(note.words[NOTE_UNTIL], f->until_ns);
    put_le64(note.words[NOTE_BOOT], f->boot);
    put_le64(note.words[NOTE_VERIFIED], f->verified);
    return note;
}

static int write_note(const struct hash_file *f, const struct stat *st,
                      uint32_t page_size, uint64_t salt)
{
    struct block note = make_note(f, st, page_size);

    put_le64(note.words[NOTE_SALT], salt);
    put_le64(note.digest, digest_of(&note, 0));
    return write_at(f->fd, &note, 0, 1);
}

static int note_file(struct apply *a, uint64_t salt)
{
    struct stat st;

    return db_handle_stat(a->files.db, &st)
               ? write_note(&a->hashes, &st, a->files.page_size, salt)
               : ERR_IO;
}

static uint64_t word(const struct block *note, unsigned index)
{
    return get_le64(note->words[index]);
}

static bool read_note(const struct hash_file *f, struct block *note)
{
    return pread(f->fd, note, sizeof *note, 0) == sizeof *note &&
           memcmp(note->words, MAGIC, strlen(MAGIC)) == 0 &&
           get_le64(note->digest) == digest_of(note, 0);
}

/* A window in the future means that the clock has gone back. */
static bool explains(const struct block *note, const struct apply *a,
                     const struct stat *st)
{
    uint64_t changed = nanoseconds(&st->st_ctim), boot = boot_id();

    if (word(note, NOTE_INODE) != st->st_ino ||
        word(note, NOTE_PAGE_SIZE) != a->files.page_size) {
        return false;
    }
    if (word(note, NOTE_SIZE) == (uint64_t)st->st_size &&
        word(note, NOTE_MODIFIED) == nanoseconds(&st->st_mtim) &&
        (word(note, NOTE_CHANGED) == changed ||
         word(note, NOTE_CHANGED) == 0)) {
        return true;
    }
    if (changed < word(note, NOTE_SINCE) || changed > word(note, NOTE_UNTIL) ||
        word(note, NOTE_UNTIL) > now_ns(CLOCK_REALTIME) + WINDOW_NS ||
        boot == 0 || word(note, NOTE_BOOT) == 0) {
        return false;
    }
    return word(note, NOTE_BOOT) != boot ||
           (word(note, NOTE_SALT) != 0 && word(note, NOTE_SALT) == wal_salt(a));
}

/* These file systems take their times from this kernel's clock, and set them
 * for writes through a mapping. */
static bool has_reliable_times(const char *path, const struct stat *st)
{
    static const uint32_t types[] = {
        EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC,    ZFS_MAGIC,
        F2FS_SUPER_MAGIC, BCACHEFS_MAGIC,  OVERLAYFS_SUPER_MAGIC};
    struct statfs fs;

    /* A time without a fraction means that only whole seconds are stored. */
    if (st->st_ctim.tv_nsec == 0 || statfs(path, &fs) != 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if ((uint32_t)fs.f_type == types[i]) {
            return true;
        }
    }
    return false;
}

/* Returns true once a write would get a later time than the file has. */
static bool await_next_tick(const struct stat *st)
{
    for (int i = 0; i < TICK_WAITS; i++) {
        if (now_ns(CLOCK_REALTIME_COARSE) > nanoseconds(&st->st_ctim)) {
            return true;
        }
        usleep(TICK_WAIT_US);
    }
    return false;
}

/* ---- attaching ----------------------------------------------------------- */

bool hash_file_is_attached(const struct apply *a)
{
    return a->hashes.is_attached;
}

static void close_file(struct hash_file *f)
{
    close(f->fd);
    *f = (struct hash_file){};
}

void hash_file_discard(struct apply *a)
{
    if (a->hashes.is_attached) {
        if (ftruncate(a->hashes.fd, 0) == 0) {
            (void)fsync(a->hashes.fd);
        }
        close_file(&a->hashes);
    }
}

static int discard_unless_zero(struct apply *a, int rv)
{
    if (rv != 0) {
        hash_file_discard(a);
    }
    return rv;
}

void hash_file_remove(const char *path)
{
    if (unlink(path) == 0) {
        (void)folder_sync_of(path);
    }
}

static int open_file(struct hash_file *f, const char *path, int flags)
{
    int fd = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC | flags, 0600);

    if (fd < 0) {
        return probe_error(errno);
    }
    *f = (struct hash_file){.is_attached = true, .fd = fd, .boot = boot_id()};
    sqlite3_randomness(sizeof f->id, &f->id);
    return 0;
}

static int check_note(struct apply *a, uint32_t *pages)
{
    struct hash_file *f = &a->hashes;
    struct block note;
    struct stat st;
    int rv;

    if (!read_note(f, &note)) {
        return ERR_CORRUPT;
    }
    if (!db_handle_stat(a->files.db, &st) || !explains(&note, a, &st)) {
        return ERR_FOREIGN;
    }
    f->id = word(&note, NOTE_ID);
    f->verified = (uint32_t)word(&note, NOTE_VERIFIED);
    *pages = (uint32_t)((uint64_t)st.st_size / a->files.page_size);
    rv = trim(f, *pages);
    return rv != 0 ? rv : write_note(f, &st, a->files.page_size, 0);
}

int hash_file_open(struct apply *a, const char *path, uint32_t *pages)
{
    int rv;

    hash_file_detach(a);
    rv = open_file(&a->hashes, path, 0);
    if (rv == 0 && (rv = check_note(a, pages)) != 0) {
        close_file(&a->hashes);
    }
    return rv;
}

int hash_file_create(struct apply *a, const char *path)
{
    struct stat st;
    int rv;

    if (a->hashes.is_attached) {
        return 0;
    }
    if (!db_handle_stat(a->files.db, &st) ||
        !has_reliable_times(a->files.name, &st)) {
        return -ENOTSUP;
    }
    rv = open_file(&a->hashes, path, O_CREAT | O_TRUNC);
    return rv != 0 ? rv : discard_unless_zero(a, note_file(a, 0));
}

int hash_file_store(struct apply *a, const uint64_t *hashes, uint32_t pages,
                    const uint8_t *omitted)
{
    return store_all(&a->hashes, hashes, pages, omitted);
}

/* The node's locks end now, so the disk must not keep an open window. */
void hash_file_detach(struct apply *a)
{
    struct hash_file *f = &a->hashes;
    bool has_window = f->until_ns > now_ns(CLOCK_REALTIME_COARSE);
    struct stat st;

    if (!f->is_attached) {
        return;
    }
    f->since_ns = f->until_ns = 0;
    if (a->sync_failed || a->stamp.touched ||
        !db_handle_stat(a->files.db, &st) ||
        nanoseconds(&st.st_mtim) != (uint64_t)a->stamp.modified_ns ||
        !await_next_tick(&st) ||
        write_note(f, &st, a->files.page_size, 0) != 0 ||
        (has_window && fdatasync(f->fd) != 0)) {
        hash_file_discard(a);
    } else {
        close_file(f);
    }
}

int hash_file_write(const char *path, const char *database, uint32_t page_size,
                    const uint64_t *hashes, uint32_t pages)
{
    struct hash_file f;
    struct stat st;
    int rv;

    if (stat(database, &st) != 0 || !has_reliable_times(database, &st) ||
        !await_next_tick(&st)) {
        return -ENOTSUP;
    }
    rv = open_file(&f, path, O_CREAT | O_TRUNC);
    if (rv == 0) {
        st.st_ctim = (struct timespec){};
        rv = store_all(&f, hashes, pages, NULL);
        rv = rv != 0 ? rv : write_note(&f, &st, page_size, 0);
        close_file(&f);
    }
    return rv;
}

/* ---- edits of the note --------------------------------------------------- */

/* A new note would have the database's present times, and so hide a write of
 * another program. The stored one is edited instead. */
static void edit_note(const struct hash_file *f, struct block *note,
                      unsigned index, uint64_t value)
{
    if (word(note, index) != value) {
        put_le64(note->words[index], value);
        put_le64(note->digest, digest_of(note, 0));
        (void)write_at(f->fd, note, 0, 1);
    }
}

/* A write would have changed the mtime too. */
void hash_file_attributes_changed(struct apply *a)
{
    struct block note;
    struct stat st;

    if (pthread_mutex_trylock(&a->file_mutex) != 0) {
        return;
    }
    if (a->hashes.is_attached && read_note(&a->hashes, &note) &&
        db_handle_stat(a->files.db, &st) &&
        word(&note, NOTE_MODIFIED) == nanoseconds(&st.st_mtim)) {
        edit_note(&a->hashes, &note, NOTE_CHANGED, nanoseconds(&st.st_ctim));
    }
    pthread_mutex_unlock(&a->file_mutex);
}

uint32_t hash_file_verified(const struct apply *a)
{
    return a->hashes.verified;
}

void hash_file_set_verified(struct apply *a, uint32_t page)
{
    struct hash_file *f = &a->hashes;
    struct block note;

    if (pthread_mutex_trylock(&a->file_mutex) != 0) {
        return;
    }
    if (f->is_attached && f->verified != page && read_note(f, &note)) {
        f->verified = page;
        edit_note(f, &note, NOTE_VERIFIED, page);
    }
    pthread_mutex_unlock(&a->file_mutex);
}

/* ---- checkpoints --------------------------------------------------------- */

static int begin_window(struct apply *a)
{
    struct hash_file *f = &a->hashes;
    struct stat st;
    int rv;

    if (!db_handle_stat(a->files.db, &st)) {
        return ERR_IO;
    }
    if (fsync(db_handle_fds(a->files.db).file) != 0) {
        a->sync_failed = true; /* The kernel reports an error only once. */
        return ERR_IO;
    }
    f->since_ns = nanoseconds(&st.st_ctim);
    f->until_ns = now_ns(CLOCK_REALTIME) + WINDOW_NS;
    rv = write_note(f, &st, a->files.page_size, wal_salt(a));
    return rv == 0 && fdatasync(f->fd) != 0 ? -errno : rv;
}

void hash_file_before_write(struct apply *a)
{
    uint64_t left_ns = a->hashes.until_ns - now_ns(CLOCK_REALTIME);

    if (a->hashes.is_attached) {
        (void)discard_unless_zero(a, a->stamp.touched ? ERR_FOREIGN
                                     : left_ns < WRITE_NS || left_ns > WINDOW_NS
                                         ? begin_window(a)
                                         : note_file(a, wal_salt(a)));
    }
}

void hash_file_after_write(struct apply *a)
{
    if (a->hashes.is_attached) {
        (void)discard_unless_zero(
            a, a->stamp.touched ? ERR_FOREIGN : note_file(a, 0));
    }
}

void hash_file_put(struct apply *a, uint32_t first, uint32_t count,
                   const uint8_t *images)
{
    uint64_t hashes[WAL_PAGE_SIZE_MAX / WAL_PAGE_SIZE_MIN];
    uint32_t size = a->files.page_size;

    if (a->hashes.is_attached) {
        ASSERT(count <= sizeof hashes / sizeof *hashes);
        for (uint32_t i = 0; i < count; i++) {
            hashes[i] = page_hash(first + i, images + (size_t)i * size, size);
        }
        (void)discard_unless_zero(a,
                                  store(&a->hashes, first - 1, count, hashes));
    }
}

void hash_file_truncate(struct apply *a, uint32_t pages)
{
    if (a->hashes.is_attached) {
        (void)discard_unless_zero(a, trim(&a->hashes, pages));
    }
}

void hash_file_sync(struct apply *a)
{
    struct hash_file *f = &a->hashes;

    if (f->is_attached && !f->is_synced) {
        f->is_synced = true;
        (void)discard_unless_zero(a, fdatasync(f->fd));
    }
}
