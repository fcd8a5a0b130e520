/* marmot init, join and token.
 *
 * A token is one word with all that a host needs to join a cluster: the shared
 * settings, the secret, the node's name and user, and the keys of the archive
 * (host/token.h). init builds that content from its arguments, and join decodes
 * it from a token. Both then set up the node from it (new_node.h), and wait
 * until the node is healthy or lacks only the other hosts. init ends by
 * printing the token. marmot token builds it again from the node's files.
 *
 * A repeated init keeps the secret and the ports, because other hosts may
 * already have them. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "archive/s3_settings.h"
#include "base/addresses.h"
#include "base/flags.h"
#include "cli/cli.h"
#include "cli/hosting/host/neighbours.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/peers.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/host/token.h"
#include "cli/hosting/new_node.h"
#include "cli/hosting/setup.h"
#include "hosting/systemd/strings.h"
#include "hosting/systemd/system.h"

/* ---- token --------------------------------------------------------------- */

bool setup_token(const struct call *c)
{
    char *settings = node_service_settings(), *token = NULL;
    struct token_content t = {0};
    bool done =
        settings != NULL &&
        (!settings_are_of_witness(settings) ||
         system_fail("this host is a witness, and lacks the settings for "
                     "databases. Run marmot token on another host")) &&
        new_node_read_token(settings, &t);

    if (done) {
        const struct host_node *n = node_service_node();

        t.name = n->is_named ? system_format("%s", n->name) : NULL;
        t.settings =
            settings_shared(settings, n->is_named, c->node->is_host_flag);
        token = token_encode(&t);
        done = token != NULL ? puts(token) >= 0
                             : system_fail("%s is not UTF-8 text",
                                           node_service_node()->config);
    }
    free(token);
    token_content_close(&t);
    free(settings);
    return done;
}

/* ---- init and join ------------------------------------------------------- */

static bool select_node(const char *name)
{
    struct host_node n;

    if (!host_node_init(&n, name)) {
        return system_fail("%.64s: the name of a node " HOST_NODE_NAME_RULE,
                           name);
    }
    node_service_select(&n);
    return true;
}

static void print_advice(void)
{
    const struct host_node *n = node_service_node();
    struct host_ports ports = host_node_ports(n);

    if (n->is_named && !system_is_dry_run()) {
        printf(
            "The node %s uses TCP port %u between the hosts, and port %u for "
            "health checks. Open both in your firewall.\n",
            n->name, ports.peers, ports.monitor);
    }
    if (neighbours_exist() && !system_is_dry_run()) {
        puts(
            "This host has several nodes. Add -name to the marmot commands in "
            "your scripts; the node without a name is called " HOST_NODE_DEFAULT
            ".");
    }
}

/* ---- init ---------------------------------------------------------------- */

static char *keys_from_environment(void)
{
    char *keys = NULL;

    for (char **at = environ; *at != NULL; at++) {
        if (s3_settings_has_variable(*at)) {
            char *more = system_format("%s%s\n", keys != NULL ? keys : "", *at);

            free(keys);
            keys = more;
        }
    }
    return keys;
}

static bool take_archive(const struct call *c, struct token_content *t)
{
    const char *url = call_value(c, "archive"),
               *keys = call_value(c, "archive-keys");

    if (url == NULL) {
        return keys == NULL || system_fail("-archive-keys needs -archive");
    }
    if (!system_is_plain(url) ||
        (url[0] != '/' && strncmp(url, "s3://", 5) != 0)) {
        return system_fail(
            "-archive %s: give s3://BUCKET/PREFIX, or the absolute path of a "
            "directory that all hosts share",
            url);
    }
    if (url[0] == '/') {
        return system_exists(url) ||
               system_fail("%s does not exist. Create or mount it first", url);
    }
    t->archive_keys =
        keys != NULL ? system_read_text(keys) : keys_from_environment();
    return (t->archive_keys != NULL &&
            s3_settings_mention_credentials(t->archive_keys)) ||
           system_fail(
               "the archive needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, "
               "or a role such as AWS_INSTANCE_ROLE=true. "
               "Export them, or name a readable file with -archive-keys");
}

/* A repeated init must keep the secret that other hosts may already have. */
static char *choose_secret(void)
{
    char *secret = system_read_text(node_service_node()->secret), *made;

    if (secret != NULL) {
        return secret;
    }
    made = system_ask(NULL, WORDS("/proc/self/exe", "secret"));
    if (made != NULL && made[0] != '\0') {
        secret = system_format("%s\n", made);
    }
    free(made);
    return secret;
}

static bool check_hosts(const struct call *c)
{
    for (int i = 0; i < c->argc; i++) {
        if (!system_is_plain(c->argv[i]) || strchr(c->argv[i], ',') != NULL) {
            return system_fail("%s: give each host as a word of its own",
                               c->argv[i]);
        }
        for (int k = 0; k < i; k++) {
            if (strcmp(c->argv[i], c->argv[k]) == 0) {
                return system_fail("%s is listed twice", c->argv[i]);
            }
        }
        if (!peers_check_name(c->argv[i])) {
            return false;
        }
    }
    return true;
}

static bool finish_init(const struct call *c)
{
    enum node_wait result = node_service_has_systemd()
                                ? node_service_wait((unsigned)c->argc)
                                : NODE_WAIT_FOR_HOSTS;

    if (result == NODE_WAIT_FAILED || system_is_dry_run()) {
        return result != NODE_WAIT_FAILED;
    }
    if (result == NODE_WAIT_CURRENT) {
        node_service_print_summary();
    }
    print_advice();
    if (!call_has(c, "archive")) {
        puts(
            "There are no backups yet. The manual's page BACKUPS.md shows how "
            "to add them.");
    }
    puts(
        "On the other hosts, run marmot join and paste this token. Keep it "
        "secret.");
    return setup_token(c);
}

