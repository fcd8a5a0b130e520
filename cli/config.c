#include "cli/config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/err.h"
#include "base/text.h"
#include "cli/internal.h"

/* A pane that listens on all addresses is reached through loopback. */
static void set_pane(struct config *c, const char *bind)
{
    char address[ADDRESS_MAX], host[ADDRESS_MAX];
    const char *scheme = c->certificate[0] != '\0' ? "https://" : "";
    const char *port = address_with_port(bind, PANE_PORT, address)
                           ? address_split(address, host)
                           : NULL;

    if (port == NULL || strcmp(bind, "none") == 0) {
        snprintf(c->pane, sizeof c->pane, "%s", bind);
    } else if (host[0] == '\0' || strcmp(host, "0.0.0.0") == 0) {
        snprintf(c->pane, sizeof c->pane, "%s127.0.0.1:%s", scheme, port);
    } else if (strcmp(host, "::") == 0) {
        snprintf(c->pane, sizeof c->pane, "%s[::1]:%s", scheme, port);
    } else {
        snprintf(c->pane, sizeof c->pane, "%s%s", scheme, address);
    }
}

static void take_settings(struct config *c, struct text *text)
{
    const char *bind = "localhost";
    char *line, *value;

    while ((line = text_next(text)) != NULL) {
        const char *name = text_setting(line, &value);
        if (strcmp(name, "bind-pane") == 0) {
            bind = value;
        } else if (strcmp(name, "tls-dir") == 0) {
            snprintf(c->certificate, PATH_MAX, "%s/pane.crt", value);
        } else if (strcmp(name, "db-dir") == 0) {
            snprintf(c->db_dir, PATH_MAX, "%s", value);
        } else if (strcmp(name, "archive-keys") == 0) {
            snprintf(c->archive_keys, PATH_MAX, "%s", value);
        } else if (strcmp(name, "raft-path") == 0) {
            snprintf(c->raft_path, PATH_MAX, "%s", value);
        }
    }
    if (access(c->certificate, R_OK) != 0) {
        c->certificate[0] = '\0';
    }
    set_pane(c, bind);
}

/* Removes quotes and backslashes as systemd does in an EnvironmentFile. */
static void unquote(const char *value, char *out, size_t size)
{
    char quote = *value == '"' || *value == '\'' ? *value++ : '\0';
    size_t len = 0, kept = 0;

    for (; *value != quote && strchr("\r\n", *value) == NULL && len + 1 < size;
         value++) {
        bool escaped = *value == '\\' && quote != '\'' && value[1] != '\0' &&
                       (quote == '\0' || strchr("\"\\`$", value[1]) != NULL);
        value += escaped;
        out[len++] = *value;
        if (quote != '\0' || escaped || strchr(" \t", *value) == NULL) {
            kept = len;
        }
    }
    out[kept] = '\0';
}

static void read_key(struct config *c)
{
    FILE *file = fopen(CONFIG_KEY_PATH, "re");
    char line[2 * sizeof c->key], *value;

    if (file == NULL) {
        return;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        const char *name = text_setting(line + strspn(line, " \t"), &value);
        if (strcmp(name, "AUTH_KEY") == 0) {
            unquote(value, c->key, sizeof c->key);
        }
    }
    fclose(file);
}

int config_read(struct config *c, const char *path)
{
    struct text text;
    char *bytes;
    int rv = text_read(&text, path != NULL ? path : CONFIG_PATH, &bytes);

    memset(c, 0, sizeof *c);
    if (rv == 0) {
        take_settings(c, &text);
        read_key(c);
    }
    free(bytes);
    if (rv != 0 && path != NULL) {
        cli_fail("-config %s: %s", path,
                 rv == ERR_MISMATCH ? "not a text file" : strerror(-rv));
        return 2;
    }
    return 0;
}
