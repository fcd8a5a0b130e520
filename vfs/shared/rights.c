/* An access list (acl(5)) is an extended attribute: a version, then for each
 * entry whom it is about, what that one may, and a number. A file without one
 * has the same in its mode. Here both are one thing: what somebody may, the
 * mask applied. */
#include "vfs/shared/rights.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ACCESS_LIST "system.posix_acl_access"
#define ENTRIES_MAX 256u
#define GROUPS_MAX 64 /* more are asked for again */

#ifndef SO_PEERGROUPS
#define SO_PEERGROUPS 59
#endif

enum { READS = 4, WRITES = 2, BOTH = 6 };

/* The order in which the kernel wants them. */
enum tag {
    THE_OWNER = 0x01,
    A_USER = 0x02,
    THE_GROUP = 0x04,
    A_GROUP = 0x08,
    THE_MASK = 0x10,
    OTHERS = 0x20
};

struct entry {
    uint16_t tag, may;
    uint32_t id; /* of A_USER and A_GROUP */
};

struct access_list {
    uint32_t version;
    struct entry entries[ENTRIES_MAX + 3]; /* room for what is added here */
};

struct access {
    uid_t uid;
    gid_t gid;
    unsigned n;
    struct access_list list;
};

#define NOBODY_NAMED UINT32_MAX

mode_t rights_of_new(mode_t folder, mode_t mode)
{
    /* In a folder like /tmp nobody may replace what another one owns. */
    return (folder & S_ISVTX) != 0 ? mode
                                   : mode | (folder & (mode >> 1) & 0022);
}

/* ---- what a file says ---------------------------------------------------- */

static void add(struct access *a, enum tag tag, unsigned may, uint32_t id)
{
    a->list.entries[a->n++] = (struct entry){
        .tag = (uint16_t)tag, .may = (uint16_t)(may & BOTH), .id = id};
}

static void from_mode(struct access *a, const struct stat *st, mode_t mode)
{
    a->uid = st->st_uid;
    a->gid = st->st_gid;
    a->n = 0;
    a->list.version = 2;
    add(a, THE_OWNER, mode >> 6, NOBODY_NAMED);
    add(a, THE_GROUP, mode >> 3, NOBODY_NAMED);
    add(a, OTHERS, mode, NOBODY_NAMED);
}

/* The mask limits everybody but the owner and the others. */
static void apply_mask(struct access *a)
{
    unsigned mask = BOTH, n = 0;

    for (unsigned i = 0; i < a->n; i++) {
        if (a->list.entries[i].tag == THE_MASK) {
            mask = a->list.entries[i].may;
        }
    }
    for (unsigned i = 0; i < a->n; i++) {
        struct entry e = a->list.entries[i];
        bool masked = (e.tag & (A_USER | THE_GROUP | A_GROUP)) != 0;
        e.may = (uint16_t)(e.may & BOTH & (masked ? mask : BOTH));
        if (e.tag != THE_MASK) {
            a->list.entries[n++] = e;
        }
    }
    a->n = n;
}

static int look(const char *path, struct access *a)
{
    const size_t room = sizeof(uint32_t) + ENTRIES_MAX * sizeof(struct entry);
    struct stat st;
    ssize_t len;

    if (stat(path, &st) != 0) {
        return -errno;
    }
    /* The kernel does not look at a list whose mask lets nothing through, which
     * the mode of the group shows. */
    len = (st.st_mode & S_IRWXG) == 0
              ? 0
              : getxattr(path, ACCESS_LIST, &a->list, room);
    if (len > (ssize_t)sizeof(uint32_t) && a->list.version == 2) {
        a->uid = st.st_uid;
        a->gid = st.st_gid;
        a->n = (unsigned)((size_t)len / sizeof(struct entry));
        apply_mask(a);
        return 0;
    }
    /* There is none, nearly always. With one that is too long, the mode of the
     * group is the most that anybody in it has. */
    from_mode(a, &st,
              len < 0 && errno == ERANGE
                  ? (st.st_mode & ~(mode_t)0070) | (st.st_mode & 0007) << 3
                  : st.st_mode);
    return 0;
}

