/* A datagram on DIR/.marmot holds the relative path of a file and the write end
 * of a pipe. The node writes the reason to the pipe if it refuses the file, and
 * then closes the pipe (vfs/client/guest_folder.c).
 *
 * If a zero byte and a text follow the path, the datagram reports a refused
 * write instead (vfs/client/guest_report.c). */
#include "node/directory/folder_news.h"

#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/fd_passing.h"
#include "base/file_system.h"
#include "base/log.h"
#include "base/sidecar.h"
#include "node/copy/socket_path.h"
#include "vfs/shared/slot_word.h"

#define AT_ONCE 64

/* The descriptor comes from a program, and must not block the loop. */
void folder_news_answer(int fd, const char *why)
{
    struct stat st;

    if (fd < 0) {
        return;
    }
    if (why[0] != '\0' && fstat(fd, &st) == 0 && S_ISFIFO(st.st_mode) &&
        fcntl(fd, F_SETFL, O_NONBLOCK) == 0) {
        (void)!write(fd, why, strlen(why));
    }
    close(fd);
}

static void log_refusal(struct folder_news *news, const char *name)
{
    const char *text = name + strlen(name) + 1;
    char path[2 * PATH_MAX];

    snprintf(path, sizeof path, "%s/%s", news->dir, name);
    refusal_log_add(&news->refusals, path, text, strlen(text));
}

/* Handles one datagram. Returns false if there is nothing more to read. */
static bool take_one(struct folder_news *news)
{
    char name[PATH_MAX];
    int reply = -1;
    ssize_t len =
        fd_receive(news->fd, name, sizeof name - 1, MSG_DONTWAIT, &reply);

    if (len < 0) {
        return false;
    }
    name[len] = '\0';
    if (strlen(name) == (size_t)len) {
        news->request(news->arg, name, reply);
    } else {
        log_refusal(news, name);
        folder_news_answer(reply, "");
    }
    return true;
}

static void on_news(uv_poll_t *poll, int status, int events)
{
    struct folder_news *news = poll->data;
    int left = AT_ONCE;

    (void)status;
    (void)events;
    while (left > 0 && take_one(news)) {
        left--;
    }
}

static void socket_name(const struct folder_news *news, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%.*s/" FOLDER_SOCKET, PATH_MAX - 16, news->dir);
}

static void start_listening(struct folder_news *news, const char *path)
{
    news->fd = socket_listen(path, SOCK_DGRAM, "");
    if (news->fd >= 0) {
        news->identity = socket_identity(path);
        uv_poll_init(news->loop, &news->poll, news->fd);
        news->poll.data = news;
        uv_poll_start(&news->poll, UV_READABLE, on_news);
    }
}

void folder_news_open(struct folder_news *news)
{
    char path[PATH_MAX], why[512];

    socket_name(news, path);
    start_listening(news, path);
    if (news->fd < 0) {
        snprintf(why, sizeof why,
                 "%s: programs cannot create databases in this directory",
                 err_str(news->fd));
        file_system_blame(path, why, sizeof why);
        log_warn("db_dir", "path=%s why=\"%s\"", path, why);
    }
}

/* The new socket takes over the descriptor number, so the handle stays. */
void folder_news_repair(struct folder_news *news)
{
    char path[PATH_MAX];
    int fd;

    socket_name(news, path);
    if (news->fd < 0) {
        start_listening(news, path);
    }
    if (news->fd <= 0 || socket_identity(path) == news->identity) {
        return;
    }
    socket_remove(path);
    fd = socket_listen(path, SOCK_DGRAM, "");
    if (fd < 0) {
        return; /* the next call tries again */
    }
    log_warn("socket_gone",
             "path=%s why=\"the socket was moved or deleted, and has been "
             "recreated\"",
             path);
    uv_poll_stop(&news->poll);
    (void)dup3(fd, news->fd, O_CLOEXEC);
    close(fd);
    news->identity = socket_identity(path);
    uv_poll_start(&news->poll, UV_READABLE, on_news);
}

void folder_news_close(struct folder_news *news)
{
    char path[PATH_MAX];

    if (news->fd <= 0) {
        return;
    }
    socket_name(news, path);
    socket_remove(path);
    close(news->fd);
    news->fd = -1;
}
