#include "cli/hosting/host/neighbours.h"

#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/settings.h"

/* The range lies below the ports of outgoing connections. */
#define PORT_FIRST 21000u
#define PORT_STEP 4u
#define PORT_CHOICES 250u
#define HOLDER_BYTES 64

/* The caller frees the array. */
static struct host_node *list_others(unsigned *count)
{
    unsigned all_count;
    struct host_node *all = host_node_list(&all_count);

    *count = 0;
    for (unsigned i = 0; i < all_count; i++) {
        if (strcmp(all[i].name, node_service_node()->name) != 0 &&
            host_node_is_configured(&all[i])) {
            all[(*count)++] = all[i];
        }
    }
    return all;
}

bool neighbours_exist(void)
{
    unsigned count;

    free(list_others(&count));
    return count > 0;
}

/* ---- ports and the archive ----------------------------------------------- */

static bool has_port(const struct host_node *n, unsigned port)
{
    struct host_ports ports = host_node_ports(n);

    return ports.peers == port || ports.monitor == port || ports.pane == port;
}

static bool is_bound(int family, unsigned port)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6,
                              .sin6_port = v4.sin_port};
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0), yes = 1;
    bool is;

    if (fd < 0) {
        return false;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    is = (family == AF_INET ? bind(fd, (void *)&v4, sizeof v4)
                            : bind(fd, (void *)&v6, sizeof v6)) != 0 &&
         errno == EADDRINUSE;
    close(fd);
    return is;
}

/* A stopped node still has its ports. The selected node may be running on its
 * own ports, and the default node reports a busy port when it starts. */
static bool find_holder(unsigned port, char out[HOLDER_BYTES])
{
    const struct host_node *own = node_service_node();
    unsigned count;
    struct host_node *others = list_others(&count);

    out[0] = '\0';
    for (unsigned i = 0; i < count; i++) {
        if (has_port(&others[i], port)) {
            snprintf(out, HOLDER_BYTES, "the node %s", others[i].name);
        }
    }
    free(others);
    if (out[0] == '\0' && own->is_named &&
        !(system_exists(own->config) && has_port(own, port)) &&
        (is_bound(AF_INET, port) || is_bound(AF_INET6, port))) {
        snprintf(out, HOLDER_BYTES, "another program");
    }
    return out[0] != '\0';
}

unsigned neighbours_find_ports(void)
{
    const char *name = node_service_node()->name;
    unsigned start = (unsigned)(XXH3_64bits(name, strlen(name)) % PORT_CHOICES);
    char holder[HOLDER_BYTES];

    for (unsigned i = 0; i < PORT_CHOICES; i++) {
        unsigned first = PORT_FIRST + (start + i) % PORT_CHOICES * PORT_STEP;
        unsigned usable = 0;

        while (usable < NEIGHBOURS_PORTS &&
               !find_holder(first + usable, holder)) {
            usable++;
        }
        if (usable == NEIGHBOURS_PORTS) {
            return first;
        }
    }
    return 0;
}

static bool check_port(const char *settings, const char *flag, bool creates)
{
    char *address = settings_get(settings, flag, "");
    const char *colon = address != NULL ? strrchr(address, ':') : NULL;
    unsigned port = colon != NULL ? (unsigned)strtoul(colon + 1, NULL, 10) : 0;
    char holder[HOLDER_BYTES];

    free(address);
    if (port == 0 || !find_holder(port, holder)) {
        return true;
    }
    if (creates || !node_service_node()->is_named) {
        return system_fail(
            "%s uses TCP port %u on this host. Free that port, or choose "
            "another",
            holder, port);
    }
    return system_fail(
        "%s uses TCP port %u on this host, and the node %s needs it. Free that "
        "port. If the cluster is still waiting for its hosts, you can instead "
        "repeat marmot init on its first host with -port %u, and then join all "
        "other hosts with the new token",
        holder, port, node_service_node()->name, neighbours_find_ports());
}

/* A restore could not tell the databases of two clusters apart. */
static bool check_archive(const char *settings)
{
    char *url = settings_get(settings, "archive", "");
    unsigned count;
    struct host_node *others = list_others(&count);
    bool fits = true;

    for (unsigned i = 0; fits && url != NULL && i < count; i++) {
        fits = !host_node_overlaps_archive(&others[i], url) ||
               system_fail(
                   "%s overlaps the archive of the node %s. Give each cluster "
                   "its own directory or prefix with marmot init -archive",
                   url, others[i].name);
    }
    free(others);
    free(url);
    return fits;
}

bool neighbours_check_settings(const char *settings, bool creates)
{
    return check_port(settings, "bind", creates) &&
           check_port(settings, "bind-monitor", creates) &&
           check_port(settings, "bind-pane", creates) &&
           check_archive(settings);
}

/* ---- secrets ------------------------------------------------------------- */

static bool is_readable(void *path)
{
    return access(path, R_OK) == 0;
}

/* An administrator or an earlier version can have given the file to a group. */
static bool check_file(const struct host_node *other, const char *flag,
                       const struct account *user)
{
    char path[PATH_MAX], owner[PATH_MAX] = "marmot";

    (void)host_node_user(other, owner);
    return strcmp(owner, user->name) == 0 ||
           !host_node_setting(other, flag, path) ||
           !system_call_as(user, is_readable, path) ||
           system_fail(
               "the user %1$s can read %2$s, which belongs to the node %3$s. "
               "Run this first: chown %4$s %2$s && chmod 400 %2$s",
               user->name, path, other->name, owner);
}

bool neighbours_check_user(const struct account *user)
{
    unsigned count;
    struct host_node *others = list_others(&count);
    bool fits = true;

    for (unsigned i = 0; fits && user->uid != 0 && i < count; i++) {
        fits = check_file(&others[i], "secret-file", user) &&
               check_file(&others[i], "archive-keys", user);
    }
    free(others);
    return fits;
}
