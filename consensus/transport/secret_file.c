#include "consensus/transport/secret_file.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/kdf.h>
#include <openssl/params.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/err.h"
#include "base/text.h"

#define FILE_BYTES_MAX 65536u
#define LINE_CHARS_MIN 32u

/* ---- the key of a line --------------------------------------------------- */

static int derive(const char *line, size_t len, const char *info,
                  unsigned char *out, size_t size)
{
    EVP_KDF *kdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    EVP_KDF_CTX *ctx = kdf == NULL ? NULL : EVP_KDF_CTX_new(kdf);
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string("digest", (char *)"SHA256", 0),
        OSSL_PARAM_construct_octet_string("key", (void *)line, len),
        OSSL_PARAM_construct_octet_string("info", (void *)info, strlen(info)),
        OSSL_PARAM_construct_end()};
    int rv = ctx != NULL && EVP_KDF_derive(ctx, out, size, params) == 1
                 ? 0
                 : -ENOMEM;

    EVP_KDF_CTX_free(ctx);
    EVP_KDF_free(kdf);
    return rv;
}

static int make_key(const char *line, size_t len, struct key *out)
{
    unsigned char name[SECRET_NAME_CHARS / 2];
    int rv = derive(line, len, "marmot peer key", out->key, sizeof out->key);

    if (rv == 0) {
        rv = derive(line, len, "marmot peer name", name, sizeof name);
    }
    for (unsigned i = 0; rv == 0 && i < sizeof name; i++) {
        snprintf(out->name + (size_t)2 * i, 3, "%02x", name[i]);
    }
    return rv;
}

/* ---- the file ------------------------------------------------------------ */

/* Returns -1 if the mount is unknown. statx() would need Linux 5.8. */
static long mount_id(const char *path)
{
    int fd = open(path, O_PATH | O_CLOEXEC);
    char name[48], text[256] = "";
    const char *field;
    int info;

    if (fd < 0) {
        return -1;
    }
    snprintf(name, sizeof name, "/proc/self/fdinfo/%d", fd);
    info = open(name, O_RDONLY | O_CLOEXEC);
    if (info >= 0) {
        (void)!read(info, text, sizeof text - 1);
        close(info);
    }
    close(fd);
    field = strstr(text, "mnt_id:");
    return field != NULL ? strtol(field + strlen("mnt_id:"), NULL, 10) : -1;
}

static bool is_mount_point(const char *path)
{
    char resolved[PATH_MAX];
    long own, parent;

    if (realpath(path, resolved) == NULL) {
        return false;
    }
    if (strcmp(resolved, "/") == 0) {
        return true;
    }
    own = mount_id(resolved);
    parent = mount_id(dirname(resolved));
    return own >= 0 && parent >= 0 && own != parent;
}

/* Docker and Podman mount a secret's file, and Kubernetes mounts its directory
 * read-only. The mount then limits who sees it, and the node's user can change
 * neither its owner nor its mode. A read-only file system alone proves nothing,
 * because systemd's ProtectSystem= makes all of them read-only. */
static bool is_mounted_secret(const char *path)
{
    char copy[PATH_MAX];
    const char *directory;
    struct statvfs fs;

    snprintf(copy, sizeof copy, "%s", path);
    directory = dirname(copy);
    return is_mount_point(path) ||
           (is_mount_point(directory) && statvfs(directory, &fs) == 0 &&
            (fs.f_flag & ST_RDONLY) != 0);
}

int secret_file_check(const struct stat *st, const char *path, char *why,
                      size_t size)
{
    if (!S_ISREG(st->st_mode)) {
        snprintf(why, size, "%s is not a regular file", path);
        return ERR_MISMATCH;
    }
    if ((st->st_mode & 022) == 0 && is_mounted_secret(path)) {
        return 0;
    }
    if (st->st_uid != geteuid() && st->st_uid != 0) {
        snprintf(why, size,
                 "%s belongs to another user: chown it to this one or to root",
                 path);
        return ERR_MISMATCH;
    }
    if ((st->st_mode & (st->st_uid == 0 ? 027 : 077)) != 0) {
        bool own = st->st_uid == geteuid();
        snprintf(why, size, "%s is readable by other users. Run chmod %s %s%s",
                 path, own ? "600" : "640", path,
                 own ? "" : ", and give it the group of this node");
        return ERR_MISMATCH;
    }
    return 0;
}

static int add_line(struct keys *keys, const char *line, size_t len,
                    unsigned number, char *why, size_t size)
{
    for (size_t i = 0; i < len; i++) {
        if (line[i] < ' ' || line[i] > '~') {
            snprintf(why, size, "line %u has a character that is not ASCII",
                     number);
            return ERR_MISMATCH;
        }
    }
    if (len < LINE_CHARS_MIN) {
        snprintf(why, size,
                 "line %u is too short: a secret needs at least %u characters. "
                 "Create one with `marmot secret`",
                 number, LINE_CHARS_MIN);
        return ERR_MISMATCH;
    }
    if (keys->n == SECRETS_MAX) {
        snprintf(why, size, "more than %u secrets", SECRETS_MAX);
        return ERR_MISMATCH;
    }
    return make_key(line, len, &keys->of[keys->n++]);
}

/* `text` has `len` bytes and a 0. */
static int parse(char *text, size_t len, struct keys *keys, char *why,
                 size_t size)
{
    struct text t;
    const char *line;
    int rv = text_open(&t, text, len);

    if (rv != 0) {
        snprintf(why, size, "line %u is not plain text (ASCII or UTF-8)",
                 t.number);
    }
    while (rv == 0 && (line = text_next(&t)) != NULL) {
        rv = add_line(keys, line, strlen(line), t.number, why, size);
    }
    if (rv == 0 && keys->n == 0) {
        snprintf(why, size, "it is empty. Run `marmot secret > FILE`");
        rv = ERR_MISMATCH;
    }
    return rv;
}

int secret_file_read(const char *path, struct keys *keys, char *why,
                     size_t size)
{
    char text[FILE_BYTES_MAX + 1], what[256];
    FILE *f = fopen(path, "re");
    struct stat st;
    size_t len;
    int rv;

    if (f == NULL || fstat(fileno(f), &st) != 0) {
        rv = -errno;
        snprintf(what, sizeof what, ". Make the node's user, %u, its owner",
                 geteuid());
        snprintf(why, size, "cannot read %s: %s%s", path, strerror(-rv),
                 rv == -EACCES ? what : "");
        if (f != NULL) {
            fclose(f);
        }
        return rv;
    }
    rv = secret_file_check(&st, path, why, size);
    if (rv == 0) {
        len = fread(text, 1, FILE_BYTES_MAX, f);
        text[len] = '\0';
        rv = ferror(f) ? -errno : len == FILE_BYTES_MAX ? ERR_TOO_BIG : 0;
        snprintf(what, sizeof what, "%s",
                 rv == ERR_TOO_BIG ? "it is too large" : err_str(rv));
        if (rv == 0) {
            rv = parse(text, len, keys, what, sizeof what);
        }
        OPENSSL_cleanse(text, sizeof text);
        if (rv != 0) {
            snprintf(why, size, "%s: %s", path, what);
        }
    }
    fclose(f);
    return rv;
}
