#include "vfs/shared/directory_rules.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/local_files.h"
#include "base/sidecar.h"
#include "vfs/shared/managed.h"

/* The first line. Version 1.2.0 can have another word of the same length. */
#define HEADER "explicit\n"

bool directory_rules_add(struct directory_rules *r, const char *pattern)
{
    size_t used = strlen(r->patterns), len = strlen(pattern);

    len -= len > 0 && pattern[len - 1] == '/';
    if (len == 0 || pattern[0] == '/' || strchr(pattern, '\n') != NULL ||
        used + len + 1 >= sizeof r->patterns) {
        return false;
    }
    memcpy(mempcpy(r->patterns + used, pattern, len), "\n", 2);
    return true;
}

bool directory_pattern_matches(const char *pattern, const char *file)
{
    bool anchored = strchr(pattern, '/') != NULL;

    pattern += strncmp(pattern, "./", 2) == 0 ? 2 : 0;
    while (fnmatch(pattern, file, FNM_PATHNAME | FNM_LEADING_DIR) != 0) {
        file = strchr(file, '/');
        if (file == NULL || anchored) {
            return false;
        }
        file++;
    }
    return true;
}

bool directory_rules_exclude(const struct directory_rules *r, const char *file)
{
    return directory_pattern_matches(MIRROR_STATE, file) ||
           directory_pattern_matches(LOCAL_FILES_STATE_PREFIX "*", file) ||
           directory_rules_match(r, file);
}

bool directory_rules_match(const struct directory_rules *r, const char *file)
{
    char pattern[sizeof r->patterns];

    for (const char *at = r->patterns, *end; (end = strchr(at, '\n')) != NULL;
         at = end + 1) {
        *(char *)mempcpy(pattern, at, (size_t)(end - at)) = '\0';
        if (directory_pattern_matches(pattern, file)) {
            return true;
        }
    }
    return false;
}

void directory_rules_format(const struct directory_rules *r,
                            char out[RULES_TEXT_BYTES])
{
    snprintf(out, RULES_TEXT_BYTES, HEADER "%s", r->patterns);
}

/* The rules must have the owner of the claim. In a sticky directory, another
 * user could otherwise switch off the replication of new files. */
static bool is_of_claimant(int fd, const char *claim)
{
    struct stat ours, theirs;

    return fstat(fd, &ours) == 0 && lstat(claim, &theirs) == 0 &&
           ours.st_uid == theirs.st_uid;
}

bool directory_rules_read(const char *path, size_t len,
                          struct directory_rules *out)
{
    char name[PATH_MAX + 32], header[sizeof HEADER - 1];
    bool ok;
    int fd;

    memset(out, 0, sizeof *out);
    snprintf(name, sizeof name, "%.*s/" RULES_FILE, (int)len, path);
    fd = open(name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    snprintf(name, sizeof name, "%.*s/" CLAIM_FILE, (int)len, path);
    ok = is_of_claimant(fd, name) &&
         read(fd, header, sizeof header) == (ssize_t)sizeof header &&
         read(fd, out->patterns, sizeof out->patterns - 1) >= 0;
    close(fd);
    return ok && memcmp(header, HEADER, sizeof header) == 0;
}
