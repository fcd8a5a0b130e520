#include "cli/hosting/units/volumes.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/json_fields.h"
#include "base/path.h"
#include "cli/hosting/paths/app_path.h"
#include "hosting/mirror/path.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"
#include "hosting/systemd/user_path.h"
#include "vfs/shared/path.h"
#include "vfs/shared/rights.h"

/* An engine names an anonymous volume with this many hexadecimal digits. */
#define ANONYMOUS_DIGITS 64

static bool is_writable(const json_t *mount)
{
    return field_is_true(mount, "RW");
}

static bool is_directory(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && S_ISDIR(st.st_mode);
}

static const char *unit_path(const char *point)
{
    return kept_format(UNIT_DIRECTORY "/%s", unit_of_mount(point));
}

/* ---- finding a volume ---------------------------------------------------- */

/* Returns the innermost mount whose path under `key` contains `path`. */
static const json_t *find_mount(const struct container *c, const char *key,
                                const char *path)
{
    const json_t *best = NULL;

    for (size_t i = 0; i < json_array_size(c->mounts); i++) {
        const json_t *mount = json_array_get(c->mounts, i);
        const char *top = field_text(mount, key);

        if (strcmp(top, "/") != 0 &&
            strlen(top) > strlen(field_text(best, key)) &&
            path_is_within(path, top)) {
            best = mount;
        }
    }
    return best;
}

/* An engine mounts a volume with a device only while a container uses it. */
static const char *fault_of(const struct container *c, const json_t *mount)
{
    const char *name = field_text(mount, "Name");
    const char *source = field_text(mount, "Source");
    const json_t *volume;

    if (strcmp(field_text(mount, "Type"), "volume") == 0) {
        if (strspn(name, "0123456789abcdef") == ANONYMOUS_DIGITS) {
            return "is an anonymous volume, which belongs to one container";
        }
        volume = json_array_get(
            container_ask(c, WORDS("volume", "inspect", name)), 0);
        if (strcmp(field_text(volume, "Driver"), "local") != 0 ||
            json_object_get(json_object_get(volume, "Options"), "device")) {
            return "is a volume with a driver or a device of its own";
        }
    }
    return !is_directory(source)          ? "is not a directory of this host"
           : !is_writable(mount)          ? "is read-only"
           : !drop_in_is_verbatim(source) ? "has a % or a backslash in its path"
                                          : NULL;
}

/* A bind mount does not show what a container mounts below it. */
static bool check_mount(const struct container *c, const json_t *mount,
                        const char *inside)
{
    const char *fault = fault_of(c, mount);

    if (fault != NULL) {
        return system_fail(
            "the mount at %s %s. Put the directory of %s on a writable named "
            "volume or bind mount",
            field_text(mount, "Destination"), fault, inside);
    }
    for (size_t i = 0; i < json_array_size(c->mounts); i++) {
        const json_t *other = json_array_get(c->mounts, i);
        const char *target = field_text(other, "Destination");

        if (other != mount && is_writable(other) &&
            is_directory(field_text(other, "Source")) &&
            path_is_within(target, inside)) {
            return system_fail(
                "%s contains another volume at %s. Name paths that are each "
                "within one volume",
                inside, target);
        }
    }
    return true;
}

/* ---- mounting ------------------------------------------------------------ */

/* An entrypoint has not yet given a new volume to the application's user. The
 * engine creates empty files and directories for the mounts inside a volume. */
static bool adopt_if_empty(const char *point, const struct account *node)
{
    const char *entry =
        kept(system_ask(NULL, WORDS("find", point, "!", "-type", "d", "!",
                                    "-empty", "-print", "-quit")));
    struct stat st;

    if (entry == NULL || entry[0] != '\0' || stat(point, &st) != 0 ||
        st.st_uid != 0 || node->uid == 0) {
        return true;
    }
    system_report("Changed the owner of", "change the owner of", point);
    return chown(point, node->uid, (gid_t)-1) == 0 ||
           system_fail("cannot give %s to %s: %s", point, node->name,
                       strerror(errno));
}

/* The descriptor keeps the user from exchanging the source after its check. */
static bool bind_volume(const char *source, const char *point,
                        const struct account *node)
{
    const char *checked = user_path_resolve(source, node);
    char resolved[PATH_MAX];
    int fd, rv;

    if (checked == NULL) {
        return false;
    }
    /* The user may have deleted the volume that is mounted there. */
    (void)umount2(point, MNT_DETACH | UMOUNT_NOFOLLOW);
    (void)mkdir(point, 0755);
    rv = fd = path_open(checked, false, resolved);
    if (fd >= 0) {
        rv = mount(path_of_fd(fd).text, point, NULL, MS_BIND, NULL) == 0
                 ? 0
                 : -errno;
        close(fd);
    }
    return rv == 0 || system_fail("cannot mount %s at %s: %s", source, point,
                                  strerror(-rv));
}

