#include "shim/run/unfiltered.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/file_io.h"
#include "base/interception.h"
#include "base/program_file.h"
#include "shim/run/notices.h"
#include "vfs/client/guest_log.h"
#include "vfs/client/guest_report.h"
#include "vfs/client/guest_unfiltered.h"

/* A flood of datagrams must not keep the supervisor from its children. */
#define MESSAGES_MAX 1024

static char value[UNFILTERED_NAME_CHARS + UNFILTERED_KEY_CHARS + 1];

bool unfiltered_is_required(void)
{
    return interception_probe() == INTERCEPTION_MISSING;
}

const char *unfiltered_obstacle(const char *path)
{
    const char *preload = getenv("LD_PRELOAD");

    if (preload == NULL || strstr(preload, "libmarmot-preload.so") == NULL) {
        return "gets no library, because libmarmot-preload.so is missing or "
               "its path has a space or a colon";
    }
    return program_file_needs_filter(path, preload);
}

bool unfiltered_admits(const char *command)
{
    char path[PATH_MAX], text[GUEST_LOG_BYTES];
    const char *why;

    if (!program_file_find(command, path)) {
        return true; /* execvp() reports the cause. */
    }
    why = unfiltered_obstacle(path);
    if (why == NULL) {
        if (program_file_hides_children(path)) {
            fprintf(stderr, "marmot: " PROGRAM_FILE_WARNING "\n", path);
        }
        return true;
    }
    snprintf(text, sizeof text, "the program %s. %s", why,
             interception_remedy());
    fprintf(stderr, "marmot: cannot run %s: %s\n", path, text);
    guest_report_trace(TRACE_REFUSED, TRACE_NO_METHOD, path, text);
    return false;
}

int unfiltered_open(void)
{
    struct sockaddr_un address;
    uint64_t random[2];
    socklen_t len;
    int fd;

    if (getrandom(random, sizeof random, 0) != sizeof random) {
        return -errno;
    }
    snprintf(value, sizeof value, "%016" PRIx64 "%016" PRIx64, random[0],
             random[1]);
    len = guest_unfiltered_address(value, &address);
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return -errno;
    }
    if (bind(fd, (struct sockaddr *)&address, len) != 0 ||
        setenv(UNFILTERED_VARIABLE, value, 1) != 0) {
        close_if_open(fd);
        return -errno;
    }
    return fd;
}

void unfiltered_print_messages(int fd)
{
    const char *key = value + UNFILTERED_NAME_CHARS;
    char text[UNFILTERED_KEY_CHARS + GUEST_LOG_BYTES];

    for (int i = 0; i < MESSAGES_MAX; i++) {
        struct sockaddr_un sender;
        socklen_t sender_len = sizeof sender;
        ssize_t len = recvfrom(fd, text, sizeof text - 1, 0,
                               (struct sockaddr *)&sender, &sender_len);

        if (len < 0) {
            return;
        }
        text[len] = '\0';
        if (strncmp(text, key, UNFILTERED_KEY_CHARS) == 0) {
            notices_print(text + UNFILTERED_KEY_CHARS);
            (void)sendto(fd, "", 1, 0, (struct sockaddr *)&sender, sender_len);
        }
    }
}
