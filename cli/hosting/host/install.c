/* A release is either the Debian package, whose files this module never
 * changes, or the unpacked tarball that contains the running program. The wheel
 * and the npm package contain the tarball's tree, and count as a tarball.
 *
 * Installing a tarball has three steps, and each skips what is already in
 * place:
 *
 * 1. Write marmot.service and marmot@.service to /etc/systemd/system. A unit
 *    that differs from the installed release's was edited by the user, and
 *    stays.
 * 2. Copy the tree to /opt/marmot. Each file is written as NAME.new, synced and
 *    renamed. A file NAME.symlink becomes the link NAME to the path that it
 *    contains, because those two packages cannot hold links (dist/pack.py).
 * 3. Link /usr/local/bin/marmot to the installed program, unless that name is
 *    taken. */
#include "cli/hosting/host/install.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/path.h"
#include "base/probe.h"
#include "base/version.h"
#include "cli/library.h"
#include "hosting/systemd/strings.h"
#include "hosting/systemd/system.h"

#define PACKAGE_PROGRAM "/usr/bin/marmot"
#define PROGRAM INSTALL_PREFIX "/bin/marmot"
#define PROGRAM_LINK "/usr/local/bin/marmot"
#define UNITS_IN_TARBALL "/systemd/"
#define UNITS "/etc/systemd/system/"
#define DEFAULT_UNIT "marmot.service"
#define NAMED_UNIT "marmot@.service"
#define LINK_SUFFIX ".symlink"
#define BY_LIBC INSTALL_PREFIX "/lib/by-libc/"
#define OPEN_DIRECTORIES 16

bool install_has_package(void)
{
    return system_exists("/usr/share/marmot/marmot.conf");
}

bool install_find_release(struct release *out)
{
    char self[PATH_MAX] = "", unit[PATH_MAX + 32];
    size_t len;

    (void)path_read_link("/proc/self/exe", self);
    len = strlen(self);
    *out = (struct release){.is_package = install_has_package(),
                            .version = version_text};
    if (out->is_package) {
        return strcmp(self, PACKAGE_PROGRAM) == 0 ||
               system_fail(
                   "this host has the Debian package of Marmot. Use its "
                   "program, " PACKAGE_PROGRAM ", and upgrade it with apt");
    }
    snprintf(
        out->top, sizeof out->top, "%.*s",
        (int)(len > strlen("/bin/marmot") ? len - strlen("/bin/marmot") : 0),
        self);
    snprintf(unit, sizeof unit, "%s" UNITS_IN_TARBALL DEFAULT_UNIT, out->top);
    return (out->top[0] != '\0' && system_exists(unit)) ||
           system_fail(
               "%s is neither in an unpacked tarball nor from the Debian "
               "package. Build one with make tarball or make deb",
               self);
}

const char *install_version_of(const char *program)
{
    char *text = system_exists(program)
                     ? kept(system_ask(NULL, WORDS(program, "version")))
                     : NULL;
    char *version = text != NULL ? strpbrk(text, "0123456789") : NULL;

    return version != NULL ? strsep(&version, " \n") : NULL;
}

const char *install_program(void)
{
    return install_has_package() ? PACKAGE_PROGRAM : PROGRAM;
}

/* The loader would skip a missing library, and start the program without it. */
static bool check_library(const char *platform, const char *name)
{
    const char *path = kept_format(BY_LIBC "%s/%s", platform, name);

    return access(path, R_OK) == 0 ||
           system_fail(
               "cannot use the library %s: %s. To install it again, run "
               "marmot upgrade from the tarball or package",
               path, strerror(errno));
}

static bool check_libraries(const char *platform)
{
    return check_library(platform, LIBRARY_PRELOAD) &&
           check_library(platform, "libmarmot.so");
}

/* The loader chooses the tarball's library for each libc (cli/library.c). */
bool install_library(char out[PATH_MAX])
{
    if (!install_has_package()) {
        snprintf(out, PATH_MAX, BY_LIBC "$PLATFORM/" LIBRARY_PRELOAD);
        return check_libraries((const char *)getauxval(AT_PLATFORM)) &&
               check_libraries("$PLATFORM");
    }
    return library_find(LIBRARY_PRELOAD, out, PATH_MAX) == 0 ||
           system_fail("%s is missing. Install the package again", out);
}

/* ---- copying ------------------------------------------------------------- */

static mode_t installed_mode(const struct stat *st)
{
    return (st->st_mode & S_IXUSR) != 0 ? 0755 : 0644;
}

