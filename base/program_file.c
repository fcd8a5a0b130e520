#include "base/program_file.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/elf_look.h"
#include "base/match.h"
#include "base/path.h"

static bool is_program(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISREG(st.st_mode) &&
           access(path, X_OK) == 0;
}

bool program_file_find(const char *command, char out[PATH_MAX])
{
    const char *rest = getenv("PATH");

    if (strchr(command, '/') != NULL) {
        snprintf(out, PATH_MAX, "%s", command);
        return is_program(out);
    }
    rest = rest != NULL ? rest : "/bin:/usr/bin";
    do {
        int len = (int)strcspn(rest, ":");

        if (snprintf(out, PATH_MAX, "%.*s%s%s", len, rest, len > 0 ? "/" : "",
                     command) < PATH_MAX &&
            is_program(out)) {
            return true;
        }
        rest += len;
    } while (*rest++ != '\0');
    return false;
}

/* Only the portable release has these entries (cli/library.c). */
static bool serves_musl(const char *preload)
{
    return strstr(preload, "by-libc/$PLATFORM/libmarmot") != NULL ||
           strstr(preload, "/musl/libmarmot") != NULL;
}

const char *program_file_needs_filter(const char *path, const char *preload)
{
    char interpreter[ELF_INTERP_MAX];
    struct elf_look e;

    if (elf_look_headers(path, &e) == 0 && e.script) {
        path = memcpy(interpreter, e.interp, sizeof interpreter);
        (void)elf_look_headers(path, &e);
    }
    if (!e.native) {
        return NULL;
    }
    if (strstr(e.interp, "ld-musl") != NULL && !serves_musl(preload)) {
        return "is built for musl, for which only Marmot's portable release "
               "has a library";
    }
    /* Most programs are decided without reading their whole file. */
    if ((e.interp[0] != '\0' && !e.go) || elf_look(path, &e) != 0 || !e.holds ||
        e.marmot) {
        return NULL;
    }
    if (e.past_libc) {
        return "has a pure Go SQLite, which bypasses Marmot's library";
    }
    return e.interp[0] == '\0'
               ? "is statically linked, so it cannot load Marmot's library"
               : NULL;
}

bool program_file_hides_children(const char *path)
{
    /* These static programs are run often, and start no application. */
    static const char *const harmless[] = {"ldconfig", "marmot", NULL};
    struct elf_look e;
    struct stat st;

    if (is_one_of(path_name(path), harmless) ||
        elf_look_headers(path, &e) != 0 || !e.elf) {
        return false;
    }
    return !e.native || e.interp[0] == '\0' || e.go ||
           (stat(path, &st) == 0 && (st.st_mode & S_ISUID) != 0 &&
            st.st_uid != getuid());
}
