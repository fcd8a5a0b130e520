/* Linux keeps credentials per thread, but the wrappers in libc apply a change
 * to all threads. This file therefore makes the system calls directly. Only the
 * effective ids change: the real and saved ids let the thread change back, and
 * keep the program's user from signalling or tracing the supervisor. */
#include "shim/run/caller.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <linux/openat2.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/inode.h"
#include "base/linux_calls.h"
#include "base/path.h"
#include "shim/run/program.h"

#define NAME_BYTES 64

/* The supervisor. Unlike other callers, it always has a `root` descriptor. */
static struct caller self;
static struct linux_statx self_root;
static ino_t self_namespace;

/* ---- reading an identity ------------------------------------------------- */

/* The last of the four ids in a Uid or Gid line is the one used for files. */
static unsigned file_id(const char *ids)
{
    const char *last = strrchr(ids, '\t');

    return last == NULL ? (unsigned)-1 : (unsigned)strtoul(last, NULL, 10);
}

static bool parse_groups(struct caller *c, const char *list)
{
    char *end;

    /* Each group takes at least two characters. */
    c->groups = calloc(strlen(list) / 2 + 1, sizeof *c->groups);
    while (c->groups != NULL) {
        gid_t group = (gid_t)strtoul(list, &end, 10);

        if (end == list) {
            return true;
        }
        c->groups[c->group_count++] = group;
        list = end;
    }
    return false;
}

/* Returns 1 if the line supplied one of the five fields, otherwise 0. */
static int parse_line(struct caller *c, char *line)
{
    char *value = strchr(line, ':');

    if (value == NULL) {
        return 0;
    }
    *value++ = '\0';
    if (strcmp(line, "Umask") == 0) {
        c->umask = (mode_t)strtoul(value, NULL, 8);
    } else if (strcmp(line, "Uid") == 0) {
        c->user = file_id(value);
    } else if (strcmp(line, "Gid") == 0) {
        c->group = file_id(value);
    } else if (strcmp(line, "CapEff") == 0) {
        c->capabilities = strtoull(value, NULL, 16);
    } else {
        return strcmp(line, "Groups") == 0 && parse_groups(c, value);
    }
    return 1;
}

static bool read_status(struct caller *c, pid_t tid)
{
    enum { FIELDS = 5 };
    char name[NAME_BYTES], buffer[4096], *line = NULL;
    size_t size = 0;
    int found = 0;
    FILE *status;

    snprintf(name, sizeof name, "/proc/%d/status", tid);
    status = fopen(name, "re");
    if (status == NULL) {
        return false;
    }
    (void)setvbuf(status, buffer, _IOFBF,
                  sizeof buffer); /* One read suffices. */
    while (found < FIELDS && getline(&line, &size, status) > 0) {
        found += parse_line(c, line);
    }
    free(line);
    fclose(status);
    return found == FIELDS;
}

/* Returns 0 on a kernel without user namespaces. */
static ino_t user_namespace(pid_t tid)
{
    char name[NAME_BYTES], target[NAME_BYTES] = "";

    /* The link reads "user:[INODE]". Following it would take much longer. */
    snprintf(name, sizeof name, "/proc/%d/ns/user", tid);
    (void)!readlink(name, target, sizeof target - 1);
    return strtoul(target + strlen("user:["), NULL, 10);
}

static bool is_our_root(const struct linux_statx *root)
{
    return root->stx_mnt_id == self_root.stx_mnt_id &&
           root->stx_ino == self_root.stx_ino;
}

bool caller_has_our_root(pid_t tid)
{
    struct linux_statx root;
    char name[NAME_BYTES];

    snprintf(name, sizeof name, "/proc/%d/root", tid);
    return linux_statx(AT_FDCWD, name, 0, LINUX_STATX_INO | LINUX_STATX_MNT_ID,
                       &root) == 0 &&
           is_our_root(&root);
}

static bool open_root(struct caller *c, pid_t tid, struct linux_statx *root)
{
    c->root = program_open(tid, "root", O_PATH | O_DIRECTORY);
    return c->root >= 0 &&
           linux_statx(c->root, "", AT_EMPTY_PATH,
                       LINUX_STATX_INO | LINUX_STATX_MNT_ID, root) == 0;
}

static void close_root(struct caller *c)
{
    close_if_open(c->root);
    c->root = -1;
}

