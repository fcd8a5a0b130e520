/* The file and user operations of the commands that set up a host.
 *
 * A command can be repeated safely, because an operation first checks whether
 * the host already is as wanted. If so, it changes and prints nothing.
 * Otherwise it prints one line and counts a change, which a dry run also does.
 * The "quietly" variants neither check nor print.
 *
 * A file is written as NAME.marmot.new in the same directory, gets its owner
 * and mode, is synced, and is then renamed into place. Its directory is opened
 * with path_open(), which refuses a link that a user other than root can
 * replace. */
#include "hosting/systemd/system.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/command_error.h"
#include "base/file_io.h"
#include "base/flags.h"
#include "base/inode.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/output.h"
#include "base/path.h"
#include "hosting/mirror/path.h"

#define READ_BYTES_MAX (1u << 20)

static bool dry_run;
static unsigned changes;
static char *last_failure;

void system_begin_dry_run(void)
{
    dry_run = true;
}

bool system_is_dry_run(void)
{
    return dry_run;
}

void system_report(const char *done, const char *verb, const char *object)
{
    char *line = output_line(object);

    printf("%s%s %s\n", dry_run ? "Would " : "", dry_run ? verb : done, line);
    free(line);
    changes++;
}

unsigned system_count_changes(void)
{
    return changes;
}

/* ---- texts --------------------------------------------------------------- */

__attribute__((format(printf, 1, 0))) static char *format_list(
    const char *format, va_list arguments)
{
    char *text;

    if (vasprintf(&text, format, arguments) < 0) {
        out_of_memory(strlen(format));
    }
    return text;
}

char *system_format(const char *format, ...)
{
    va_list arguments;
    char *text;

    va_start(arguments, format);
    text = format_list(format, arguments);
    va_end(arguments);
    return text;
}

bool system_fail(const char *format, ...)
{
    va_list arguments;
    char *text;

    va_start(arguments, format);
    text = format_list(format, arguments);
    va_end(arguments);
    cli_fail("%s", text);
    free(last_failure);
    last_failure = text;
    return false;
}

const char *system_last_failure(void)
{
    return last_failure != NULL ? last_failure : "";
}

bool system_is_plain(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if ((unsigned char)*at <= ' ' || strchr("\"#$%';\\", *at) != NULL) {
            return false;
        }
    }
    return text[0] != '\0';
}

/* ---- files --------------------------------------------------------------- */

bool system_exists(const char *path)
{
    struct stat st;

    return lstat(path, &st) == 0;
}

bool system_is_same_file(const char *a, const char *b)
{
    struct stat st;

    return stat(a, &st) == 0 && inode_is_at(&st, b);
}

char *system_read_descriptor(int fd)
{
    char *text = must_alloc(READ_BYTES_MAX + 1);
    ssize_t len = file_read_and_close(fd, text, READ_BYTES_MAX);

    if (len < 0 || len == READ_BYTES_MAX) {
        free(text);
        errno = len < 0 ? (int)-len : EFBIG;
        return NULL;
    }
    return must_grow(text, (size_t)len + 1);
}

char *system_read_text(const char *path)
{
    return system_read_descriptor(strcmp(path, "-") == 0
                                      ? dup(STDIN_FILENO)
                                      : open(path, O_RDONLY | O_CLOEXEC));
}

/* Returns a descriptor of the directory that has `path`, or -errno. */
static int open_parent(const char *path, bool creates)
{
    char parent[PATH_MAX], resolved[PATH_MAX];

    snprintf(parent, sizeof parent, "%.*s", path_prefix_length(path), path);
    return path_open(parent, creates, resolved);
}

static bool fail_at(const char *verb, const char *path, int rv)
{
    return system_fail("cannot %s %s: %s%s", verb, path, strerror(-rv),
                       rv == -EPERM
                           ? ". Check that its path has no symbolic link that "
                             "a user other than root can replace"
                           : "");
}