/* A repeated init keeps the ports that other hosts may already have. */
static bool choose_port(const struct call *c, unsigned *out)
{
    const struct host_node *n = node_service_node();
    const char *given = call_value(c, "port");
    unsigned pane = host_node_ports(n).pane;
    uint64_t port = 0;

    if (given != NULL &&
        (!n->is_named ||
         !flags_number(given, 1024, UINT16_MAX + 1 - NEIGHBOURS_PORTS,
                       &port))) {
        return system_fail(
            "-port needs -name, and a number from 1024 to 65533");
    }
    if (given == NULL && n->is_named) {
        port = system_exists(n->config) && pane >= NEIGHBOURS_PORTS
                   ? pane + 1 - NEIGHBOURS_PORTS
                   : neighbours_find_ports();
    }
    *out = (unsigned)port;
    return port != 0 || !n->is_named ||
           system_fail(
               "all ports from 21000 to 21999 are in use. Choose others with "
               "-port");
}

bool setup_init(const struct call *c)
{
    struct token_content t = {0};
    unsigned port = 0;
    bool done = select_node(call_value(c, "name")) && check_hosts(c) &&
                choose_port(c, &port);

    if (done) {
        t.settings = settings_recommended(c->argv, c->argc,
                                          call_value(c, "archive"), port);
        t.user = system_format("%s", call_has(c, "user")
                                         ? call_value(c, "user")
                                         : node_service_node()->stem);
        done = take_archive(c, &t) && (t.secret = choose_secret()) != NULL &&
               new_node_set_up(c, &t, true) && finish_init(c);
    }
    token_content_close(&t);
    return done;
}

/* ---- join ---------------------------------------------------------------- */

/* The terminal does not show the secret. */
static char *ask_for_token(void)
{
    struct termios normal, silent;
    char *line = NULL;
    size_t size = 0;

    (void)tcgetattr(STDIN_FILENO, &normal);
    silent = normal;
    silent.c_lflag = (silent.c_lflag & ~(tcflag_t)ECHO) | ECHONL;
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &silent);
    fputs("Paste the token, and press Enter: ", stderr);
    if (getline(&line, &size, stdin) < 0) {
        free(line);
        line = system_format("%s", "");
    }
    /* The shell must not get the rest of a token that had line breaks. */
    (void)tcsetattr(STDIN_FILENO, TCSAFLUSH, &normal);
    return line;
}

static bool read_token(const struct call *c, struct token_content *t)
{
    const char *file = c->argc > 0 ? c->argv[0] : "-", *defect;
    char *text;

    if (token_decode(file, t) == NULL) {
        return system_fail(
            "other users can see a token on the command line. Run marmot join "
            "without it, and paste it or pipe it in");
    }
    text = strcmp(file, "-") == 0 && isatty(STDIN_FILENO)
               ? ask_for_token()
               : system_read_text(file);
    if (text == NULL) {
        return system_fail("cannot read the token from %.200s: %s", file,
                           strerror(errno));
    }
    defect = token_decode(text, t);
    free(text);
    return defect == NULL || system_fail("%s", defect);
}

/* The node must reach at least one other host. */
static unsigned missing_max(const struct token_content *t)
{
    char *peers = settings_get(t->settings, "peers", "");
    unsigned commas = 0;

    for (const char *at = peers; at != NULL && *at != '\0'; at++) {
        commas += *at == ',';
    }
    free(peers);
    return commas > 0 ? commas - 1 : 0;
}

/* A token of version 1.0.0 can have settings of the host that printed it. */
static void keep_shared(const struct call *c, struct token_content *t)
{
    char *shared =
        settings_shared(t->settings, t->name != NULL, c->node->is_host_flag);

    free(t->settings);
    t->settings = shared;
}

static bool has_role(const struct call *c, const char *role)
{
    return call_has(c, "role") && strcmp(call_value(c, "role"), role) == 0;
}

static bool check_role(const struct call *c)
{
    return !call_has(c, "role") || has_role(c, "voter") ||
           has_role(c, "replica") || has_role(c, "witness") ||
           system_fail("-role %s: must be voter, replica or witness",
                       call_value(c, "role"));
}

/* A witness needs neither the application's user nor the archive. */
static void reduce_to_witness(struct token_content *t)
{
    t->settings = settings_for_witness(kept(t->settings));
    free(t->user);
    t->user = system_format("%s", node_service_node()->stem);
    free(t->archive_keys);
    t->archive_keys = NULL;
}

static bool finish_join(const struct call *c, const struct token_content *t)
{
    /* A replica takes no part in creating a cluster. */
    bool needs_cluster = has_role(c, "replica");
    enum node_wait result =
        node_service_wait(needs_cluster ? 0 : missing_max(t));

    if (result == NODE_WAIT_FOR_HOSTS) {
        puts(
            "This host is ready. The cluster starts when all hosts have "
            "joined.");
    } else if (result == NODE_WAIT_CURRENT) {
        node_service_print_summary();
        node_service_print_distance();
    } else if (needs_cluster) {
        system_fail(
            "a replica can only join a cluster that exists. If the cluster "
            "is waiting for this host, repeat marmot join without -role");
    }
    return result != NODE_WAIT_FAILED;
}

bool setup_join(const struct call *c)
{
    struct token_content t = {0};
    bool done = check_role(c) && read_token(c, &t) && select_node(t.name);

    if (done) {
        keep_shared(c, &t);
        if (has_role(c, "witness")) {
            reduce_to_witness(&t);
        }
        done = new_node_set_up(c, &t, false);
    }
    if (done) {
        print_advice();
        done = !node_service_has_systemd() || finish_join(c, &t);
    }
    token_content_close(&t);
    return done;
}
