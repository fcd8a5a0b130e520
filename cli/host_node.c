#include "cli/host_node.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/addresses.h"
#include "base/err.h"
#include "base/flags.h"
#include "base/out_of_memory.h"
#include "base/probe.h"
#include "base/text.h"
#include "vfs/shared/path.h"

#define NAMED_CONFIG_PREFIX "/etc/marmot-"
/* The files of companions begin with marmot-companion. */
#define RESERVED "companion"
#define LETTERS "abcdefghijklmnopqrstuvwxyz"

static void place(char out[HOST_NODE_TEXT_BYTES], const char *parent,
                  const char *stem, const char *rest)
{
    snprintf(out, HOST_NODE_TEXT_BYTES, "%s/%s%s", parent, stem, rest);
}

bool host_node_init(struct host_node *n, const char *name)
{
    const char *given = name != NULL ? name : HOST_NODE_DEFAULT;
    bool is_named = strcmp(given, HOST_NODE_DEFAULT) != 0;
    const char *own = is_named ? given : "";

    if (strspn(given, LETTERS) == 0 || strlen(given) > HOST_NODE_NAME_MAX ||
        given[strspn(given, LETTERS "0123456789-_")] != '\0' ||
        strncmp(given, RESERVED, strlen(RESERVED)) == 0) {
        return false;
    }
    *n = (struct host_node){.is_named = is_named};
    snprintf(n->name, sizeof n->name, "%s", given);
    snprintf(n->stem, sizeof n->stem, "marmot%s%s", is_named ? "-" : "", own);
    snprintf(n->unit, sizeof n->unit, "marmot%s%s.service", is_named ? "@" : "",
             own);
    snprintf(n->drop_ins, sizeof n->drop_ins, "/etc/systemd/system/%.40s.d",
             n->unit);
    place(n->config_dir, "/etc", n->stem, "");
    place(n->config, "/etc", n->stem, "/marmot.conf");
    place(n->secret, "/etc", n->stem, "/secret");
    place(n->archive_keys, "/etc", n->stem, "/archive-keys");
    place(n->environment, "/etc/default", n->stem, "");
    place(n->state, "/var/lib", n->stem, "");
    place(n->raft, "/var/lib", n->stem, "/raft");
    place(n->databases, "/var/lib", n->stem, "/databases");
    place(n->sockets, "/run", n->stem, "");
    return true;
}

void host_node_of_config(struct host_node *n, const char *path)
{
    size_t skipped = strnlen(path, strlen(NAMED_CONFIG_PREFIX));
    char name[HOST_NODE_NAME_MAX + 1];

    snprintf(name, sizeof name, "%.*s", (int)strcspn(path + skipped, "/"),
             path + skipped);
    if (!host_node_init(n, name) || strcmp(n->config, path) != 0) {
        (void)host_node_init(n, NULL);
    }
}

/* ---- the configuration --------------------------------------------------- */

/* Finds the last value of `flag` in `file` that `accepts`, or any if that is
 * NULL. */
static bool find_value(const char *file, const char *flag,
                       bool (*accepts)(const char *value, const char *arg),
                       const char *arg, char out[PATH_MAX])
{
    struct text text;
    char *bytes, *line, *value;
    bool is_open = text_read(&text, file, &bytes) == 0, found = false;

    while (is_open && (line = text_next(&text)) != NULL) {
        if (strcmp(text_setting(line, &value), flag) == 0 &&
            (accepts == NULL || accepts(value, arg))) {
            snprintf(out, PATH_MAX, "%s", value);
            found = true;
        }
    }
    free(bytes);
    return found;
}

bool host_node_setting(const struct host_node *n, const char *flag,
                       char out[PATH_MAX])
{
    return find_value(n->config, flag, NULL, NULL, out);
}