/* ---- files beside a database --------------------------------------------- */

/* fchmod() and fsetxattr() do not take an O_PATH descriptor. */
static void path_of(int fd, char out[32])
{
    snprintf(out, 32, "/proc/self/fd/%d", fd);
}

static int set_mode(int fd, mode_t mode)
{
    char path[32];

    path_of(fd, path);
    return fchmod(fd, mode) == 0 || chmod(path, mode) == 0 ? 0 : -errno;
}

static unsigned may_of(const struct access *a, enum tag tag)
{
    unsigned i = 0;

    while (i < a->n && a->list.entries[i].tag != tag) {
        i++;
    }
    return i < a->n ? a->list.entries[i].may : 0;
}

/* As a list, with those whom the file does not belong to, though it should. */
static void name_all(const struct access *a, const struct stat *own,
                     struct access *out)
{
    unsigned i = 0, mask = 0;
    bool is_owner = own->st_uid == a->uid, is_group = own->st_gid == a->gid;

    out->n = 0;
    out->list.version = 2;
    add(out, THE_OWNER, is_owner ? may_of(a, THE_OWNER) : BOTH, NOBODY_NAMED);
    if (!is_owner) {
        add(out, A_USER, may_of(a, THE_OWNER), a->uid);
    }
    for (; i < a->n && a->list.entries[i].tag < A_GROUP; i++) {
        if (a->list.entries[i].tag == A_USER) {
            out->list.entries[out->n++] = a->list.entries[i];
        }
    }
    add(out, THE_GROUP, may_of(a, is_group ? THE_GROUP : OTHERS), NOBODY_NAMED);
    if (!is_group) {
        add(out, A_GROUP, may_of(a, THE_GROUP), a->gid);
    }
    for (; i < a->n; i++) {
        if (a->list.entries[i].tag == A_GROUP) {
            out->list.entries[out->n++] = a->list.entries[i];
        }
    }
    for (i = 1; i < out->n; i++) {
        mask |= out->list.entries[i].may;
    }
    add(out, THE_MASK, mask, NOBODY_NAMED);
    add(out, OTHERS, may_of(a, OTHERS), NOBODY_NAMED);
}

/* Most calls change nothing, and to find that out is cheaper than to write. */
static bool has_already(int fd, const struct access *a)
{
    mode_t mode = may_of(a, THE_OWNER) << 6 | may_of(a, THE_GROUP) << 3 |
                  may_of(a, OTHERS);
    struct stat own;
    char path[32];

    if (a->n != 3 || fstat(fd, &own) != 0 || own.st_uid != a->uid ||
        own.st_gid != a->gid || (own.st_mode & 07777) != mode) {
        return false;
    }
    path_of(fd, path);
    return getxattr(path, ACCESS_LIST, NULL, 0) < 0 &&
           (errno == ENODATA || errno == ENOTSUP);
}

static int give(int fd, const struct access *a, bool may_chown)
{
    unsigned owner = may_of(a, THE_OWNER), others = may_of(a, OTHERS), group;
    struct access named;
    struct stat own;
    char path[32];
    bool is_group;

    if (has_already(fd, a)) {
        return 0;
    }
    /* Only root can give files away; a member can give them to a group. */
    if (may_chown && fchownat(fd, "", a->uid, a->gid, AT_EMPTY_PATH) != 0) {
        (void)!fchownat(fd, "", (uid_t)-1, a->gid, AT_EMPTY_PATH);
    }
    if (fstat(fd, &own) != 0) {
        return -errno;
    }
    path_of(fd, path);
    is_group = own.st_gid == a->gid;
    if (a->n == 3 && own.st_uid == a->uid && is_group) {
        (void)removexattr(path, ACCESS_LIST); /* one that the folder gave */
    } else {
        name_all(a, &own, &named);
        if (setxattr(path, ACCESS_LIST, &named.list,
                     sizeof(uint32_t) + named.n * sizeof(struct entry),
                     0) == 0) {
            return 0;
        }
    }
    group = is_group ? may_of(a, THE_GROUP) : others;
    return set_mode(fd, owner << 6 | group << 3 | others);
}

