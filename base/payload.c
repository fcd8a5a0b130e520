/* A transaction can be larger than the host's memory, so large payloads can be
 * spilled to disk. A payload is AWAKE while it is in ordinary memory, MOVING
 * while one thread spills it, and RESTS afterwards.
 *
 * To spill a payload, the thread writes the whole memory pages inside its
 * allocation to an unnamed file, and maps that file over them. The address and
 * the content stay the same, but the kernel can now evict the pages. If the
 * file cannot be written, the payload stays awake. A spilled payload is freed
 * by a background thread, because that deletes its file.
 *
 * Only payloads of at least LARGE_BYTES are spilled, and only while their total
 * in memory exceeds AWAKE_BYTES. The log retains some of them anyway. */
#include "base/payload.h"

#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/new_file.h"
#include "base/out_of_memory.h"

/* Payloads of at least LARGE_BYTES are counted, and are spilled to disk while
 * their total in memory exceeds AWAKE_BYTES. The log retains some of them
 * anyway. */
#define LARGE_BYTES (96u << 10)
#define AWAKE_BYTES (64u << 20)
#define IDLE_BYTES (2u << 20) /* This is a multiple of every page size. */

enum { AWAKE, MOVING, RESTS, MAPPED };

static _Atomic size_t awake; /* Bytes of large payloads in memory. */

static void count(const struct payload *p, bool more)
{
    if (p->len >= LARGE_BYTES) {
        atomic_fetch_add(&awake, more ? p->len : (size_t)0 - p->len);
    }
}

struct payload *payload_new(void *bytes, size_t len)
{
    struct payload *p = malloc(sizeof *p);

    if (p == NULL) {
        out_of_memory(sizeof *p);
    }
    *p = (struct payload){.count = 1, .len = len, .bytes = bytes};
    count(p, true);
    return p;
}

struct payload *payload_take(struct buf *b)
{
    size_t len;
    void *bytes = buf_take(b, &len);
    /* Shrink the buffer: it was sized for whole pages, and the log retains
     * it. */
    void *tight = len > 0 ? realloc(bytes, len) : NULL;

    return payload_new(tight != NULL ? tight : bytes, len);
}

struct payload *payload_map(int fd)
{
    struct payload *p;
    struct stat st;
    void *bytes = fstat(fd, &st) != 0 ? MAP_FAILED
                                      : mmap(NULL, (size_t)st.st_size,
                                             PROT_READ, MAP_SHARED, fd, 0);

    if (bytes == MAP_FAILED) {
        return NULL;
    }
    p = payload_new(bytes, 0);
    p->len = (size_t)st.st_size;
    p->rest = MAPPED;
    return p;
}

struct payload *payload_ref(struct payload *p)
{
    p->count++;
    return p;
}

/* ---- at rest --------------------------------------------------------------
 *
 * The memory pages inside the allocation are replaced by a mapping of the file.
 * Anonymous pages replace that mapping before the allocation is freed. */

static void *pages_within(const struct payload *p, size_t *len)
{
    uintptr_t size = (uintptr_t)sysconf(_SC_PAGESIZE);
    uintptr_t first = ((uintptr_t)p->bytes + size - 1) / size * size;

    *len = ((uintptr_t)p->bytes + p->len) / size * size - first;
    return (uint8_t *)p->bytes + (first - (uintptr_t)p->bytes);
}

/* Returns false if the temporary file cannot be created, written or mapped. */
static bool move(const struct payload *p, const char *folder)
{
    int fd = open(folder, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    void *at, *copy = MAP_FAILED;
    size_t len;

    if (fd < 0) {
        return false;
    }
    at = pages_within(p, &len);
    if (file_write_all(fd, at, len) == 0) {
        copy = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_PRIVATE, fd, 0);
    }
    close(fd);
    if (copy == MAP_FAILED) {
        return false;
    }
    if (mremap(copy, len, len, MREMAP_MAYMOVE | MREMAP_FIXED, at) != at) {
        out_of_memory(len); /* The old mapping may be gone. */
    }
    return true;
}