static unsigned port_of(const struct host_node *n, const char *flag,
                        const char *preset, const char *usual_port)
{
    char value[PATH_MAX], address[ADDRESS_MAX], host[ADDRESS_MAX];
    const char *bind = host_node_setting(n, flag, value) ? value : preset;
    const char *port = strcmp(bind, "none") != 0 &&
                               address_with_port(bind, usual_port, address)
                           ? address_split(address, host)
                           : NULL;

    return port != NULL ? (unsigned)strtoul(port, NULL, 10) : 0;
}

struct host_ports host_node_ports(const struct host_node *n)
{
    return (struct host_ports){
        .peers = port_of(n, "bind", "localhost", PEER_PORT),
        .monitor = port_of(n, "bind-monitor", "none", "6011"),
        .pane = port_of(n, "bind-pane", "localhost", PANE_PORT)};
}

bool host_node_user(const struct host_node *n, char out[PATH_MAX])
{
    char file[PATH_MAX];

    snprintf(file, sizeof file, "%s" HOST_NODE_USER_DROP_IN, n->drop_ins);
    return find_value(file, "User", NULL, NULL, out);
}

bool host_node_group(const struct host_node *n, gid_t *out)
{
    char file[PATH_MAX], value[PATH_MAX];
    uint64_t number;

    snprintf(file, sizeof file, "%s" HOST_NODE_USER_DROP_IN, n->drop_ins);
    if (!find_value(file, "Group", NULL, NULL, value) ||
        !flags_number(value, 0, UINT32_MAX, &number)) {
        return false;
    }
    *out = (gid_t)number;
    return true;
}

static bool overlaps(const char *a, const char *b)
{
    size_t len = 0;

    while (a[len] != '\0' && a[len] == b[len]) {
        len++;
    }
    if (a[len] != '\0' && b[len] != '\0') {
        return false;
    }
    /* One text has ended, and the other must continue with a new component. */
    return len > 0 && (a[len] == b[len] || a[len] == '/' || b[len] == '/' ||
                       a[len - 1] == '/');
}

/* `value` is PATH or NAME=PATH. */
static bool overlaps_path(const char *value, const char *path)
{
    size_t name_len = strcspn(value, "=/");
    const char *own = value[name_len] == '=' ? value + name_len + 1 : value;
    char *real = own[0] == '/' ? path_resolve(own) : NULL;
    bool does = real != NULL && overlaps(real, path);

    free(real);
    return does;
}

bool host_node_overlaps(const struct host_node *n, const char *path)
{
    char value[PATH_MAX];

    return find_value(n->config, "db-dir", overlaps_path, path, value) ||
           find_value(n->config, "db-path", overlaps_path, path, value);
}

bool host_node_overlaps_archive(const struct host_node *n, const char *url)
{
    char value[PATH_MAX];

    return find_value(n->config, "archive", overlaps, url, value);
}

/* ---- all nodes ----------------------------------------------------------- */

bool host_node_is_configured(const struct host_node *n)
{
    char value[PATH_MAX];

    return host_node_setting(n, "peers", value) ||
           host_node_setting(n, "node-id", value);
}

/* The package's template does not count beside named nodes. */
static bool has_default(const struct host_node *n, bool has_named)
{
    return has_named ? host_node_is_configured(n)
                     : probe_path(n->config) != ERR_NOT_FOUND;
}

struct host_node *host_node_list(unsigned *count)
{
    glob_t found = {0};
    struct host_node *all;
    unsigned named = 0;

    (void)glob(NAMED_CONFIG_PREFIX "*/marmot.conf", 0, NULL, &found);
    all = must_alloc((found.gl_pathc + 1) * sizeof *all);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        char *name = found.gl_pathv[i] + strlen(NAMED_CONFIG_PREFIX);
        struct host_node *n = &all[1 + named];

        name[strcspn(name, "/")] = '\0';
        named += host_node_init(n, name) && n->is_named;
    }
    globfree(&found);
    (void)host_node_init(&all[0], NULL);
    *count = named + has_default(&all[0], named > 0);
    if (*count == named) {
        memmove(all, all + 1, named * sizeof *all);
    }
    return all;
}

unsigned host_node_count(void)
{
    unsigned count;

    free(host_node_list(&count));
    return count;
}
