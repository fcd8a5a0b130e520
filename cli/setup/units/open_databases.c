#include "cli/setup/units/open_databases.h"

#include <fcntl.h>
#include <glob.h>
#include <string.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/setup/units/compose.h"
#include "vfs/shared/db_header.h"
#include "vfs/shared/marker.h"

/* The process can replace its descriptor at any time, so the file is pinned and
 * examined before root opens it. */
static bool is_database(const char *link)
{
    uint8_t header[DB_HEADER_BYTES] = {0};
    int pin = open(link, O_PATH | O_CLOEXEC), fd = -1;
    struct stat st;

    if (pin < 0) {
        return false;
    }
    if (fstat(pin, &st) == 0 && S_ISREG(st.st_mode) && st.st_nlink > 0 &&
        st.st_size >= DB_HEADER_BYTES) {
        fd = open(kept_format("/proc/self/fd/%d", pin),
                  O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    }
    if (fd >= 0) {
        (void)!read(fd, header, sizeof header);
        close(fd);
    }
    close(pin);
    return db_header_has_magic(header);
}

/* The mode of a descriptor's link shows whether it is open for writing. */
static void examine(const char *process, struct list *out)
{
    glob_t links = {0};

    (void)glob(kept_format("%s/fd/*", process), 0, NULL, &links);
    for (size_t i = 0; i < links.gl_pathc; i++) {
        const char *link = links.gl_pathv[i];
        char path[PATH_MAX] = "";
        struct stat st;

        if (lstat(link, &st) == 0 && (st.st_mode & S_IWUSR) != 0 &&
            readlink(link, path, sizeof path - 1) > 0 &&
            text_fault(path) == NULL && is_database(link) &&
            !marker_is_beside(kept_format("%s/root%s", process, path))) {
            list_add(out, kept_format("%s", path));
        }
    }
    globfree(&links);
}

/* Returns a text that the cgroups of the service's processes contain, or NULL.
 * Docker runs a container outside its unit. */
static const char *cgroup_of(const struct service *s)
{
    return s->container != NULL && s->container->project != NULL
               ? compose_container_id(s->container)
               : kept_format("/%s", s->name);
}

void open_databases_add_local(const struct service *s, struct list *out)
{
    const char *cgroup = cgroup_of(s);
    glob_t processes = {0};

    if (cgroup == NULL) {
        return;
    }
    (void)glob("/proc/[1-9]*", 0, NULL, &processes);
    for (size_t i = 0; i < processes.gl_pathc; i++) {
        const char *text = kept(
            system_read_text(kept_format("%s/cgroup", processes.gl_pathv[i])));

        if (text != NULL && strstr(text, cgroup) != NULL) {
            examine(processes.gl_pathv[i], out);
        }
    }
    globfree(&processes);
}
