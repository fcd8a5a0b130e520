/* The request is one datagram to DIR/.marmot with the file's relative path and
 * the write end of a pipe. The node writes its reason to the pipe if it refuses
 * the file, and then closes the pipe (node/directory/folder_news.c). */
#include "vfs/client/guest_folder.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/err.h"
#include "base/fd_passing.h"
#include "base/sidecar.h"
#include "vfs/client/guest_private.h"
#include "vfs/client/guest_talk.h"
#include "vfs/shared/managed.h"
#include "vfs/shared/marker.h"
#include "vfs/shared/reserve_request.h"
#include "vfs/shared/slot_word.h"
#include "vfs/shared/uploads.h"

#define WAIT_MS 2000

struct request {
    int wait_ms;
    char *why; /* It receives the reason for a failure. */
    size_t size;
    bool timed_out;
};

/* A descriptor of the socket file itself has a short name in /proc. */
static int send_to(int file, const char *name, int end, long wait_ms)
{
    const struct timeval wait = {.tv_sec = wait_ms / 1000,
                                 .tv_usec = wait_ms % 1000 * 1000};
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    int rv;

    if (fd < 0) {
        return -errno;
    }
    /* The node's queue is short, and many programs may start at once. */
    (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait);
    snprintf(to.sun_path, sizeof to.sun_path, "/proc/self/fd/%d", file);
    rv = connect(fd, (struct sockaddr *)&to, sizeof to) != 0 ||
                 fd_send(fd, name, strlen(name), end, 0) < 0
             ? -errno
             : 0;
    close(fd);
    return rv;
}

static int read_answer(int fd, const struct request *r)
{
    struct pollfd p = {.fd = fd, .events = POLLIN};
    ssize_t len;

    if (poll(&p, 1, r->wait_ms) != 1) {
        return -ETIMEDOUT;
    }
    len = read(fd, r->why, r->size - 1);
    if (len <= 0) {
        return 0;
    }
    r->why[len] = '\0';
    return ERR_READONLY;
}

static int ask(int file, const char *name, struct request *r)
{
    int ends[2], rv;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return -errno;
    }
    rv = send_to(file, name, ends[1], r->wait_ms);
    close(ends[1]);
    if (rv == 0) {
        rv = read_answer(ends[0], r);
    }
    close(ends[0]);
    r->timed_out = rv == -ETIMEDOUT || rv == -EAGAIN;
    return rv;
}

/* The first `dir_len` bytes of `path` are the directory and its slash. */
static int send_to_directory(const char *path, size_t dir_len, const char *text,
                             struct request *r)
{
    char name[PATH_MAX + sizeof FOLDER_SOCKET], target[PATH_MAX];
    int file, rv;

    snprintf(name, sizeof name, "%.*s" FOLDER_SOCKET, (int)dir_len, path);
    file = open(marker_socket(name, target), O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (file < 0) {
        return -errno;
    }
    rv = ask(file, text, r);
    close(file);
    return rv;
}

static int ask_directory(const char *path, size_t dir_len, struct request *r)
{
    return send_to_directory(path, dir_len, path + dir_len, r);
}

/* The leading slash tells the report from a request for a file. */
void guest_folder_removed(const char *directory)
{
    size_t len = managed_claim_find(directory);
    char why[8];
    struct request r = {WAIT_MS, why, sizeof why, false};

    if (len > 0) {
        (void)send_to_directory(directory, len, directory + len - 1, &r);
    }
}

int guest_folder_reserve(const char *path, int wait_ms, char *answer,
                         size_t size)
{
    size_t len = managed_claim_find(path);
    struct request r = {.wait_ms = wait_ms, .size = size};
    char text[PATH_MAX + sizeof RESERVE_PREFIX];

    r.why = answer;
    snprintf(text, sizeof text, RESERVE_PREFIX "%s", path + len);
    return len > 0 ? send_to_directory(path, len, text, &r) : -ENOENT;
}

static bool sees_claim(const char *path, size_t dir_len)
{
    char name[PATH_MAX + sizeof CLAIM_FILE];

    snprintf(name, sizeof name, "%.*s" CLAIM_FILE, (int)dir_len, path);
    return access(name, F_OK) == 0;
}

bool guest_folder_is_visible(const char *path)
{
    size_t dir_len = managed_claim_find(path);

    return dir_len > 0 && sees_claim(path, dir_len);
}

/* A request to remove the top directory is answered, and changes nothing. */
bool guest_folder_has_node(const char *path)
{
    char why[8];
    struct request r = {WAIT_MS, why, sizeof why, false};

    return send_to_directory(path, managed_claim_find(path), "/", &r) == 0;
}

static int tell_claimed(const char *path, size_t dir_len, struct request *r)
{
    int rv;

    guest_private_admit_node(path);
    rv = ask_directory(path, dir_len, r);
    if (rv == 0 || rv == ERR_READONLY) {
        return rv;
    }
    if (rv == -ENOENT && !sees_claim(path, dir_len)) {
        managed_mark(path); /* The node's next scan takes this as a request. */
        snprintf(r->why, r->size,
                 "%.*s is part of a node's -db-dir, and the node has not found "
                 "this file yet. That takes up to 4 s while the node runs. To "
                 "avoid the wait, mount all of -db-dir",
                 (int)dir_len, path);
        return ERR_NOT_FOUND;
    }
    snprintf(r->why, r->size,
             "no node answers for %.*s (%s): start its node, or wait until it "
             "has restarted. If this directory is only a copy of a -db-dir, "
             "remove its file " CLAIM_FILE,
             (int)dir_len, path, err_str(rv));
    return ERR_NOT_FOUND;
}

static int tell(const char *path, struct request *r)
{
    size_t dir_len = managed_claim_find(path);

    return dir_len == 0 ? 0 : tell_claimed(path, dir_len, r);
}

int guest_folder_tell(const char *path, char *why, size_t size)
{
    return guest_folder_tell_within(path, WAIT_MS, why, size);
}

int guest_folder_tell_within(const char *path, int wait_ms, char *why,
                             size_t size)
{
    struct request r = {.wait_ms = wait_ms, .size = size};

    r.why = why;
    return tell(path, &r);
}

int guest_folder_remind(struct guest_client *c, const char *path)
{
    struct request r = {c->directory_timed_out ? STILL_WAIT_MS : WAIT_MS,
                        c->text, sizeof c->text, false};
    int rv = tell(path, &r);

    c->directory_timed_out = r.timed_out;
    return rv;
}

/* A journal shows that a program has already written through SQLite. */
static bool is_unwritten_upload(const char *path)
{
    char journal[PATH_MAX + 16];
    struct stat st;

    sidecar_path(journal, sizeof journal, path, SIDECAR_JOURNAL);
    return stat(path, &st) == 0 && st.st_size > 0 && uploads_include(path) &&
           managed_lacks_own_mark(path) != 0 && access(journal, F_OK) != 0;
}

int guest_folder_open(struct guest_db *db, bool creates)
{
    struct request r = {WAIT_MS, db->refusal, sizeof db->refusal, false};
    size_t dir_len = managed_claim_find(db->path);
    int rv;

    if (dir_len == 0) {
        return 0;
    }
    db->managed = true;
    db->was_upload = is_unwritten_upload(db->path);
    rv = !db->was_upload && (creates || access(db->path, F_OK) == 0)
             ? tell_claimed(db->path, dir_len, &r)
             : 0;
    db->client.directory_timed_out = r.timed_out;
    return rv;
}