int rights_give(int fd, const struct stat *like, mode_t mode)
{
    struct access a;

    from_mode(&a, like, mode);
    return give(fd, &a, true);
}

static unsigned becomes(unsigned may, enum rights_as as)
{
    switch (as) {
    case RIGHTS_OF_READERS:
        return (may & READS) != 0 ? BOTH : 0;
    case RIGHTS_OF_WRITERS:
        return may == BOTH ? BOTH : 0;
    default:
        return may;
    }
}

int rights_copy_except(int fd, const char *path, enum rights_as as,
                       mode_t closed)
{
    struct access a;
    int rv = look(path, &a);

    for (unsigned i = 0; rv == 0 && i < a.n; i++) {
        struct entry *e = &a.list.entries[i];
        mode_t part = e->tag == THE_OWNER ? S_IRWXU
                      : e->tag == OTHERS  ? S_IRWXO
                                          : S_IRWXG;

        e->may = (closed & part) != 0 ? 0 : (uint16_t)becomes(e->may, as);
    }
    return rv == 0 ? give(fd, &a, as != RIGHTS_WITHOUT_CHOWN) : rv;
}

int rights_copy(int fd, const char *path, enum rights_as as)
{
    return rights_copy_except(fd, path, as, 0);
}

/* Sets the owner's and others' part of `mode`, and gives the group's part to
 * one named user or group. */
static int share_with(int fd, enum tag tag, uint32_t id, mode_t mode)
{
    const uint16_t shared = (mode >> 3) & 7, others = mode & 7;
    const struct entry named = {(uint16_t)tag, shared, id};
    const struct entry group = {THE_GROUP, others, NOBODY_NAMED};
    const struct {
        uint32_t version;
        struct entry entries[5];
    } list = {2,
              {{THE_OWNER, (mode >> 6) & 7, NOBODY_NAMED},
               tag == A_USER ? named : group,
               tag == A_USER ? group : named,
               {THE_MASK, shared, NOBODY_NAMED},
               {OTHERS, others, NOBODY_NAMED}}};
    char path[32];

    path_of(fd, path);
    return setxattr(path, ACCESS_LIST, &list, sizeof list, 0) == 0 ? 0 : -errno;
}

int rights_share_private(int fd, uid_t user, mode_t may)
{
    return share_with(fd, A_USER, user, (BOTH | may) << 6 | may << 3);
}

int rights_share_group(int fd, gid_t group, mode_t mode)
{
    return share_with(fd, A_GROUP, group, mode);
}

bool rights_has_list(const char *path)
{
    return getxattr(path, ACCESS_LIST, NULL, 0) > 0;
}

int rights_mode(const char *path, uid_t *owner, mode_t *mode)
{
    struct access a;
    int rv = look(path, &a);

    if (rv == 0) {
        *owner = a.uid;
        *mode = may_of(&a, THE_OWNER) << 6 | may_of(&a, THE_GROUP) << 3 |
                may_of(&a, OTHERS);
    }
    return rv;
}

/* ---- who is at the other end --------------------------------------------- */

int peer_of(int socket, struct peer *out)
{
    struct ucred who;
    socklen_t len = sizeof who;

    if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &who, &len) != 0) {
        return -errno;
    }
    *out = (struct peer){.pid = who.pid, .uid = who.uid, .gid = who.gid};
    return 0;
}

/* The groups of the peer, beside its first. Returns how many; *out is `some`,
 * or to be freed. */
static unsigned groups_of(int socket, gid_t some[GROUPS_MAX], gid_t **out)
{
    socklen_t len = GROUPS_MAX * sizeof *some;
    gid_t *all;

    *out = some;
    if (getsockopt(socket, SOL_SOCKET, SO_PEERGROUPS, some, &len) == 0) {
        return len / sizeof *some;
    }
    all = errno == ERANGE ? malloc(len) : NULL;
    if (all != NULL &&
        getsockopt(socket, SOL_SOCKET, SO_PEERGROUPS, all, &len) == 0) {
        *out = all;
        return len / sizeof *all;
    }
    free(all);
    return 0;
}

static bool is_in(gid_t group, const struct peer *p, const gid_t *groups,
                  unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (groups[i] == group) {
            return true;
        }
    }
    return group == p->gid;
}

