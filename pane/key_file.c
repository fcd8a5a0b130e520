#include "pane/key_file.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/new_file.h"

#define PREFIX KEY_HEADER ": "
#define DIGITS (KEY_BYTES - 1)

static void print_hex(const uint8_t bytes[DIGITS / 2], char out[KEY_BYTES])
{
    for (size_t i = 0; i < DIGITS / 2; i++) {
        snprintf(out + 2 * i, 3, "%02x", bytes[i]);
    }
}

void key_file_digest(const char *key, char out[KEY_BYTES])
{
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};

    (void)SHA256((const uint8_t *)key, strlen(key), digest);
    print_hex(digest, out);
}

static bool parse(const char *text, char key[KEY_BYTES])
{
    const char *digits = text + strlen(PREFIX);

    if (strncmp(text, PREFIX, strlen(PREFIX)) != 0 ||
        strspn(digits, "0123456789abcdef") != DIGITS ||
        strcmp(digits + DIGITS, "\n") != 0) {
        return false;
    }
    snprintf(key, KEY_BYTES, "%.*s", DIGITS, digits);
    return true;
}

int key_file_read(const char *path, char key[KEY_BYTES], uid_t *owner)
{
    const char *name = strrchr(path, '/');
    char text[sizeof PREFIX + KEY_BYTES + 1] = "";
    struct stat st;
    int fd, rv = 0;

    if (name == NULL || strcmp(name + 1, KEY_FILE_NAME) != 0) {
        return ERR_CORRUPT;
    }
    fd = open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    if (fstat(fd, &st) != 0 ||
        (S_ISREG(st.st_mode) && read(fd, text, sizeof text - 1) < 0)) {
        rv = -errno;
    } else if (parse(text, key)) {
        *owner = st.st_uid;
    } else {
        rv = ERR_CORRUPT;
    }
    close(fd);
    return rv;
}

/* Commands open the path from other working directories. */
static void set_path(struct key_file *f)
{
    char real[PATH_MAX];

    snprintf(f->path, sizeof f->path, "%s/" KEY_FILE_NAME,
             realpath(f->directory, real) != NULL ? real : f->directory);
}

static int write_file(struct key_file *f)
{
    int rv = folder_make(f->directory);
    FILE *file;

    if (rv != 0) {
        return rv;
    }
    set_path(f);
    file = new_file_begin_private(f->path);
    if (file == NULL) {
        return -errno;
    }
    fprintf(file, PREFIX "%s\n", f->key);
    return new_file_end(file, f->path);
}

int key_file_save(struct key_file *f)
{
    f->error = f->error == 0 ? 0 : write_file(f);
    return f->error;
}

int key_file_copy(const struct key_file *f, const char *directory)
{
    struct key_file copy = *f;

    snprintf(copy.directory, sizeof copy.directory, "%s", directory);
    return write_file(&copy);
}

/* A node of root gives its files to the owner of the Raft directory. Kubernetes
 * can open all files of a volume to its group, so the mode is set again. */
static bool load(struct key_file *f)
{
    uid_t owner;

    return key_file_read(f->path, f->key, &owner) == 0 &&
           (owner == geteuid() || geteuid() == 0) &&
           file_make_private(f->path, false) == 0;
}

int key_file_init(struct key_file *f, const char *directory)
{
    uint8_t random[DIGITS / 2];

    snprintf(f->directory, sizeof f->directory, "%s", directory);
    set_path(f);
    if (load(f)) {
        f->error = 0;
        return 0;
    }
    if (getrandom(random, sizeof random, 0) < 0) {
        return -errno;
    }
    print_hex(random, f->key);
    f->error = write_file(f);
    return 0;
}
