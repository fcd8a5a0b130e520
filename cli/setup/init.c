/* marmot init, join and token. */
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "archive/s3_settings.h"
#include "base/addresses.h"
#include "base/flags.h"
#include "cli/cli.h"
#include "cli/setup/host/install.h"
#include "cli/setup/host/neighbours.h"
#include "cli/setup/host/node_service.h"
#include "cli/setup/host/peers.h"
#include "cli/setup/host/settings.h"
#include "cli/setup/host/token.h"
#include "cli/setup/setup.h"
#include "hosting/systemd/list.h"
#include "hosting/systemd/system.h"

#define PACKAGE_TEMPLATE "/usr/share/marmot/marmot.conf"
#define OWN_NODE \
    "To add a node for another application, give marmot init a new -name"

/* ---- the token of this host ---------------------------------------------- */

static char *read_setting_file(const char *settings, const char *name)
{
    char *path = settings_get(settings, name, "");
    char *text = path != NULL ? system_read_text(path) : NULL;

    free(path);
    return text;
}

static bool is_number(const char *user)
{
    return user[0] != '\0' && user[strspn(user, "0123456789")] == '\0';
}

static bool read_own(const char *settings, struct token_content *t)
{
    struct account user;
    char name[PATH_MAX];

    if (!node_service_user(&user) ||
        !host_node_user(node_service_node(), name)) {
        return false;
    }
    *t = (struct token_content){
        .secret = read_setting_file(settings, "secret-file"),
        .user = system_format("%s", name),
        .archive_keys = read_setting_file(settings, "archive-keys")};
    return t->secret != NULL || system_fail("cannot read the secret-file of %s",
                                            node_service_node()->config);
}

bool setup_token(const struct call *c)
{
    char *settings = node_service_settings(), *token = NULL;
    struct token_content t = {0};
    bool done = settings != NULL && read_own(settings, &t);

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

/* ---- what is already there ----------------------------------------------- */

static bool is_package_template(const char *settings)
{
    char *template = system_read_text(PACKAGE_TEMPLATE);
    bool same = template != NULL && strcmp(template, settings) == 0;

    free(template);
    return same;
}

static bool is_same_setting(const char *a, const char *b, const char *name)
{
    char *one = settings_get(a, name, ""), *other = settings_get(b, name, "");
    bool same =
        one == NULL || other == NULL ? one == other : strcmp(one, other) == 0;

    free(one);
    free(other);
    return same;
}

/* A join token may be newer than the configuration, and list other hosts. */
static bool check_same_cluster(const char *settings,
                               const struct token_content *t, bool creates)
{
    struct token_content own = {0};
    bool same = read_own(settings, &own);

    if (same &&
        (strcmp(own.secret, t->secret) != 0 ||
         (creates && !is_same_setting(settings, t->settings, "peers")))) {
        same = system_fail(
            "this host's node %s already belongs to another cluster. To leave "
            "that "
            "cluster, run marmot uninstall first. " OWN_NODE,
            node_service_node()->name);
    } else if (same && (strcmp(own.user, t->user) != 0 ||
                        (creates &&
                         !is_same_setting(settings, t->settings, "archive")))) {
        same = system_fail(
            "this host is already set up, with the user %s and the archive "
            "that %s names. Edit that file, or run marmot uninstall "
            "first. " OWN_NODE,
            own.user, node_service_node()->config);
    }
    token_content_close(&own);
    return same;
}

/* The node would import them, although the cluster may have dropped them. */
static bool has_databases(void)
{
    glob_t found = {0};
    char *pattern = system_format("%s/*", node_service_node()->databases);
    bool has = glob(pattern, GLOB_NOSORT, NULL, &found) == 0;

    globfree(&found);
    free(pattern);
    return has;
}

static bool has_log(void)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/store.db", node_service_node()->raft);
    return system_exists(path);
}

/* Sets *keeps if the present configuration stays. A node that has no cluster
 * yet may get another one. */
static bool check_present(const struct token_content *t, bool creates,
                          bool *keeps)
{
    char *settings = system_read_text(node_service_node()->config);
    bool ours = settings != NULL && settings_are_ours(settings), fits = true;

    *keeps = ours && has_log();
    if (*keeps) {
        fits = check_same_cluster(settings, t, creates);
    } else if (settings != NULL && !ours && !is_package_template(settings)) {
        fits = system_fail(
            "%s exists, and marmot init or join did not write it. "
            "If no node uses it, move it away and try again",
            node_service_node()->config);
    } else if (has_log() || (!ours && has_databases())) {
        fits = system_fail(
            "%s has the log or the databases of an earlier node. Restore its "
            "configuration, or move that directory away and try again",
            node_service_node()->state);
    }
    free(settings);
    return fits;
}

/* ---- setting up ---------------------------------------------------------- */

/* useradd would warn of a number outside the range of its kind of user. */
static bool add_user(const char *user)
{
    struct list argv = {0};

    list_append(&argv,
                WORDS("useradd", "-r", "-U", "-d", node_service_node()->state,
                      "-s", "/usr/sbin/nologin"));
    list_append(&argv, is_number(user)
                           ? WORDS("-K", "SYS_UID_MIN=1", "-K",
                                   kept_format("SYS_UID_MAX=%s", user), "-u",
                                   user, kept_format("marmot-%s", user))
                           : WORDS(user));
    return system_run(NULL, argv.items);
}

/* The user of a container is a number, whose name can differ between hosts. The
 * number therefore stays the name of the account. */
