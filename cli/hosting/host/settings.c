/* A configuration has one setting per line, as a flag's name and its value. It
 * begins with a comment that marks it as written by marmot init or join, and
 * then has two parts. The shared settings are the same on all hosts, and travel
 * in the join token (token.h). The host's own settings are its addresses, its
 * role and the paths of its files.
 *
 * The user may edit the file, so nothing relies on the position of a line.
 * Shared settings are recognized by their names, and a change to one setting
 * keeps all other lines and comments. */
#include "cli/hosting/host/settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/addresses.h"
#include "base/match.h"
#include "base/out_of_memory.h"
#include "base/text.h"
#include "cli/host_node.h"
#include "hosting/systemd/system.h"

#define MARK "# marmot init or marmot join wrote this file."
#define MONITOR_PORT 6011u

struct line {
    const char *start, *end; /* `end` is the start of the next line. */
    char *copy;              /* It holds the two texts below. */
    const char *name;        /* It is "" for a comment. */
    const char *value;
};

/* Advances a line that began as {.end = text}. It is freed at the end. */
static bool next_line(struct line *l)
{
    size_t len = strcspn(l->end, "\n");
    char *setting = NULL, *value = NULL;
    struct text text;

    free(l->copy);
    l->copy = NULL;
    if (l->end[0] == '\0') {
        return false;
    }
    l->start = l->end;
    l->end += len + (l->end[len] == '\n');
    l->copy = system_format("%.*s", (int)len, l->start);
    if (text_open(&text, l->copy, len) == 0) {
        setting = text_next(&text);
    }
    l->name = setting != NULL ? text_setting(setting, &value) : "";
    l->value = value != NULL ? value : "";
    return true;
}

static bool matches(const struct line *l, const char *name, const char *prefix)
{
    return strcmp(l->name, name) == 0 && starts_with(l->value, prefix);
}

/* Takes `text`, and returns it with a line appended. */
static char *append(char *text, const char *name, const char *value)
{
    size_t len = strlen(text);
    char *longer = system_format("%s%s%s%s%s\n", text,
                                 len > 0 && text[len - 1] != '\n' ? "\n" : "",
                                 name, value[0] != '\0' ? " " : "", value);

    free(text);
    return longer;
}

/* Takes `text`. */
static char *append_address(char *text, const char *name, const char *host,
                            unsigned port)
{
    char address[ADDRESS_MAX + 16];

    snprintf(address, sizeof address, "%s:%u", host, port);
    return append(text, name, address);
}

static char *peers_line(char *const hosts[], int count, unsigned port)
{
    char *text = system_format("peers"), number[16], address[ADDRESS_MAX];

    snprintf(number, sizeof number, "%u", port);
    for (int i = 0; i < count; i++) {
        bool has_port =
            port != 0 && address_with_port(hosts[i], number, address);
        char *longer = system_format("%s%s %s", text, i > 0 ? "," : "",
                                     has_port ? address : hosts[i]);

        free(text);
        text = longer;
    }
    return text;
}

char *settings_recommended(char *const hosts[], int count, const char *archive,
                           unsigned port)
{
    char *text = peers_line(hosts, count, port);
    char expect[16];

    snprintf(expect, sizeof expect, "%d", count);
    text = append(text, "expect", expect);
    text = append_address(text, "bind-monitor", "0.0.0.0",
                          port != 0 ? port + 1 : MONITOR_PORT);
    if (port != 0) {
        text = append_address(text, "bind-pane", "localhost", port + 2);
    }
    text = append(text, "stop-delay", "3s");
    return archive != NULL ? append(text, "archive", archive) : text;
}