bool payload_should_rest(const struct payload *p)
{
    return p->len >= LARGE_BYTES && p->rest == AWAKE && awake > AWAKE_BYTES;
}

void payload_rest(struct payload *p, const char *folder)
{
    int before = AWAKE;

    payload_idle(p);
    if (!payload_should_rest(p) ||
        !atomic_compare_exchange_strong(&p->rest, &before, MOVING)) {
        return;
    }
    if (move(p, folder)) {
        count(p, false);
        p->rest = RESTS;
    } else {
        p->rest = AWAKE;
    }
}

void payload_idle(const struct payload *p)
{
    size_t len;
    void *at;

    if (p != NULL && p->rest == RESTS) {
        at = pages_within(p, &len);
        (void)madvise(at, len, MADV_DONTNEED);
    }
}

static void wake(struct payload *p)
{
    size_t len;
    void *at = pages_within(p, &len);

    if (mmap(at, len, PROT_READ | PROT_WRITE,
             MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0) != at) {
        out_of_memory(len);
    }
}

/* Freeing a payload at rest deletes its file, and a compaction frees thousands
 * at once. A thread does that, and exits when none is left. The first bytes of
 * each waiting payload point to the next. */
static struct {
    pthread_mutex_t mutex;
    struct payload *first;
    bool has_thread;
} unused = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static struct payload *take_unused(void)
{
    struct payload *p;

    pthread_mutex_lock(&unused.mutex);
    p = unused.first;
    if (p != NULL) {
        memcpy((void *)&unused.first, p->bytes, sizeof(struct payload *));
    }
    unused.has_thread = p != NULL;
    pthread_mutex_unlock(&unused.mutex);
    return p;
}

static void *free_unused(void *arg)
{
    struct payload *p;

    while ((p = take_unused()) != NULL) {
        wake(p);
        free(p->bytes);
        free(p);
    }
    return arg;
}

static void free_later(struct payload *p)
{
    pthread_t thread;
    bool has_thread;

    pthread_mutex_lock(&unused.mutex);
    memcpy(p->bytes, (const void *)&unused.first, sizeof(struct payload *));
    unused.first = p;
    has_thread = unused.has_thread;
    unused.has_thread = true;
    pthread_mutex_unlock(&unused.mutex);
    if (has_thread) {
        return;
    }
    if (pthread_create(&thread, NULL, free_unused, NULL) == 0) {
        (void)pthread_detach(thread);
    } else {
        (void)free_unused(NULL);
    }
}

void payload_unref(struct payload *p)
{
    assert(p->count > 0);
    if (--p->count > 0) {
        return;
    }
    if (p->rest == RESTS) {
        free_later(p);
        return;
    }
    if (p->rest == MAPPED) {
        (void)munmap(p->bytes, p->len);
    } else {
        count(p, false);
        free(p->bytes);
    }
    free(p);
}

/* ---- pieces ---------------------------------------------------------------
 */

struct piece piece_keep(struct piece piece)
{
    void *copy;

    if (piece.in != NULL &&
        (piece.len >= piece.in->len / 2 || piece.in->rest == MAPPED)) {
        payload_ref(piece.in);
        return piece;
    }
    copy = malloc(piece.len + 1);
    if (copy == NULL) {
        out_of_memory(piece.len + 1);
    }
    memcpy(copy, piece.bytes, piece.len);
    return (struct piece){payload_new(copy, piece.len), copy, piece.len};
}

void piece_drop(struct piece piece)
{
    payload_unref(piece.in);
}

/* The kernel maps some pages before each one that is read, so the range begins
 * earlier than the piece. */
void piece_idle(struct piece piece)
{
    size_t first, end;

    if (piece.in == NULL || piece.in->rest != MAPPED) {
        payload_idle(piece.in);
        return;
    }
    first = (size_t)((const uint8_t *)piece.bytes - (uint8_t *)piece.in->bytes);
    end = first + piece.len;
    first = first < IDLE_BYTES ? 0 : (first / IDLE_BYTES - 1) * IDLE_BYTES;
    (void)madvise((uint8_t *)piece.in->bytes + first, end - first,
                  MADV_DONTNEED);
}
