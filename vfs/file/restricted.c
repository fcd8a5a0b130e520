#include "vfs/file/restricted.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/flags.h"
#include "base/sidecar.h"
#include "vfs/shared/rights.h"

#define PASSWD_BYTES 4096

bool restricted_read(const char *path, struct file_access *out)
{
    char texts[PASSWD_BYTES];
    struct passwd entry, *found = NULL;
    mode_t mode;
    uid_t owner;

    *out = (struct file_access){0};
    if (rights_mode(path, &owner, &mode) != 0) {
        return false;
    }
    if ((mode & S_IROTH) != 0) {
        return true;
    }
    out->mode = (mode & 0060) | 0600;
    if (owner == geteuid()) {
        return true;
    }
    (void)getpwuid_r(owner, &entry, texts, sizeof texts, &found);
    if (found != NULL && strlen(found->pw_name) < sizeof out->owner) {
        snprintf(out->owner, sizeof out->owner, "%s", found->pw_name);
    } else {
        snprintf(out->owner, sizeof out->owner, "%u", (unsigned)owner);
    }
    return true;
}

static uid_t find_user(const char *name, uid_t otherwise)
{
    char texts[PASSWD_BYTES];
    struct passwd entry, *found = NULL;
    uint64_t number;

    if (name[0] == '\0') {
        return otherwise;
    }
    (void)getpwnam_r(name, &entry, texts, sizeof texts, &found);
    if (found != NULL) {
        return found->pw_uid;
    }
    return flags_number(name, 0, UINT32_MAX - 1, &number) ? (uid_t)number
                                                          : otherwise;
}

int restricted_give(int fd, const struct stat *directory,
                    const struct file_access *access)
{
    struct stat like = *directory;

    like.st_uid = find_user(access->owner,
                            geteuid() == 0 ? directory->st_uid : geteuid());
    return rights_give(fd, &like, access->mode);
}

bool restricted_is_accessible(const char *path)
{
    static const char *const suffixes[] = {"", SIDECAR_WAL, SIDECAR_SHM};
    char name[PATH_MAX + 8];

    for (size_t i = 0; i < sizeof suffixes / sizeof suffixes[0]; i++) {
        snprintf(name, sizeof name, "%s%s", path, suffixes[i]);
        if (access(name, R_OK | W_OK) != 0 && (i == 0 || errno != ENOENT)) {
            return false;
        }
    }
    return true;
}