char *settings_compose(const struct host_node *n, const char *shared,
                       const struct own_settings *own)
{
    char *text = system_format(
        MARK
        " You may edit it, and\n"
        "# then run: systemctl restart %.*s. See marmot.conf(5).\n\n"
        "# All hosts have these settings. marmot token passes them on.\n%s\n"
        "# These settings belong to this host.\n",
        (int)strcspn(n->unit, "."), n->unit, shared);

    text = append(text, "bind", own->bind);
    if (own->advertise != NULL) {
        text = append(text, "advertise", own->advertise);
    }
    if (own->role != NULL) {
        text = append(text, "role", own->role);
    }
    text = append(text, "secret-file", n->secret);
    if (own->has_archive_keys) {
        text = append(text, "archive-keys", n->archive_keys);
    }
    if (settings_are_of_witness(text)) {
        return append(text, "raft-path", n->raft);
    }
    if (own->is_read_only) {
        /* A token can have this line, which would make commits wait. */
        char *without = settings_set(text, "read-your-writes", "", NULL);

        free(text);
        text = without;
    } else {
        text = append(text, "write-through", ""); /* It may become a replica. */
    }
    text = append(text, "raft-path", n->raft);
    text = append(text, "unconnected-dir", n->databases);
    return append(text, "db-dir", n->databases);
}

bool settings_are_of_witness(const char *text)
{
    char *role = settings_get(text, "role", "witness");
    bool found = role != NULL;

    free(role);
    return found;
}

static bool is_for_databases(const char *name)
{
    return starts_with_any(name, WORDS("db-", "archive", "changes", "publish"));
}

char *settings_for_witness(const char *shared)
{
    struct line l = {.end = shared};
    char *text = must_alloc(1);

    while (next_line(&l)) {
        if (!is_for_databases(l.name)) {
            text = append(text, l.name, l.value);
        }
    }
    return text;
}

bool settings_are_ours(const char *text)
{
    return strstr(text, MARK) != NULL;
}

static bool is_on_every_host(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0 ||
           host[0] == '\0' || strcmp(host, "localhost") == 0 ||
           strcmp(host, "127.0.0.1") == 0 || strcmp(host, "::1") == 0;
}

/* Takes `shared`, and appends the address of `l` in a form that suits any host.
 * A pane for other hosts needs a key, which the token lacks. */
static char *append_listener(char *shared, const struct line *l, bool is_pane)
{
    char host[ADDRESS_MAX], address[ADDRESS_MAX];
    bool has_host = address_with_port(l->value, "", address);
    const char *port = has_host ? address_split(address, host) : NULL;

    if (port == NULL || strcmp(l->value, "none") == 0 ||
        (!is_pane && is_on_every_host(host))) {
        return append(shared, l->name, l->value);
    }
    snprintf(host, sizeof host, "%s%s%.16s", is_pane ? "localhost" : "0.0.0.0",
             port[0] != '\0' ? ":" : "", port);
    return append(shared, l->name, host);
}

char *settings_shared(const char *text, bool is_named,
                      bool (*is_host_flag)(const char *name))
{
    struct line l = {.end = text};
    char *shared = must_alloc(1);

    while (next_line(&l)) {
        bool is_pane = is_named && strcmp(l.name, "bind-pane") == 0;

        if (is_pane || strcmp(l.name, "bind-monitor") == 0) {
            shared = append_listener(shared, &l, is_pane);
        } else if (l.name[0] != '\0' && !is_host_flag(l.name)) {
            shared = append(shared, l.name, l.value);
        }
    }
    return shared;
}

char *settings_get(const char *text, const char *name, const char *prefix)
{
    struct line l = {.end = text};
    char *value = NULL;

    while (next_line(&l)) {
        if (value == NULL && matches(&l, name, prefix)) {
            value = system_format("%s", l.value);
        }
    }
    return value;
}

char *settings_set(const char *text, const char *name, const char *prefix,
                   const char *value)
{
    const char *start = text + strlen(text), *end = start;
    struct line l = {.end = text};
    char *before, *all;

    while (next_line(&l)) {
        if (start == end && matches(&l, name, prefix)) {
            start = l.start;
            end = l.end;
        }
    }
    before = system_format("%.*s", (int)(start - text), text);
    if (value != NULL) {
        before = append(before, name, value);
    }
    all = system_format("%s%s", before, end);
    free(before);
    return all;
}
