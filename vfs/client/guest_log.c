#include "vfs/client/guest_log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/escape.h"
#include "vfs/client/guest_settings.h"
#include "vfs/client/guest_sqlite.h"
#include "vfs/client/guest_unfiltered.h"

/* The file is opened for each line: lines are rare, and a descriptor kept in
 * somebody else's process could be closed or reused by it. */
static void log_to_file(const char *path, const char *line, size_t len)
{
    int fd = STDERR_FILENO;
    ssize_t n;

    if (strcmp(path, "stderr") != 0) {
        fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY,
                  0644);
        if (fd < 0) {
            return;
        }
    }
    n = write(fd, line, len); /* one write, so that lines do not mix */
    (void)n;
    if (fd != STDERR_FILENO) {
        close(fd);
    }
}

/* A program such as mv(1) has the library, but no SQLite. */
static bool has_sqlite(void)
{
#ifdef MARMOT_EXTENSION
    return sqlite3_api != NULL;
#else
    return true;
#endif
}

static void send_to_supervisor(const char *text)
{
    int error = errno;

    if (!guest_unfiltered_send(text)) {
        (void)syscall(SYS_unlinkat, -1, text, GUEST_LOG_FLAGS, 0, 0, 0);
    }
    errno = error;
}

static void (*printer)(const char *text) = send_to_supervisor;

void guest_log_set_printer(void (*print)(const char *text))
{
    printer = print;
}

void guest_log_print(const char *text)
{
    printer(text);
}

void guest_log(int code, const char *format, ...)
{
    const char *path = guest_settings_log();
    char text[GUEST_LOG_BYTES];
    char line[1100];
    va_list ap;
    int n;

    va_start(ap, format);
    vsnprintf(text, sizeof text, format, ap);
    va_end(ap);
    escape_text(text, sizeof text);
    if (code != SQLITE_OK && has_sqlite()) {
        sqlite3_log(code, "marmot: %s", text);
    }
    if (path != NULL) {
        n = snprintf(line, sizeof line, "marmot[%ld]: %s\n", (long)getpid(),
                     text);
        log_to_file(path, line, (size_t)n);
    } else if (code != SQLITE_OK && code != SQLITE_NOTICE) {
        printer(text);
    }
}