/* The directory belongs to root, so that the user cannot replace a mount point.
 */
bool volumes_close(const char *application, const struct account *node)
{
    const char *parent = kept_format(VOLUMES_DIRECTORY "/%s", application);
    int fd, rv;

    if (!system_exists(parent) || system_is_dry_run() ||
        rights_has_list(parent)) {
        return true;
    }
    fd = open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    rv = fd < 0 ? -errno : rights_share_private(fd, node->uid, R_OK | X_OK);
    close_if_open(fd);
    if (rv == -ENOTSUP) {
        printf(
            "Warning: the group %u can enter the volumes in %s. To prevent "
            "that, enable access control lists on that file system, and repeat "
            "this command.\n",
            (unsigned)node->gid, parent);
        return true;
    }
    return rv == 0 || system_fail("cannot close %s to other users: %s", parent,
                                  strerror(-rv));
}

/* If the volume's disk fails to mount at boot, the bind mount follows it later.
 */
static void add_units(struct volumes *v, const char *source, const char *point)
{
    const char *disk = unit_mounting(source);

    strings_add(&v->paths, unit_path(point));
    strings_add(
        &v->texts,
        kept_format("[Mount]\nWhat=%s\nWhere=%s\nType=none\nOptions=bind\n",
                    source, point));
    if (disk != NULL) {
        strings_add(&v->paths, kept_format(UNIT_DIRECTORY "/%s.d/%s.conf", disk,
                                           unit_of_mount(point)));
        strings_add(&v->texts,
                    kept_format("[Unit]\nWants=%s\n", unit_of_mount(point)));
    }
}

static bool attach(struct volumes *v, const char *source, const char *point)
{
    const char *parent = kept_format(VOLUMES_DIRECTORY "/%s", v->application);
    const struct account owner = {.uid = 0, .gid = v->node->gid};
    const char *unit = unit_path(point), *former = kept(system_read_text(unit));

    if (!system_is_same_file(source, point)) {
        if (former != NULL &&
            strstr(former, kept_format("\nWhat=%s\n", source)) == NULL) {
            return system_fail(
                "%s is connected to another volume than %s. Run marmot "
                "disconnect %s first",
                point, source, v->application);
        }
        if (!system_make_directory(parent, &owner, 0750) ||
            !volumes_close(v->application, v->node) ||
            !bind_volume(source, point, v->node)) {
            return false;
        }
    }
    if (!strings_has(&v->paths, unit)) {
        add_units(v, source, point);
    }
    strings_add(&v->points, point);
    return adopt_if_empty(point, v->node);
}

bool volumes_adopt_empty(const struct volumes *v)
{
    bool done = true;

    for (unsigned i = 0; done && i < v->points.count; i++) {
        done = adopt_if_empty(v->points.items[i], v->node);
    }
    return done;
}

static const char *name_of(const json_t *mount)
{
    char *name = kept_format("%s", field_text(mount, "Destination") + 1);

    for (char *at = name; (at = strpbrk(at, "/%\\ ")) != NULL;) {
        *at = '-';
    }
    return name;
}

static bool is_name_taken(const struct volumes *v, const struct container *c,
                          const json_t *mount)
{
    for (const struct container *e = v->containers; e != c; e = e->next) {
        for (size_t i = 0; i < json_array_size(e->mounts); i++) {
            const json_t *other = json_array_get(e->mounts, i);
            const char *source = field_text(other, "Source");

            if (strcmp(name_of(other), name_of(mount)) == 0 &&
                strcmp(source, field_text(mount, "Source")) != 0 &&
                strings_has(&v->sources, source)) {
                return true;
            }
        }
    }
    return false;
}

static const char *service_of(const struct container *c)
{
    return c->project != NULL ? c->service : unit_stem(c->unit);
}

/* A path in the volume `mount` of `container`. */
struct place {
    const struct container *container;
    const json_t *mount;
    const char *rest;
};

/* The view of a container comes before that of this host, and an earlier
 * container before a later one. */
