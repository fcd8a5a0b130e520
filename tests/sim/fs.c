/* Inodes, names, and what a power cut leaves of them (fs.h). */
#include "tests/sim/fs.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "tests/sim/followers.h"
#include "tests/sim/sim.h"

/* During the faults, one of this many syncs of a database fails. */
#define SYNCS_PER_FAILURE 400

/* What an unsynced write or truncation has replaced. */
struct undo {
    struct undo *older;
    size_t size; /* This was the size of the file. */
    size_t offset, len;
    uint8_t bytes[];
};

bool fs_as_program;

static bool locate_follower(const char *path, struct location *out)
{
    const size_t len = strlen(FS_STATE_DIRECTORY);
    struct sim_node *host = followers_host(sim_now, path[1]);
    const char *name;

    if (host == NULL || (path[2] != '/' && path[2] != '\0')) {
        return false;
    }
    name = path + 2 + (path[2] == '/');
    *out = (struct location){host, &host->data, name};
    if (strncmp(name, FS_STATE_DIRECTORY, len) == 0) {
        out->directory = &host->disk.files;
        out->name = name + len + (name[len] == '/');
    }
    return true;
}

bool fs_locate(const char *path, struct location *out)
{
    bool is_data = path[0] == '/';
    const char *digit = path + is_data;
    unsigned k = (unsigned)(*digit - '0');

    if (sim_now != NULL && is_data && locate_follower(path, out)) {
        return true;
    }
    if (sim_now == NULL || k >= sim_now->n_nodes ||
        (digit[1] != '/' && digit[1] != '\0')) {
        return false;
    }
    out->node = &sim_now->nodes[k];
    out->directory = is_data ? &out->node->data : &out->node->disk.files;
    out->name = digit + 1 + (digit[1] == '/');
    return true;
}

static bool is_data(const struct location *at)
{
    return at->node != NULL && at->directory == &at->node->data;
}

/* file.c watches only these directories. */
static bool is_members_data(const struct location *at)
{
    return is_data(at) && !at->node->is_follower;
}

bool fs_is_dead(const struct sim_node *n)
{
    return !fs_as_program && n != NULL && (n->mute || n->dying);
}

bool fs_is_full(const struct location *at)
{
    return !fs_as_program && at->node != NULL &&
           sim_now->now_us < (is_data(at) ? at->node->data_full_until_us
                                          : at->node->disk.full_until_us);
}

bool fs_permits(const struct inode *i, int want)
{
    unsigned may = i->mode >> (i->uid == NODE_UID ? 6 : 3);

    return fs_as_program || ((unsigned)want & ~may & (R_OK | W_OK)) == 0;
}

/* The node may die right after a change that it has made. */
static void changed(const struct location *at, bool rare)
{
    if (is_members_data(at)) {
        files_note_synced(at->node);
    }
    if (fs_as_program || at->node == NULL) {
        return;
    }
    if (at->node->is_follower) {
        followers_moment(at->node);
    } else if (rare) {
        faults_rare_moment(at->node);
    } else {
        faults_moment(at->node);
    }
}

/* ---- inodes -------------------------------------------------------------- */

static void touch(struct inode *i)
{
    int64_t now_ns = (int64_t)sim_now->now_us * 1000;

    i->version = ++sim_now->file_versions;
    i->modified_ns = now_ns > i->modified_ns ? now_ns : i->modified_ns + 1;
}

struct inode *inode_new(mode_t mode)
{
    struct inode *i = must_alloc(sizeof *i);

    touch(i);
    i->number = i->version;
    i->opens = 1;
    i->mode = mode;
    i->uid = fs_as_program ? PROGRAM_UID : NODE_UID;
    list_init(&i->handles);
    list_init(&i->mappings);
    return i;
}

static void forget_undo(struct inode *i)
{
    while (i->undo != NULL) {
        struct undo *u = i->undo;

        i->undo = u->older;
        free(u);
    }
}

static void free_if_unused(struct inode *i)
{
    if (i->links == 0 && i->opens == 0) {
        forget_undo(i);
        free(i->view);
        free(i->bytes);
        free(i);
    }
}