/* As the kernel decides about an open(): the owner, a user who is named, the
 * groups, of which one has to give all that is wanted, or else the others. */
static unsigned may_by_groups(const struct access *a, const struct peer *p,
                              const gid_t *groups, unsigned n)
{
    bool found = false;
    unsigned may = 0;

    for (unsigned i = 0; i < a->n; i++) {
        const struct entry *e = &a->list.entries[i];
        if ((e->tag == THE_GROUP && is_in(a->gid, p, groups, n)) ||
            (e->tag == A_GROUP && is_in(e->id, p, groups, n))) {
            found = true;
            may = e->may > may ? e->may : may; /* reading counts more */
        }
    }
    return found ? may : may_of(a, OTHERS);
}

static unsigned may_of_peer(const struct access *a, int socket,
                            const struct peer *p)
{
    gid_t some[GROUPS_MAX], *groups;
    unsigned n, may;

    if (p->uid == 0) {
        return BOTH;
    }
    if (p->uid == a->uid) {
        return may_of(a, THE_OWNER);
    }
    for (unsigned i = 0; i < a->n; i++) {
        if (a->list.entries[i].tag == A_USER &&
            a->list.entries[i].id == p->uid) {
            return a->list.entries[i].may;
        }
    }
    n = groups_of(socket, some, &groups);
    may = may_by_groups(a, p, groups, n);
    if (groups != some) {
        free(groups);
    }
    return may;
}

static void folder_of(const char *path, char out[PATH_MAX])
{
    const char *slash = strrchr(path, '/');

    snprintf(out, PATH_MAX, "%.*s", slash == NULL ? 1 : (int)(slash - path) + 1,
             slash == NULL ? "." : path);
}

enum may rights_of_peer(int socket, const struct peer *p, const char *path)
{
    char folder[PATH_MAX];
    struct access a;
    unsigned may;

    if (p->uid == 0) {
        return MAY_WRITE;
    }
    if (look(path, &a) == 0) {
        may = may_of_peer(&a, socket, p);
        if (may == BOTH) {
            return MAY_WRITE;
        }
        return (may & READS) != 0 ? MAY_READ : MAY_NOTHING;
    }
    folder_of(path, folder);
    return look(folder, &a) == 0 && (may_of_peer(&a, socket, p) & WRITES) != 0
               ? MAY_WRITE
               : MAY_NOTHING;
}

bool rights_trust(int socket, const struct peer *p, const char *path)
{
    char folder[PATH_MAX];
    struct stat st;
    bool is_there = stat(path, &st) == 0, has_folder;

    if (p->uid == 0 || (is_there && st.st_uid == p->uid)) {
        return true;
    }
    folder_of(path, folder);
    has_folder = stat(folder, &st) == 0;
    if (has_folder && st.st_uid == p->uid) {
        return true;
    }
    /* A member of the directory's group could create the file, and own it. */
    return (is_there ||
            (has_folder && (st.st_mode & (S_IWOTH | S_ISVTX)) == 0)) &&
           rights_of_peer(socket, p, path) == MAY_WRITE;
}

bool rights_trust_names(int socket, const struct peer *p, const char *path)
{
    char folder[PATH_MAX];
    struct stat st;

    folder_of(path, folder);
    return rights_trust(socket, p, path) ||
           (stat(folder, &st) == 0 && (st.st_mode & S_ISVTX) == 0 &&
            rights_check_unlink(socket, p, path) == 0);
}

int rights_check_unlink(int socket, const struct peer *p, const char *path)
{
    char folder[PATH_MAX];
    struct stat directory, file;
    struct access a;

    if (p->uid == 0) {
        return 0;
    }
    folder_of(path, folder);
    if (look(folder, &a) != 0 || stat(folder, &directory) != 0 ||
        (may_of_peer(&a, socket, p) & WRITES) == 0) {
        return -EACCES;
    }
    if ((directory.st_mode & S_ISVTX) == 0 || directory.st_uid == p->uid) {
        return 0;
    }
    if (lstat(path, &file) != 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    return file.st_uid == p->uid ? 0 : -EPERM;
}