static int copy_file(const char *from, const char *draft, const struct stat *st)
{
    int in = open(from, O_RDONLY | O_NOFOLLOW | O_CLOEXEC), out, rv;

    if (in < 0) {
        return -errno;
    }
    out = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
               installed_mode(st));
    rv = out >= 0 && file_copy(in, out) == 0 && fsync(out) == 0 ? 0 : -errno;
    close_if_open(out);
    close(in);
    return rv;
}

static bool has_same_bytes(const char *a, const char *b)
{
    FILE *one = fopen(a, "re"), *other = fopen(b, "re");
    bool same = one != NULL && other != NULL;

    while (same && !feof(one)) {
        char x[BUFSIZ], y[BUFSIZ];
        size_t len = fread(x, 1, sizeof x, one);

        same = !ferror(one) && fread(y, 1, sizeof y, other) == len &&
               memcmp(x, y, len) == 0;
    }
    if (one != NULL) {
        fclose(one);
    }
    if (other != NULL) {
        fclose(other);
    }
    return same;
}

/* `target` is empty unless `to` is to be a link. */
static bool is_installed(const char *from, const struct stat *st,
                         const char *to, const char *target)
{
    char present_target[PATH_MAX] = "";
    struct stat present;

    if (target[0] != '\0') {
        return path_read_link(to, present_target) &&
               strcmp(present_target, target) == 0;
    }
    return stat(to, &present) == 0 &&
           (S_ISDIR(st->st_mode) ||
            ((present.st_mode & 07777) == installed_mode(st) &&
             present.st_uid == 0 && has_same_bytes(from, to)));
}

/* Fills `target` if the entry is a link or stands for one, and removes
 * LINK_SUFFIX from `to`. Returns false if the target cannot be read. */
static bool read_target(const char *from, int type, char *to,
                        char target[PATH_MAX])
{
    char *suffix = strrchr(to, '.'), *text;

    if (type == FTW_SL) {
        return path_read_link(from, target);
    }
    if (type != FTW_F || suffix == NULL || strcmp(suffix, LINK_SUFFIX) != 0) {
        return true;
    }
    *suffix = '\0';
    text = system_read_text(from);
    snprintf(target, PATH_MAX, "%s", text != NULL ? text : "");
    free(text);
    return target[0] != '\0';
}

/* nftw() passes no argument to its function. */
static const char *release_top;
static bool has_copied;

static int copy_entry(const char *from, const struct stat *st, int type,
                      struct FTW *walk)
{
    char to[PATH_MAX], draft[PATH_MAX + 8], target[PATH_MAX] = "";
    int rv;

    (void)walk;
    snprintf(to, sizeof to, INSTALL_PREFIX "%s", from + strlen(release_top));
    if (!read_target(from, type, to, target)) {
        return !system_fail("cannot read the link %s", from);
    }
    snprintf(draft, sizeof draft, "%s.new", to);
    if (is_installed(from, st, to, target)) {
        return 0;
    }
    has_copied = true;
    if (system_is_dry_run()) {
        return 0;
    }
    if (type == FTW_D) {
        rv = mkdir(to, 0755) == 0 || errno == EEXIST ? 0 : -errno;
    } else {
        (void)unlink(draft);
        if (target[0] != '\0') {
            rv = symlink(target, draft) == 0 ? 0 : -errno;
        } else {
            rv = copy_file(from, draft, st);
        }
        rv = rv == 0 && rename(draft, to) != 0 ? -errno : rv;
    }
    return rv != 0 &&
           !system_fail("cannot copy %s to %s: %s", from, to, strerror(-rv));
}

static int remove_if_obsolete(const char *path, const struct stat *st, int type,
                              struct FTW *walk)
{
    char *shipped =
        system_format("%s%s", release_top, path + strlen(INSTALL_PREFIX));

    (void)st;
    (void)type;
    (void)walk;
    if (probe_path(shipped) == ERR_NOT_FOUND) {
        (void)system_remove(path);
    }
    free(shipped);
    return 0;
}

/* Other obsolete files stay, because a unit or the user may still need them. */
static void remove_obsolete_pages(void)
{
    (void)nftw(INSTALL_PREFIX "/docs", remove_if_obsolete, OPEN_DIRECTORIES,
               FTW_PHYS | FTW_DEPTH);
    (void)nftw(INSTALL_PREFIX "/share/man", remove_if_obsolete,
               OPEN_DIRECTORIES, FTW_PHYS | FTW_DEPTH);
}

static bool copy_tree(const char *top)
{
    if (strcmp(top, INSTALL_PREFIX) == 0) {
        return true;
    }
    release_top = top;
    if ((!system_is_dry_run() && mkdir("/opt", 0755) != 0 && errno != EEXIST) ||
        nftw(top, copy_entry, OPEN_DIRECTORIES, FTW_PHYS) != 0) {
        return system_fail("cannot install %s in " INSTALL_PREFIX, top);
    }
    if (has_copied) {
        system_report("Copied", "copy",
                      kept_format("%s to " INSTALL_PREFIX, top));
    }
    remove_obsolete_pages();
    return true;
}