static bool locate(const struct container *first, const char *path,
                   struct place *out)
{
    const char *resolved = kept(path_resolve(path));
    bool has_slash = path[0] != '\0' && path[strlen(path) - 1] == '/';
    const struct {
        const char *key, *path;
    } views[] = {{"Destination", path},
                 {"Source", kept_format("%s%s", resolved ? resolved : "",
                                        has_slash ? "/" : "")}};

    for (size_t i = 0; i < sizeof views / sizeof *views; i++) {
        for (const struct container *c = first; c != NULL; c = c->next) {
            const json_t *mount = find_mount(c, views[i].key, views[i].path);
            size_t len = strlen(field_text(mount, views[i].key));

            if (mount != NULL) {
                *out = (struct place){c, mount, views[i].path + len};
                return true;
            }
        }
    }
    return false;
}

static const char *host_path(const struct place *at)
{
    return kept_format("%s%s", field_text(at->mount, "Source"), at->rest);
}

/* A host without the file could not tell which volume is meant. */
static bool check_unambiguous(const struct place *at, const char *path)
{
    struct place later = *at;

    while (!system_exists(host_path(at)) &&
           locate(later.container->next, path, &later)) {
        if (system_exists(host_path(&later))) {
            return system_fail(
                "%s and %s have different volumes for %s, and only that of "
                "the second has it. Write %s instead",
                service_of(at->container), service_of(later.container), path,
                host_path(&later));
        }
    }
    return true;
}

static bool translate(struct volumes *v, const struct place *at,
                      const char **out)
{
    const struct container *c = at->container;
    char *inside =
        kept_format("%s%s", field_text(at->mount, "Destination"), at->rest);
    const char *point = kept_format(
        VOLUMES_DIRECTORY "/%s/%s%s", v->application,
        is_name_taken(v, c, at->mount) ? kept_format("%s.", service_of(c)) : "",
        name_of(at->mount));

    *out = kept_format("%s%s", point, at->rest);
    if (inside[strlen(inside) - 1] == '/') {
        inside[strlen(inside) - 1] = '\0';
    }
    return check_mount(c, at->mount, inside) &&
           attach(v, field_text(at->mount, "Source"), point);
}

void volumes_note(struct volumes *v, const char *path)
{
    struct place at;

    if (!path_is_within(path, VOLUMES_DIRECTORY) &&
        locate(v->containers, path, &at)) {
        strings_add(&v->sources, field_text(at.mount, "Source"));
    }
}

void volumes_note_unit(struct volumes *v, const char *file)
{
    const char *text =
        unit_is(file, ".mount") ? kept(system_read_text(file)) : NULL;
    const char *line = text != NULL ? strstr(text, "\nWhat=") : NULL;

    if (line != NULL) {
        line = strchr(line, '=') + 1;
        strings_add(&v->sources,
                    kept_format("%.*s", (int)strcspn(line, "\n"), line));
    }
}

bool volumes_translate(struct volumes *v, const char *path, const char **out)
{
    struct place at;

    *out = path_is_within(path, VOLUMES_DIRECTORY) ? path : NULL;
    return *out != NULL || !locate(v->containers, path, &at) ||
           (check_unambiguous(&at, path) && translate(v, &at, out));
}

const char *volumes_path_inside(const struct container *c, const char *path)
{
    const char *rest = path + strlen(VOLUMES_DIRECTORY), *point;

    if (!path_is_within(path, VOLUMES_DIRECTORY)) {
        return NULL;
    }
    for (int level = 0; level < 2 && rest[0] != '\0'; level++) {
        rest = strchrnul(rest + 1, '/');
    }
    point = kept_format("%.*s", (int)(rest - path), path);
    for (size_t i = 0; i < json_array_size(c->mounts); i++) {
        const json_t *mount = json_array_get(c->mounts, i);

        if (is_writable(mount) &&
            system_is_same_file(field_text(mount, "Source"), point)) {
            return kept_format("%s%s", field_text(mount, "Destination"), rest);
        }
    }
    return NULL;
}

void volumes_prune(void)
{
    glob_t found = {0};

    (void)glob(VOLUMES_DIRECTORY "/*/*", 0, NULL, &found);
    for (size_t i = 0; !system_is_dry_run() && i < found.gl_pathc; i++) {
        char *point = found.gl_pathv[i];

        if (!system_exists(unit_path(point))) {
            (void)umount2(point, MNT_DETACH | UMOUNT_NOFOLLOW);
            (void)rmdir(point);
            (void)rmdir(kept_directory(point));
            (void)rmdir(VOLUMES_DIRECTORY);
        }
    }
    globfree(&found);
}
