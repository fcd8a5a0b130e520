#include "cli/library.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Beside this program, as it is built, or where it is installed. */
int library_find(const char *name, char *out, size_t size)
{
    static const char *const places[] = {"", "../lib/", "../lib64/"};
    char self[PATH_MAX];
    ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
    char *slash;

    self[n < 0 ? 0 : n] = '\0';
    slash = strrchr(self, '/');
    for (size_t i = 0; slash != NULL && i < 3; i++) {
        snprintf(out, size, "%.*s%s%s", (int)(slash - self + 1), self,
                 places[i], name);
        if (access(out, R_OK) == 0) {
            return 0;
        }
    }
    snprintf(out, size, "%s/%s", LIBDIR, name);
    return access(out, R_OK) != 0;
}

/* The library needs glibc, and a musl program that loads it does not start.
 * glibc's loader expands $LIB to a directory such as lib/x86_64-linux-gnu, so
 * this prefix leads to the root directory. musl's loader does not expand it,
 * and silently skips a library that it cannot find. */
#define GLIBC_ONLY "/$LIB/../../../.."

/* The portable release has a library for each libc, and this path selects one
 * in each process. glibc's loader expands $PLATFORM to a word such as x86_64,
 * and musl's takes it literally. dist/package makes a link for each name. */
#define ANY_LIBC "by-libc/$PLATFORM/" LIBRARY_PRELOAD

/* Sets LD_PRELOAD to the first `len` bytes of `head`, and the other texts. */
static int set_preload(const char *head, ptrdiff_t len, const char *entry,
                       const char *separator, const char *tail)
{
    char *all;
    int rv;

    if (asprintf(&all, "%.*s%s%s%s", (int)len, head, entry, separator, tail) <
        0) {
        return -1;
    }
    rv = setenv("LD_PRELOAD", all, 1);
    free(all);
    return rv;
}

/* The user has chosen the copy whose file name is at `own` in `before`. */
static int keep_chosen(const char *before, const char *own)
{
    while (own > before && strchr(": ", own[-1]) == NULL) {
        own--;
    }
    if (own[0] != '/' || strncmp(own, GLIBC_ONLY, strlen(GLIBC_ONLY)) == 0 ||
        strstr(own, ANY_LIBC) != NULL ||
        strstr(own, "/musl/" LIBRARY_PRELOAD) != NULL) {
        return 0;
    }
    return set_preload(before, own - before, GLIBC_ONLY, "", own);
}

bool library_preload_entry(char *entry, size_t size)
{
    if (library_find(ANY_LIBC, entry, size) != 0 &&
        library_find(LIBRARY_PRELOAD, stpcpy(entry, GLIBC_ONLY),
                     size - strlen(GLIBC_ONLY)) != 0) {
        return false;
    }
    return strpbrk(entry, ": ") == NULL; /* They separate the entries. */
}

int library_preload(void)
{
    const char *variable = getenv("LD_PRELOAD");
    const char *before = variable != NULL ? variable : "";
    const char *own = strstr(before, LIBRARY_PRELOAD);
    char entry[LIBRARY_ENTRY_BYTES];

    if (own != NULL && own != before && strchr(": ", own[-1]) == NULL) {
        return keep_chosen(before, own);
    }
    if (!library_preload_entry(entry, sizeof entry)) {
        return 0;
    }
    if (own != NULL) { /* The loader of musl could find the bare name, too. */
        return set_preload(before, own - before, entry, "",
                           own + strlen(LIBRARY_PRELOAD));
    }
    return set_preload("", 0, entry, before[0] != '\0' ? ":" : "", before);
}
