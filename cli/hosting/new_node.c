/* What is already on the host decides between three cases:
 *
 * - The node has a Raft log, and a configuration from marmot init or join. The
 *   role, the secret and the user must match the command's. The configuration
 *   stays, and only the installed files and the permissions are repaired.
 * - There is a configuration that someone else has written, or data of an
 *   earlier node without its configuration. The command fails.
 * - Otherwise the node has no cluster yet, and is created. The command finds
 *   this host among the peers, finds or adds the user, installs the release,
 *   and stops the node if anything has changed. It then writes the secrets, and
 *   the configuration last.
 *
 * Finally the unit is enabled and started. Without systemd, the command prints
 * how to start the node. */
#include "cli/hosting/new_node.h"

#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/addresses.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/neighbours.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/host/peers.h"
#include "cli/hosting/host/settings.h"
#include "cli/hosting/host/token.h"
#include "cli/hosting/permissions.h"
#include "cli/hosting/setup.h"
#include "hosting/systemd/strings.h"
#include "hosting/systemd/system.h"
#include "hosting/systemd/unit.h"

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

bool new_node_read_token(const char *settings, struct token_content *t)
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
    bool same = new_node_read_token(settings, &own);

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

/* A node takes its role only when it joins. */
static bool check_same_role(const char *settings, const char *role)
{
    const char *own = kept(settings_get(settings, "role", ""));

    if (role == NULL ? !settings_are_of_witness(settings)
                     : strcmp(role, own != NULL ? own : "voter") == 0) {
        return true;
    }
    return system_fail(
        "this host has already joined with %s%s. To change between voter and "
        "replica, run marmot promote or marmot demote. To change to or from a "
        "witness, replace the host",
        own != NULL ? "-role " : "no -role", own != NULL ? own : "");
}

static bool check_same_writes(const struct call *c, const char *settings)
{
    const struct host_node *n = node_service_node();

    return !call_has(c, "write-through") ||
           kept(settings_get(settings, "write-through", "")) != NULL ||
           system_fail(
               "this host has already joined without -write-through. Add the "
               "line write-through to %s, and run systemctl restart %s",
               n->config, n->unit);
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
static bool check_present(const struct call *c, const struct token_content *t,
                          bool creates, bool *keeps)
{
    char *settings = system_read_text(node_service_node()->config);
    bool ours = settings != NULL && settings_are_ours(settings), fits = true;

    *keeps = ours && has_log();
    if (*keeps) {
        fits = check_same_role(settings, call_value(c, "role")) &&
               check_same_writes(c, settings) &&
               check_same_cluster(settings, t, creates);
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
    struct strings argv = {0};

    strings_append(
        &argv, WORDS("useradd", "-r", "-U", "-d", node_service_node()->state,
                     "-s", "/usr/sbin/nologin"));
    strings_append(&argv, is_number(user)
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

/* A host that becomes a replica only because no vote is vacant runs the same
 * application as the voters, so it accepts writes. */
static bool is_read_only(const struct call *c)
{
    return call_has(c, "role") &&
           strcmp(call_value(c, "role"), "replica") == 0 &&
           !call_has(c, "write-through");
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
    return valid
               ? settings_compose(node_service_node(), t->settings,
                                  &(struct own_settings){
                                      bind, advertise, call_value(c, "role"),
                                      t->archive_keys != NULL, is_read_only(c)})
               : NULL;
}

static bool set_user(const char *settings, const struct account *user)
{
    return node_service_set_user(user,
                                 kept(settings_get(settings, "archive", "/")));
}

static bool write_settings(const char *settings, const struct token_content *t,
                           const struct account *user)
{
    const struct host_node *n = node_service_node();
    char former[PATH_MAX];
    bool keeps_user =
        host_node_user(n, former) && strcmp(former, user->name) == 0;

    return (keeps_user || permissions_forget()) &&
           set_user(t->settings, user) &&
           system_write_private(n->secret, t->secret, user) &&
           (t->archive_keys == NULL ||
            system_write_private(n->archive_keys, t->archive_keys, user)) &&
           permissions_update(user) &&
           system_run(NULL, WORDS("chown", "-RhP", user->name, n->state)) &&
           system_write(n->config, settings);
}

static bool has_content(const char *path, const char *text)
{
    const char *present = kept(system_read_text(path));

    return present != NULL && strcmp(present, text) == 0;
}

/* The node reads its configuration only when it starts. */
static bool stop_if_changed(const char *settings, const struct token_content *t)
{
    const struct host_node *n = node_service_node();
    char user[PATH_MAX];
    bool is_same = system_count_changes() == 0 &&
                   has_content(n->config, settings) &&
                   has_content(n->secret, t->secret) &&
                   host_node_user(n, user) && strcmp(user, t->user) == 0;

    return is_same || !node_service_has_systemd() ||
           (system_reload_units(n->unit) &&
            system_run(NULL, WORDS("systemctl", "stop", n->unit)));
}

static bool start(const struct account *user)
{
    if (node_service_has_systemd()) {
        const struct unit *u = unit_read(node_service_node()->unit);

        if (u == NULL ||
            !system_run(NULL, WORDS("systemctl", "-q", "enable", u->name))) {
            return false;
        }
        if (system_count_changes() == 0 && unit_is_enabled(u) &&
            unit_is_active(u)) {
            puts(SETUP_UNCHANGED "This host is already set up.");
        }
        return node_service_start();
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
                install(release) && stop_if_changed(settings, t) &&
                write_settings(settings, t, user);

    free(settings);
    return done;
}

/* Restores the files of a node that has a cluster. Only marmot upgrade installs
 * another version. */
static bool repair(const struct release *release, struct account *user)
{
    bool installs =
        !system_exists(install_program()) || install_is_same_version(release);

    return (!installs || install_files(release)) && node_service_user(user) &&
           permissions_update(user);
}

/* The owner of the Raft log confirms the user that a lost drop-in has named. */
static bool restore_user(const struct token_content *t)
{
    const struct host_node *n = node_service_node();
    const char *settings = kept(system_read_text(n->config));
    char name[PATH_MAX];
    struct account user;
    struct stat st;

    if (host_node_user(n, name) || settings == NULL ||
        !settings_are_ours(settings) || !system_find_account(t->user, &user) ||
        stat(n->raft, &st) != 0 || st.st_uid != user.uid) {
        return true;
    }
    return find_user(t->user, &user) && set_user(settings, &user);
}

bool new_node_set_up(const struct call *c, const struct token_content *t,
                     bool creates)
{
    struct release release;
    struct account user;
    bool keeps = false;

    return install_find_release(&release) && restore_user(t) &&
           check_present(c, t, creates, &keeps) &&
           (keeps ? repair(&release, &user)
                  : create(c, t, creates, &release, &user)) &&
           start(&user);
}