static int replace(const char *path, const char *text, mode_t mode,
                   const struct account *owner)
{
    char draft[PATH_MAX];
    int parent = open_parent(path, true), fd, rv;

    if (parent < 0) {
        return parent;
    }
    snprintf(draft, sizeof draft, "%s.marmot.new", path_name(path));
    (void)unlinkat(parent, draft, 0);
    fd = openat(parent, draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    rv = fd < 0 ? -errno : file_write_all(fd, text, strlen(text));
    if (rv == 0 && (fchown(fd, owner->uid, owner->gid) != 0 ||
                    fchmod(fd, mode) != 0 || fsync(fd) != 0 ||
                    renameat(parent, draft, parent, path_name(path)) != 0)) {
        rv = -errno;
    }
    close_if_open(fd);
    (void)unlinkat(parent, draft, 0);
    close(parent);
    return rv != 0 ? rv : folder_sync_of(path);
}

static bool write_file(const char *path, const char *text, mode_t mode,
                       const struct account *owner)
{
    char *old = system_read_text(path);
    struct stat st;
    bool same = old != NULL && strcmp(old, text) == 0 && stat(path, &st) == 0 &&
                st.st_uid == owner->uid && st.st_gid == owner->gid &&
                (st.st_mode & S_IROTH & ~mode) == 0;
    int rv = same || dry_run ? 0 : replace(path, text, mode, owner);

    free(old);
    if (rv != 0) {
        return fail_at("write", path, rv);
    }
    if (!same) {
        system_report("Wrote", "write", path);
    }
    return true;
}

bool system_write(const char *path, const char *text)
{
    return write_file(path, text, 0644, &(struct account){.uid = 0});
}

bool system_write_private(const char *path, const char *text,
                          const struct account *owner)
{
    return write_file(path, text, 0400, owner);
}

bool system_rewrite(const char *path, const char *text)
{
    struct stat st;

    return stat(path, &st) != 0
               ? system_write(path, text)
               : write_file(
                     path, text, st.st_mode & 0666,
                     &(struct account){.uid = st.st_uid, .gid = st.st_gid});
}

bool system_write_quietly(const char *path, const char *text)
{
    int rv = dry_run ? 0 : replace(path, text, 0644, &(struct account){0});

    return rv == 0 || fail_at("write", path, rv);
}

static int remove_name(const char *path)
{
    int parent = open_parent(path, false), rv = 0;

    if (parent < 0) {
        return parent;
    }
    if (unlinkat(parent, path_name(path), 0) != 0 &&
        (errno != EISDIR ||
         unlinkat(parent, path_name(path), AT_REMOVEDIR) != 0)) {
        rv = -errno;
    }
    close(parent);
    return rv;
}

bool system_remove(const char *path)
{
    int rv;

    if (!system_exists(path)) {
        return true;
    }
    rv = dry_run ? 0 : remove_name(path);
    if (rv != 0) {
        return rv == -ENOTEMPTY || fail_at("remove", path, rv);
    }
    system_report("Removed", "remove", path);
    return true;
}

static bool give(const char *path, const struct account *owner, mode_t mode)
{
    int fd = path_open_file(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC, 0), rv = 0;

    if (fd < 0 || fchown(fd, owner->uid, owner->gid) != 0 ||
        fchmod(fd, mode) != 0) {
        rv = -errno;
    }
    close_if_open(fd);
    return rv == 0 || fail_at("set the permissions of", path, rv);
}

bool system_set_permissions(const char *path, const struct account *owner,
                            mode_t mode)
{
    struct stat st;

    if (stat(path, &st) == 0 && st.st_uid == owner->uid &&
        st.st_gid == owner->gid && (st.st_mode & 07777) == mode) {
        return true;
    }
    if (!dry_run && !give(path, owner, mode)) {
        return false;
    }
    system_report("Changed the permissions of", "change the permissions of",
                  path);
    return true;
}

bool system_make_directory_quietly(const char *path,
                                   const struct account *owner, mode_t mode)
{
    char inside[PATH_MAX];
    int fd;

    if (dry_run) {
        return true;
    }
    fd = path_open(path, true, inside);
    if (fd < 0) {
        return fail_at("create the directory", path, fd);
    }
    close(fd);
    snprintf(inside, sizeof inside, "%s/", path);
    return give(inside, owner, mode);
}

bool system_make_directory(const char *path, const struct account *owner,
                           mode_t mode)
{
    char inside[PATH_MAX];

    if (system_exists(path)) {
        snprintf(inside, sizeof inside, "%s/", path);
        return system_set_permissions(inside, owner, mode);
    }
    if (!system_make_directory_quietly(path, owner, mode)) {
        return false;
    }
    system_report("Created", "create", path);
    return true;
}

/* ---- users --------------------------------------------------------------- */

bool system_find_account(const char *user, struct account *out)
{
    uint64_t number;
    const struct passwd *p = flags_number(user, 0, UINT32_MAX, &number)
                                 ? getpwuid((uid_t)number)
                                 : getpwnam(user);

    if (p == NULL) {
        return false;
    }
    *out = (struct account){.uid = p->pw_uid, .gid = p->pw_gid};
    snprintf(out->name, sizeof out->name, "%s", p->pw_name);
    return true;
}

bool system_add_group(struct account *user, const char *group)
{
    const struct group *g = getgrnam(group);
    uint64_t gid = g != NULL ? g->gr_gid : 0;

    if (g == NULL && !flags_number(group, 0, UINT32_MAX, &gid)) {
        return system_fail("/etc/group has no group %s", group);
    }
    for (unsigned i = 0; i < user->group_count; i++) {
        if (user->groups[i] == gid) {
            return true;
        }
    }
    if (user->group_count == ACCOUNT_GROUPS_MAX) {
        return system_fail(
            "the units give %s more than %d groups. Add the user to some of "
            "them in /etc/group instead",
            user->name, ACCOUNT_GROUPS_MAX);
    }
    user->groups[user->group_count++] = (gid_t)gid;
    return true;
}

bool system_keep_capabilities(uint32_t mask)
{
    struct __user_cap_header_struct header = {.version =
                                                  _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {
        {.effective = mask, .permitted = mask}};

    return syscall(SYS_capset, &header, sets) == 0;
}

bool system_become(const struct account *user)
{
    gid_t *all = must_alloc((NGROUPS_MAX + ACCOUNT_GROUPS_MAX) * sizeof *all);
    int count = NGROUPS_MAX;
    bool done = getgrouplist(user->name, user->gid, all, &count) >= 0;

    for (unsigned i = 0; done && i < user->group_count; i++) {
        all[count++] = user->groups[i];
    }
    done = (done && setgroups((size_t)count, all) == 0 &&
            setgid(user->gid) == 0 && setuid(user->uid) == 0 &&
            (!user->lacks_capabilities || system_keep_capabilities(0))) ||
           system_fail("cannot become %s: %s", user->name, strerror(errno));
    free(all);
    return done;
}
