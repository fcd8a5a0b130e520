#include "cli/config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/addresses.h"
#include "base/environment.h"
#include "base/err.h"
#include "base/listing.h"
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
        snprintf(c->pane, sizeof c->pane, "%.*s", ADDRESS_MAX, bind);
    } else if (host[0] == '\0' || strcmp(host, "0.0.0.0") == 0) {
        snprintf(c->pane, sizeof c->pane, "%s127.0.0.1:%s", scheme, port);
    } else if (strcmp(host, "::") == 0) {
        snprintf(c->pane, sizeof c->pane, "%s[::1]:%s", scheme, port);
    } else {
        snprintf(c->pane, sizeof c->pane, "%s%s", scheme, address);
    }
}

struct setting {
    const char *name;
    char *value; /* It holds PATH_MAX bytes. */
};

/* A command may lack the node's variables. The value then stays as written, so
 * that a message about it shows the variable. */
static void take_line(const struct setting *settings, char *line)
{
    char *value, why[256];
    const char *name = text_setting(line, &value);
    char *expanded = environment_expand(value, why, sizeof why);

    for (const struct setting *s = settings; s->name != NULL; s++) {
        if (strcmp(name, s->name) == 0) {
            snprintf(s->value, PATH_MAX, "%s",
                     expanded != NULL ? expanded : value);
        }
    }
    free(expanded);
}

/* `text` is NULL without a file. Variables override it, as in the node. */
static void take_settings(struct config *c, struct text *text)
{
    char bind[PATH_MAX] = "localhost", tls_dir[PATH_MAX] = "", *line;
    const struct setting settings[] = {
        {"bind-pane", bind},         {"tls-dir", tls_dir},
        {"db-dir", c->db_dir},       {"archive-keys", c->archive_keys},
        {"raft-path", c->raft_path}, {NULL, NULL}};

    while (text != NULL && (line = text_next(text)) != NULL) {
        take_line(settings, line);
    }
    for (const struct setting *s = settings; s->name != NULL; s++) {
        const char *value = environment_flag(s->name);
        if (value != NULL) {
            snprintf(s->value, PATH_MAX, "%s", value);
        }
    }
    if (tls_dir[0] == '\0' ||
        snprintf(c->certificate, PATH_MAX, "%s/pane.crt", tls_dir) >=
            PATH_MAX ||
        access(c->certificate, R_OK) != 0) {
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
    for_each_line (l, c->node.environment) {
        char *value;
        const char *name = text_setting(l.text + strspn(l.text, " \t"), &value);

        if (strcmp(name, "AUTH_KEY") == 0) {
            unquote(value, c->key, sizeof c->key);
        }
    }
}

int config_read(struct config *c, const char *path)
{
    struct text text;
    char *bytes;
    const char *variable = environment_flag("config");
    const char *usual = variable != NULL ? variable : CONFIG_PATH;
    int rv = text_read(&text, path != NULL ? path : usual, &bytes);

    memset(c, 0, sizeof *c);
    host_node_of_config(&c->node, path != NULL ? path : usual);
    take_settings(c, rv == 0 ? &text : NULL);
    if (rv == 0) {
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
