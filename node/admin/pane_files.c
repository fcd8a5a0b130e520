/* New files are validated before they are used. While they are invalid, the
 * node keeps the previous certificate and logs an error once an hour. */
#include "node/admin/pane_files.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/log.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "consensus/transport/certificate.h"
#include "node/admin/node_health.h"
#include "node/node.h"

#define LOOK_US 2000000u
#define SAY_AGAIN_S 3600
#define WARN_S (30 * 86400L)
#define WARN_AGAIN_S 86400
#define FILE_BYTES_MAX 262144

static void path_of(const struct node *n, int i, char out[PATH_MAX + 16])
{
    static const char *const names[] = {"pane.crt", "pane.key"};

    snprintf(out, PATH_MAX + 16, "%s/%s", n->options->tls_dir, names[i]);
}

/* Returns the file's content, or NULL with a message in `why`. */
static char *read_text(const char *path, char *why, size_t size)
{
    char *text = must_alloc(FILE_BYTES_MAX + 1);
    ssize_t len = file_read_text(path, text, FILE_BYTES_MAX + 1);

    if (len > 0 && len < FILE_BYTES_MAX) {
        return text;
    }
    snprintf(why, size, "cannot read %s: %s", path,
             len < 0    ? strerror((int)-len)
             : len == 0 ? "it is empty"
                        : "it is too large");
    free(text);
    return NULL;
}

void pane_files_free(char *certificate, char *key)
{
    if (key != NULL) {
        explicit_bzero(key, strlen(key));
    }
    free(certificate);
    free(key);
}

static void stat_files(const struct node *n, struct stat out[2])
{
    char path[PATH_MAX + 16];

    memset(out, 0, 2 * sizeof *out);
    for (int i = 0; i < 2; i++) {
        path_of(n, i, path);
        if (stat(path, &out[i]) != 0) {
            memset(&out[i], 0, sizeof out[i]);
        }
    }
}

int pane_files_read(struct node *n, char **certificate, char **key, char *why,
                    size_t size)
{
    struct pane_files *f = &n->watch->pane_files;
    char path[2][PATH_MAX + 16], *text[2] = {NULL, NULL};
    int64_t expires;
    int rv;

    stat_files(n, f->seen);
    *certificate = *key = NULL;
    path_of(n, 0, path[0]);
    path_of(n, 1, path[1]);
    if (n->options->tls_dir[0] == '\0' ||
        (probe_path(path[0]) == ERR_NOT_FOUND &&
         probe_path(path[1]) == ERR_NOT_FOUND)) {
        return 0;
    }
    rv = certificate_check(path[0], path[1], &expires, why, size);
    for (int i = 0; rv == 0 && i < 2; i++) {
        text[i] = read_text(path[i], why, size);
        rv = text[i] == NULL ? ERR_IO : 0;
    }
    if (rv != 0) {
        pane_files_free(text[0], text[1]);
        return rv;
    }
    f->expires = expires;
    f->used = true;
    *certificate = text[0];
    *key = text[1];
    return 0;
}

static void warn_of_expiry(const struct node *n, struct pane_files *f)
{
    int64_t now = time(NULL);

    if (f->expires - now < WARN_S && now - f->warned >= WARN_AGAIN_S) {
        f->warned = now;
        log_warn("certificate_ends",
                 "file=%s/pane.crt days=%" PRId64
                 " why=\"browsers refuse the pane after it expires. Replace "
                 "the file; the node reloads it\"",
                 n->options->tls_dir, (f->expires - now) / 86400);
    }
}

/* Returns true if the files have changed, or if a failed reload is due to be
 * retried and logged again. */
static bool has_changed(const struct node *n, const struct pane_files *f)
{
    struct stat now[2];
    bool same = true;

    stat_files(n, now);
    for (int i = 0; i < 2; i++) {
        same = same && now[i].st_ino == f->seen[i].st_ino &&
               now[i].st_size == f->seen[i].st_size &&
               memcmp(&now[i].st_ctim, &f->seen[i].st_ctim,
                      sizeof now[i].st_ctim) == 0;
    }
    return !same || (f->said != 0 && time(NULL) - f->said >= SAY_AGAIN_S);
}

static void renew(struct node *n)
{
    struct pane_files *f = &n->watch->pane_files;
    char *certificate, *key, why[PATH_MAX + 512];
    int rv = pane_files_read(n, &certificate, &key, why, sizeof why);

    if (rv == 0 && key == NULL) {
        snprintf(why, sizeof why, "%s/pane.crt and pane.key are gone",
                 n->options->tls_dir);
        rv = ERR_NOT_FOUND;
    } else if (rv == 0 && pane_renew(n->pane, certificate, key) != 0) {
        snprintf(why, sizeof why, "the HTTP library rejects %s/pane.crt",
                 n->options->tls_dir);
        rv = ERR_MISMATCH;
    }
    pane_files_free(certificate, key);
    f->said = rv == 0 ? 0 : time(NULL);
    if (rv == 0) {
        log_info("secrets_read", "file=%s/pane.crt", n->options->tls_dir);
    } else {
        log_error("secrets_kept",
                  "why=\"%s; the node keeps using the previous files\"", why);
    }
}

void pane_files_look(struct node *n)
{
    struct pane_files *f = &n->watch->pane_files;
    uint64_t now = n->env.now_us(n);

    if (!f->used || n->pane == NULL || n->stopping ||
        now - f->looked_us < LOOK_US) {
        return;
    }
    f->looked_us = now;
    if (has_changed(n, f)) {
        renew(n);
    }
    warn_of_expiry(n, f);
}