void inode_close(struct inode *i)
{
    assert(i->opens > 0);
    i->opens--;
    free_if_unused(i);
}

/* New bytes are zero. */
static void set_size(struct inode *i, size_t size)
{
    if (size > i->capacity) {
        i->capacity = size > 2 * i->capacity ? size : 2 * i->capacity;
        i->bytes = must_grow(i->bytes, i->capacity);
    }
    if (size > i->size) {
        memset(i->bytes + i->size, 0, size - i->size);
    }
    i->size = size;
}

static size_t overlap(size_t size, size_t len, size_t offset)
{
    return offset >= size ? 0 : len < size - offset ? len : size - offset;
}

size_t inode_read(const struct inode *i, void *out, size_t len, size_t offset)
{
    len = overlap(i->size, len, offset);
    if (len > 0) {
        memcpy(out, i->bytes + offset, len);
    }
    return len;
}

static void remember(struct inode *i, size_t len, size_t offset)
{
    struct undo *u = must_alloc(sizeof *u + overlap(i->size, len, offset));

    u->older = i->undo;
    u->size = i->size;
    u->offset = offset;
    u->len = inode_read(i, u->bytes, len, offset);
    i->undo = u;
}

static int check_write(const struct location *at, const struct inode *i,
                       size_t size)
{
    return fs_is_dead(at->node)               ? -EIO
           : size > i->size && fs_is_full(at) ? -ENOSPC
                                              : 0;
}

int fs_write(const struct location *at, struct inode *i, const void *bytes,
             size_t len, size_t offset)
{
    int rv = check_write(at, i, offset + len);

    if (rv != 0 || len == 0) {
        return rv;
    }
    if (i->blocks[0] != NULL) { /* Only the header of a -shm is written so. */
        memcpy((uint8_t *)i->blocks[0] + offset, bytes, len);
        return 0;
    }
    remember(i, len, offset);
    if (offset + len > i->size) {
        set_size(i, offset + len);
    }
    memcpy(i->bytes + offset, bytes, len);
    touch(i);
    return 0;
}

int fs_resize(const struct location *at, struct inode *i, size_t size)
{
    int rv = check_write(at, i, size);

    if (rv == 0 && size != i->size) {
        remember(i, i->size, size);
        set_size(i, size);
        touch(i);
    }
    return rv;
}

static bool is_wal(const struct location *at, const struct inode *i)
{
    for (unsigned k = 0; is_members_data(at) && k < SIM_DBS; k++) {
        if (file_inode(&at->node->files[k], FILE_PART_WAL) == i) {
            return true;
        }
    }
    return false;
}

int fs_sync(const struct location *at, struct inode *i)
{
    struct sim *s = sim_now;
    bool wal = is_wal(at, i);

    if (fs_is_dead(at->node)) {
        return -EIO;
    }
    if (!fs_as_program && is_members_data(at)) {
        s->report.syncs++;
        if ((s->faulty && chance(s, 1, SYNCS_PER_FAILURE)) ||
            (at->node->failing_sync != 0 && --at->node->failing_sync == 0)) {
            files_note_failed_sync(at->node, i);
            return -EIO;
        }
    }
    if (s->plan.mutant == MUTANT_COPY_UNSYNCED
            ? !is_data(at) || is_members_data(at) || i->links == 0
            : !wal || s->plan.mutant != MUTANT_NO_SYNC) {
        forget_undo(i);
    }
    changed(at, is_data(at) && !wal);
    return 0;
}

size_t inode_read_synced(const struct inode *i, uint8_t *out, size_t len)
{
    size_t size = i->size;

    inode_read(i, out, len, 0);
    for (const struct undo *u = i->undo; u != NULL; u = u->older) {
        size_t part = overlap(len, u->len, u->offset);

        if (part > 0) {
            memcpy(out + u->offset, u->bytes, part);
        }
        size = u->size;
    }
    return size;
}

void inode_corrupt(struct inode *i, size_t offset)
{
    assert(offset < i->size);
    i->bytes[offset] ^= 1;
    i->version = ++sim_now->file_versions;
}