static bool find_user(const char *name, struct account *out)
{
    bool found = system_find_account(name, out);

    if (!found && !is_number(name) &&
        strcmp(name, node_service_node()->stem) != 0) {
        return system_fail(
            "/etc/passwd has no user %s, as which the node should run. Install "
            "the application on this host first, or run: useradd -r %s",
            name, name);
    }
    if (!found) {
        *out = (struct account){.uid = 0};
        found = add_user(name) &&
                (system_is_dry_run() || system_find_account(name, out));
    }
    snprintf(out->name, sizeof out->name, "%s", name);
    return found;
}

/* A named node that is not listed, or has -advertise HOST, uses the port of the
 * first listed host. */
static const char *with_port(const char *host, const char *peers,
                             char out[ADDRESS_MAX])
{
    char first[ADDRESS_MAX], ignored[ADDRESS_MAX];
    const char *port;

    if (!node_service_node()->is_named || peers == NULL) {
        return host;
    }
    snprintf(first, sizeof first, "%.*s", (int)strcspn(peers, ", "), peers);
    port = address_split(first, ignored);
    return port != NULL && address_with_port(host, port, out) ? out : host;
}

/* Returns the configuration, or NULL after a message. */
static char *compose(const struct call *c, const struct token_content *t,
                     bool creates)
{
    char *peers = settings_get(t->settings, "peers", "");
    char own[ADDRESS_MAX] = "", bind[ADDRESS_MAX], any[ADDRESS_MAX];
    unsigned count = peers != NULL ? peers_find_own(peers, own) : 0;
    const char *given = call_value(c, "advertise");
    const char *advertise = given != NULL ? with_port(given, peers, own)
                            : count == 1  ? own
                                          : NULL;
    bool valid =
        advertise != NULL ? system_is_plain(advertise) : !creates && count == 0;

    if (!valid) {
        system_fail(
            "cannot tell which of %s is this host. Run the command on one of "
            "them, or say how the others reach this host with -advertise HOST",
            peers != NULL ? peers : "the hosts");
    }
    peers_bind_for(
        advertise != NULL ? advertise : with_port("0.0.0.0", peers, any), bind);
    free(peers);
    return valid ? settings_compose(node_service_node(), t->settings, bind,
                                    advertise, t->archive_keys != NULL)
                 : NULL;
}

/* The users of several nodes may share a group, and a number may belong to an
 * account of the system with a common group. */
static bool write_secret(const char *path, const char *text,
                         const struct account *user)
{
    return node_service_node()->is_named || neighbours_exist() ||
                   is_number(user->name)
               ? system_write_private(path, text, user)
               : system_write_secret(path, text, user->gid);
}

/* The node reads its configuration only when it starts. */
static bool write_settings(const char *settings, const struct token_content *t,
                           const struct account *user)
{
    char *archive = settings_get(t->settings, "archive", "/");
    bool done = (!node_service_has_systemd() ||
                 (system_reload_units(node_service_node()->unit) &&
                  system_run(NULL, WORDS("systemctl", "stop",
                                         node_service_node()->unit)))) &&
                node_service_set_user(user, archive) &&
                write_secret(node_service_node()->secret, t->secret, user) &&
                (t->archive_keys == NULL ||
                 write_secret(node_service_node()->archive_keys,
                              t->archive_keys, user)) &&
                system_run(NULL, WORDS("chown", "-RhP", user->name,
                                       node_service_node()->state)) &&
                system_write(node_service_node()->config, settings);

    free(archive);
    return done;
}

static bool start(const struct account *user)
{
    if (node_service_has_systemd()) {
        return system_run(NULL, WORDS("systemctl", "-q", "enable",
                                      node_service_node()->unit)) &&
               node_service_start();
    }
    printf(
        "This host has no systemd. Start the node with:\n"
        "setpriv --reuid %s --regid %u --init-groups %s -config %s\n",
        user->name, (unsigned)user->gid, install_program(),
        node_service_node()->config);
    return system_run(user, WORDS(install_program(), "-claim", "-config",
                                  node_service_node()->config));
}

/* All nodes run one program, and only marmot upgrade restarts them. */
static bool install(const struct release *r)
{
    return (!neighbours_exist() || !system_exists(install_program()) ||
            install_check_same(r)) &&
           install_files(r);
}

static bool create(const struct call *c, const struct token_content *t,
                   bool creates, const struct release *release,
                   struct account *user)
{
    char *settings = compose(c, t, creates);
    bool done = settings != NULL &&
                neighbours_check_settings(settings, creates) &&
                find_user(t->user, user) && neighbours_check_user(user) &&
                install(release) && write_settings(settings, t, user);

    free(settings);
    return done;
}

static bool set_up(const struct call *c, const struct token_content *t,
                   bool creates)
{
    struct release release;
    struct account user;
    bool keeps = false;

    return install_find_release(&release) &&
           check_present(t, creates, &keeps) &&
           (keeps ? find_user(t->user, &user)
                  : create(c, t, creates, &release, &user)) &&
           start(&user);
}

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
               set_up(c, &t, true) && finish_init(c);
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

bool setup_join(const struct call *c)
{
    struct token_content t = {0};
    bool done = read_token(c, &t) && select_node(t.name);

    if (done) {
        keep_shared(c, &t);
        done = set_up(c, &t, false);
    }
    if (done) {
        print_advice();
    }
    if (done && node_service_has_systemd()) {
        enum node_wait result = node_service_wait(missing_max(&t));

        if (result == NODE_WAIT_FOR_HOSTS) {
            puts(
                "This host is ready. The cluster starts when all hosts have "
                "joined.");
        } else if (result == NODE_WAIT_CURRENT) {
            node_service_print_summary();
        }
        done = result != NODE_WAIT_FAILED;
    }
    token_content_close(&t);
    return done;
}