bool caller_setup(void)
{
    free(self.groups); /* A parent process may have called this already. */
    self = (struct caller){.root = -1};
    self_namespace = user_namespace(getpid());
    return read_status(&self, getpid()) &&
           open_root(&self, getpid(), &self_root);
}

bool caller_init(struct caller *c, pid_t tid)
{
    struct linux_statx root = self_root;

    *c = (struct caller){.root = -1};
    if (!read_status(c, tid) ||
        (!caller_has_our_root(tid) && !open_root(c, tid, &root))) {
        caller_close(c);
        return false;
    }
    /* Capabilities in another user namespace do not apply in this one. */
    c->capabilities &=
        user_namespace(tid) == self_namespace ? self.capabilities : 0;
    if (is_our_root(&root)) {
        close_root(c);
    }
    return true;
}

bool caller_copy(struct caller *to, const struct caller *from)
{
    *to = *from;
    to->groups = calloc(from->group_count + 1, sizeof *to->groups);
    to->root = from->root < 0 ? -1 : fcntl(from->root, F_DUPFD_CLOEXEC, 0);
    if (to->groups == NULL || (from->root >= 0 && to->root < 0)) {
        caller_close(to);
        return false;
    }
    memcpy(to->groups, from->groups, from->group_count * sizeof *to->groups);
    return true;
}

void caller_close(struct caller *c)
{
    close_root(c);
    free(c->groups);
    c->groups = NULL;
}

bool caller_share_root(struct caller *c, const char *path)
{
    struct open_how how = {.flags = O_PATH | O_DIRECTORY | O_CLOEXEC,
                           .resolve = RESOLVE_IN_ROOT};
    char *directory = strndup(path, (size_t)path_prefix_length(path));
    int fd = directory == NULL ? -1
                               : (int)syscall(SYS_openat2, c->root, directory,
                                              &how, sizeof how);
    struct stat theirs;
    /* The access check notices a directory that is mounted read-only. */
    bool same = fd >= 0 && fstat(fd, &theirs) == 0 &&
                inode_is_at(&theirs, directory) &&
                faccessat(fd, ".", W_OK, 0) == access(directory, W_OK);

    close_if_open(fd);
    free(directory);
    if (same) {
        close_root(c);
    }
    return same;
}

/* ---- acting with it ------------------------------------------------------ */

static bool has_own_groups(const struct caller *c)
{
    return c->group_count != self.group_count ||
           memcmp(c->groups, self.groups, c->group_count * sizeof(gid_t)) != 0;
}

static bool has_own_credentials(const struct caller *c)
{
    return c->user != self.user || c->group != self.group ||
           c->capabilities != self.capabilities || has_own_groups(c);
}

static bool set_capabilities(uint64_t effective)
{
    struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
    struct __user_cap_data_struct data[2] = {0};

    if (syscall(SYS_capget, &header, data) != 0) {
        return false;
    }
    data[0].effective = (uint32_t)effective;
    data[1].effective = (uint32_t)(effective >> 32);
    return syscall(SYS_capset, &header, data) == 0;
}

/* The first step restores the capabilities that the other steps need. */
static bool set_credentials(const struct caller *c, bool set_groups)
{
    return set_capabilities(self.capabilities) &&
           (!set_groups ||
            syscall(SYS_setgroups, c->group_count, c->groups) == 0) &&
           syscall(SYS_setresgid, -1, c->group, -1) == 0 &&
           syscall(SYS_setresuid, -1, c->user, -1) == 0 &&
           set_capabilities(c->capabilities);
}

/* Threads share their root directory until they call unshare. A unit's filter
 * may kill a process that tries chroot without the capability. */
static bool set_root(int root)
{
    return (self.capabilities & (1u << CAP_SYS_CHROOT)) != 0 &&
           unshare(CLONE_FS) == 0 && fchdir(root) == 0 && chroot(".") == 0;
}

bool caller_enter(const struct caller *c)
{
    if (c->root >= 0 && !set_root(c->root)) {
        (void)!fchdir(self.root);
        return false;
    }
    if (has_own_credentials(c) && !set_credentials(c, has_own_groups(c))) {
        caller_leave(c);
        return false;
    }
    return true;
}

void caller_leave(const struct caller *c)
{
    /* A step fails only if the same step failed in caller_enter. */
    if (has_own_credentials(c) && !set_credentials(&self, has_own_groups(c))) {
        (void)set_credentials(&self, false);
    }
    if (c->root >= 0) {
        (void)set_root(self.root);
    }
}