static void inode_power_cut(struct inode *i, bool keep_none)
{
    uint64_t writes = 0, lost;

    for (const struct undo *u = i->undo; u != NULL; u = u->older) {
        writes++;
    }
    if (writes == 0) {
        return;
    }
    lost =
        keep_none || chance(sim_now, 1, 3) ? writes : draw(sim_now, writes + 1);
    for (const struct undo *u = i->undo; u != NULL && lost-- > 0;
         u = u->older) {
        set_size(i, u->size);
        if (u->len > 0) {
            memcpy(i->bytes + u->offset, u->bytes, u->len);
        }
    }
    forget_undo(i);
    touch(i);
}

/* ---- names --------------------------------------------------------------- */

static uint64_t hash_of(const char *text)
{
    return XXH3_64bits(text, strlen(text));
}

static struct name *find(const struct directory *d, const char *text)
{
    uint64_t hash = hash_of(text);
    unsigned link = d->capacity == 0 ? 0 : d->buckets[hash % d->capacity];

    while (link != 0 && d->names[link - 1].hash != hash) {
        link = d->names[link - 1].next;
    }
    return link == 0 ? NULL : &d->names[link - 1];
}

static void chain(struct directory *d, struct name *name)
{
    unsigned *bucket = &d->buckets[name->hash % d->capacity];

    name->next = *bucket;
    *bucket = (unsigned)(name - d->names) + 1;
}

static void unchain(struct directory *d, const struct name *name)
{
    unsigned *link = &d->buckets[name->hash % d->capacity];

    while (&d->names[*link - 1] != name) {
        link = &d->names[*link - 1].next;
    }
    *link = name->next;
}

static void grow(struct directory *d)
{
    d->capacity = 2 * d->capacity + 16;
    d->names = must_grow(d->names, d->capacity * sizeof *d->names);
    free(d->buckets);
    d->buckets = must_alloc(d->capacity * sizeof *d->buckets);
    for (unsigned k = 0; k < d->n_names; k++) {
        chain(d, &d->names[k]);
    }
}

struct inode *fs_find(const struct directory *d, const char *name)
{
    const struct name *found = find(d, name);

    return found == NULL ? NULL : found->inode;
}

static void add_name(struct directory *d, const char *text, struct inode *i)
{
    struct name *added;

    if (d->n_names == d->capacity) {
        grow(d);
    }
    added = &d->names[d->n_names++];
    snprintf(added->text, sizeof added->text, "%s", text);
    added->hash = hash_of(text);
    added->inode = i;
    chain(d, added);
    i->links++;
    d->version++;
}

static void remove_name(struct directory *d, struct name *name)
{
    struct inode *i = name->inode;
    const struct name *last = &d->names[--d->n_names];

    unchain(d, name);
    if (name != last) {
        unchain(d, last);
        *name = *last;
        chain(d, name);
    }
    d->version++;
    i->links--;
    free_if_unused(i);
}

static void announce(const struct location *at, const char *what, uint32_t mask)
{
    if (sim_now->plan.print) {
        printf("%11s %u %-12s %s%s\n", "", at->node->number + 1, what, at->name,
               fs_as_program ? " (by a program)" : "");
    }
    notifications_send(at, mask);
}

int fs_link(const struct location *at, struct inode *i)
{
    if (fs_is_dead(at->node)) {
        return -EIO;
    }
    if (strchr(at->name, '/') != NULL) {
        return -ENOENT;
    }
    if (at->name[0] == '\0' || find(at->directory, at->name) != NULL) {
        return -EEXIST;
    }
    add_name(at->directory, at->name, i);
    announce(at, "link", IN_CREATE);
    changed(at, is_data(at) && i->size > 0);
    return 0;
}

int fs_unlink(const struct location *at)
{
    struct name *name = find(at->directory, at->name);

    if (name == NULL || fs_is_dead(at->node)) {
        return name == NULL ? -ENOENT : -EIO;
    }
    remove_name(at->directory, name);
    announce(at, "unlink", IN_DELETE);
    changed(at, false);
    if (!at->node->is_follower) {
        files_note_unlink(at->node, at->name);
    }
    return 0;
}