/* Another program of that name stays. */
static void link_program(void)
{
    char target[PATH_MAX] = "";

    if (!system_exists(PROGRAM_LINK) &&
        (system_is_dry_run() || symlink(PROGRAM, PROGRAM_LINK) == 0)) {
        system_report("Wrote", "write", PROGRAM_LINK);
    } else if (!path_read_link(PROGRAM_LINK, target) ||
               strcmp(target, PROGRAM) != 0) {
        puts("Warning: " PROGRAM_LINK
             " is not a link to this installation. Run " PROGRAM " instead.");
    }
}

/* The unit of the installed release tells whether the user has edited it. */
static bool write_unit(const struct release *r, const char *name)
{
    char path[2 * PATH_MAX], unit[PATH_MAX], installed[PATH_MAX];
    char *shipped, *present, *former;
    bool done = true;

    snprintf(path, sizeof path, "%s" UNITS_IN_TARBALL "%s", r->top, name);
    snprintf(unit, sizeof unit, UNITS "%s", name);
    snprintf(installed, sizeof installed, INSTALL_PREFIX UNITS_IN_TARBALL "%s",
             name);
    shipped = system_read_text(path);
    present = system_read_text(unit);
    former = system_read_text(installed);
    if (shipped == NULL) {
        done = system_fail("cannot read %s. Unpack the tarball again", path);
    } else if (present == NULL ||
               (former != NULL && strcmp(present, former) == 0)) {
        done = system_write(unit, shipped);
    } else if (strcmp(present, shipped) != 0) {
        printf("Kept the edited %s. This release's unit is %s.\n", unit, path);
    }
    free(former);
    free(present);
    free(shipped);
    return done;
}

bool install_files(const struct release *r)
{
    if (r->is_package) {
        return true;
    }
    if (!write_unit(r, DEFAULT_UNIT) || !write_unit(r, NAMED_UNIT) ||
        !copy_tree(r->top)) {
        return false;
    }
    link_program();
    return true;
}

bool install_is_running(const struct release *r, const char *pid)
{
    return has_same_bytes(
        kept_format("/proc/%s/exe", pid),
        r->is_package ? PACKAGE_PROGRAM : kept_format("%s/bin/marmot", r->top));
}

bool install_is_same_version(const struct release *r)
{
    const char *installed = install_version_of(install_program());

    return r->is_package ||
           (installed != NULL && strcmp(installed, r->version) == 0);
}

bool install_check_same(const struct release *r)
{
    return install_is_same_version(r) ||
           system_fail(
               "the other nodes of this host run another version of "
               "Marmot. Run %s/bin/marmot upgrade first, or use the "
               "installed program, " PROGRAM,
               r->top);
}

/* ---- removing ------------------------------------------------------------ */

static int remove_entry(const char *path, const struct stat *st, int type,
                        struct FTW *walk)
{
    (void)st;
    (void)type;
    (void)walk;
    if (strcmp(path, PROGRAM) != 0) {
        (void)remove(path);
    }
    return 0;
}

/* Files that the user has put beside the tarball's entries stay. */
static void remove_entries(void)
{
    static const char *const entries[] = {
        "bin",       "lib",     "share",           "systemd",
        "licenses",  "docs",    "container",       "CHANGELOG.md",
        "README.md", "LICENSE", "CONTRIBUTING.md", "SECURITY.md"};
    char path[PATH_MAX];

    for (size_t i = 0; i < sizeof entries / sizeof *entries; i++) {
        snprintf(path, sizeof path, INSTALL_PREFIX "/%s", entries[i]);
        (void)nftw(path, remove_entry, OPEN_DIRECTORIES, FTW_PHYS | FTW_DEPTH);
    }
}

/* The program goes last, so that an interrupted removal can be repeated. */
bool install_remove(void)
{
    char target[PATH_MAX] = "";

    if (install_has_package()) {
        return true;
    }
    if (!system_remove(UNITS DEFAULT_UNIT) ||
        !system_remove(UNITS NAMED_UNIT)) {
        return false;
    }
    if (!system_is_dry_run()) {
        remove_entries();
    }
    (void)path_read_link(PROGRAM_LINK, target);
    return (strcmp(target, PROGRAM) != 0 || system_remove(PROGRAM_LINK)) &&
           system_remove(PROGRAM) && system_remove(INSTALL_PREFIX "/bin") &&
           system_remove(INSTALL_PREFIX);
}
