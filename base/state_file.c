#include "base/state_file.h"

#include <errno.h>
#include <stdio.h>

#include "base/err.h"
#include "base/probe.h"

static int read_line(FILE *f, char line[STATE_LINE_MAX + 1])
{
    size_t len = 0;
    int c;

    while ((c = getc(f)) != EOF && c != '\n') {
        if (c == '\0' || len == STATE_LINE_MAX) {
            return ERR_CORRUPT;
        }
        line[len++] = (char)c;
    }
    line[len] = '\0';
    return ferror(f) ? -errno : 0;
}

int state_file_read(const char *path, state_line_cb *parse, void *arg)
{
    char line[STATE_LINE_MAX + 1];
    FILE *f = fopen(path, "re");
    int rv = 0;

    if (f == NULL) {
        return probe_error(errno);
    }
    while (rv == 0 && !feof(f)) {
        rv = read_line(f, line);
        if (rv == 0 && line[0] != '\0' && !parse(arg, line)) {
            rv = ERR_CORRUPT;
        }
    }
    fclose(f);
    return rv;
}

int state_file_explain(int rv, const char *path, const char *remedy, char *why,
                       size_t size)
{
    if (rv == ERR_CORRUPT) {
        snprintf(why, size, "%s is corrupt; %s", path, remedy);
    } else if (rv != 0 && rv != ERR_NOT_FOUND) {
        snprintf(why, size,
                 "cannot read %s: %s. Check its permissions and the disk", path,
                 err_str(rv));
    }
    return rv;
}