int fs_rename(const struct location *from, const struct location *to)
{
    struct inode *i = fs_find(from->directory, from->name);
    struct name *old = find(to->directory, to->name);

    if (i == NULL || fs_is_dead(from->node)) {
        return i == NULL ? -ENOENT : -EIO;
    }
    if (from->directory != to->directory) {
        return -EXDEV;
    }
    if (old != NULL && old->inode == i) {
        return 0;
    }
    if (old != NULL && S_ISDIR(old->inode->mode)) {
        return -EISDIR;
    }
    if (!fs_as_program && !to->node->is_follower) {
        files_note_rename(to->node, i, to->name);
    }
    if (old != NULL) {
        remove_name(to->directory, old);
    }
    add_name(to->directory, to->name, i);
    remove_name(from->directory, find(from->directory, from->name));
    announce(from, "rename", IN_MOVED_FROM);
    announce(to, "to", IN_MOVED_TO);
    changed(to, is_data(to) && i->size > 0);
    return 0;
}

int fs_exchange(const struct location *a, const struct location *b)
{
    struct name *first = find(a->directory, a->name);
    struct name *second = find(b->directory, b->name);
    struct inode *i;

    if (first == NULL || second == NULL) {
        return -ENOENT;
    }
    if (fs_is_dead(a->node)) {
        return -EIO;
    }
    if (a->directory != b->directory) {
        return -EXDEV;
    }
    i = first->inode;
    first->inode = second->inode;
    second->inode = i;
    a->directory->version++;
    announce(a, "exchange", IN_MOVED_TO);
    announce(b, "with", IN_MOVED_TO);
    changed(b, is_data(b) && i->size > 0);
    return 0;
}

static int create(const struct location *at, mode_t mode, struct inode **out)
{
    struct inode *i = inode_new(S_IFREG | mode);
    int rv = fs_link(at, i);

    if (rv != 0) {
        inode_close(i);
        return rv;
    }
    *out = i;
    return 0;
}

int fs_open(const struct location *at, int flags, mode_t mode,
            struct inode **out)
{
    static const int wants[O_ACCMODE + 1] = {
        [O_RDONLY] = R_OK, [O_WRONLY] = W_OK, [O_RDWR] = R_OK | W_OK};
    struct inode *i = fs_find(at->directory, at->name);
    int rv = 0;

    if (i == NULL) {
        return (flags & O_CREAT) != 0 ? create(at, mode, out) : -ENOENT;
    }
    if ((flags & O_EXCL) != 0) {
        return -EEXIST;
    }
    if (S_ISDIR(i->mode) && (flags & O_ACCMODE) != O_RDONLY) {
        return -EISDIR;
    }
    if ((flags & O_PATH) == 0 && !fs_permits(i, wants[flags & O_ACCMODE])) {
        return -EACCES;
    }
    if ((flags & O_TRUNC) != 0) {
        rv = fs_resize(at, i, 0);
    }
    if (rv == 0) {
        i->opens++;
        *out = i;
    }
    return rv;
}

/* ---- directories --------------------------------------------------------- */

void directory_power_cut(struct directory *d, bool keep_none)
{
    for (unsigned k = 0; k < d->n_names; k++) {
        inode_power_cut(d->names[k].inode, keep_none);
    }
}

struct directory directory_copy(const struct directory *d)
{
    struct directory copy = {0};

    for (unsigned k = 0; k < d->n_names; k++) {
        const struct inode *from = d->names[k].inode;
        struct inode *to = inode_new(from->mode);

        to->uid = from->uid;
        if (from->size <= from->capacity) { /* A -shm becomes empty. */
            set_size(to, from->size);
            inode_read(from, to->bytes, from->size, 0);
        }
        add_name(&copy, d->names[k].text, to);
        inode_close(to);
    }
    return copy;
}

void directory_clear(struct directory *d)
{
    while (d->n_names > 0) {
        remove_name(d, &d->names[0]);
    }
    free(d->names);
    free(d->buckets);
    *d = (struct directory){.version = d->version};
}
