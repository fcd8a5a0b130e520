#include "hosting/companion/unit_events.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/file_io.h"

/* The D-Bus handshake of the user "0", in hexadecimal. */
#define GREETING "\0AUTH EXTERNAL 30\r\nBEGIN\r\n"
#define ACCEPTED "OK "
#define READ_BYTES 65536
/* The signals of a daemon-reload must not delay a kill. */
#define READS_MAX 16

void unit_events_connect(struct unit_events *e, int runtime)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    if (e->fd >= 0) {
        return;
    }
    snprintf(address.sun_path, sizeof address.sun_path,
             "/proc/self/fd/%d/../systemd/private", runtime);
    e->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (connect(e->fd, (struct sockaddr *)&address, sizeof address) != 0 ||
        send(e->fd, GREETING, sizeof GREETING - 1, MSG_NOSIGNAL) < 0) {
        unit_events_close(e);
    }
}

void unit_events_close(struct unit_events *e)
{
    close_if_open(e->fd);
    *e = (struct unit_events){.fd = -1};
}

static bool contains(const char *bytes, size_t len, const char *word)
{
    return memmem(bytes, len, word, strlen(word)) != NULL;
}

/* Other signals are ignored, because `systemctl show` itself causes some. The
 * beginning and the end of a connection count, as changes can be missed then.
 */
bool unit_events_read(struct unit_events *e)
{
    char bytes[READ_BYTES];
    bool has_news = false;

    for (int i = 0; e->fd >= 0 && i < READS_MAX; i++) {
        ssize_t len = recv(e->fd, bytes, sizeof bytes, 0);

        if (len < 0 && errno == EAGAIN) {
            break;
        }
        if (len <= 0 ||
            !(e->is_accepted || contains(bytes, (size_t)len, ACCEPTED))) {
            has_news |= e->is_accepted;
            unit_events_close(e);
            break;
        }
        has_news |= !e->is_accepted ||
                    contains(bytes, (size_t)len, "PropertiesChanged") ||
                    contains(bytes, (size_t)len, "Reloading");
        e->is_accepted = true;
    }
    return has_news;
}
