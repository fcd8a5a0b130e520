#include "cli/hosting/upgrade_checks.h"

#include <stdio.h>
#include <string.h>

#include "base/json_fields.h"
#include "base/text.h"
#include "base/version.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/connected.h"
#include "cli/internal.h"
#include "wire/features.h"

/* Builds of one release are equal. An unknown version is NULL, and is neither
 * older nor newer than another. */
static bool is_older(const char *a, const char *b)
{
    return a != NULL && b != NULL &&
           strverscmp(kept_format("%.*s", (int)strcspn(a, "+"), a),
                      kept_format("%.*s", (int)strcspn(b, "+"), b)) < 0;
}

static const char *version_in(const json_t *node)
{
    return field_string(node, "version");
}

/* ---- the other members --------------------------------------------------- */

/* With one or two voters, every restart pauses the writes. */
static bool check_others(const json_t *status)
{
    const json_t *overview = json_object_get(status, "overview");
    const json_t *peers = json_object_get(status, "peers");
    bool is_needed = field_is_true(overview, "majority") &&
                     show_number(overview, "may_lose") == 0;
    bool fits = true;
    char room[32];

    for (size_t i = 0; is_needed && fits && i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);

        fits = !json_is_false(json_object_get(peer, "connected")) ||
               system_fail(
                   "%s is down, so a restart of %s would stop all "
                   "writes. Start that host first, or pass -yes",
                   show_text(peer, "address", room),
                   node_service_node()->is_named ? node_service_node()->unit
                                                 : "this node");
    }
    return fits;
}

/* The new version would refuse such a member, and a second upgrade would then
 * take the majority from the old nodes. A stopped node has no status. */
static bool check_member_versions(const json_t *status)
{
    const json_t *peers = json_object_get(status, "peers");
    bool fits = true;
    char room[32];

    for (size_t i = 0; fits && i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);
        const char *version = version_in(peer);

        fits = version == NULL || !version_is_too_old(version) ||
               field_is_true(peer, "self") ||
               !field_is_true(peer, "connected") ||
               system_fail(
                   "%s runs version %s, and this version "
                   "needs " VERSION_OLDEST_PEER " or later. " VERSION_REMEDY,
                   show_text(peer, "address", room), version);
    }
    return fits;
}

static void warn_if_last(const json_t *status, const struct release *release)
{
    const json_t *peers = json_object_get(status, "peers");
    bool is_last = json_array_size(peers) > 0;

    for (size_t i = 0; i < json_array_size(peers); i++) {
        const json_t *peer = json_array_get(peers, i);

        is_last = is_last && (field_is_true(peer, "self") ||
                              !is_older(version_in(peer), release->version));
    }
    if (is_last) {
        puts(
            "No other member is known to run an older version. Once all are "
            "upgraded, no host can go back.");
    }
}

/* ---- going back ---------------------------------------------------------- */

/* A node does not start with a flag that it does not know. */
static bool check_flags(const struct release *release)
{
    const char *config = node_service_node()->config;
    const char *program = kept_format("%s/bin/marmot", release->top);
    const char *help = kept(system_ask(NULL, WORDS(program, "help", "node")));
    char *bytes, *line, *value;
    struct text text;
    bool is_open = text_read(&text, config, &bytes) == 0;

    kept(bytes);
    while (is_open && help != NULL && (line = text_next(&text)) != NULL) {
        const char *name = text_setting(line, &value);

        if (strstr(help, kept_format("\n  -%s ", name)) == NULL) {
            return system_fail(
                "version %s has no setting \"%s\". Delete that line from %s",
                release->version, name, config);
        }
    }
    return help != NULL ||
           system_fail("cannot run %s. Unpack the tarball again", program);
}

/* The usual reason to go back is a node that fails, so it need not answer. If
 * it is too late, the older node stops at the first entry that it cannot read,
 * and another upgrade repairs that. */
static bool check_features(const json_t *status, const struct release *release)
{
    enum going_back verdict = overview_going_back(status, features_supported());

    if (verdict == GOING_BACK_UNKNOWN) {
        printf(
            "Warning: the node cannot tell whether the cluster has enabled "
            "features that version %s lacks. If the node then reports "
            "\"upgrade this node\", install the newer version again.\n",
            release->version);
    }
    return verdict != GOING_BACK_IMPOSSIBLE ||
           system_fail(
               "cannot go back, because the cluster has enabled features that "
               "version %s lacks. Keep the newer version",
               release->version);
}

static bool check_going_back(const struct call *c, const json_t *status,
                             const struct release *release)
{
    if (!check_features(status, release) || !check_flags(release)) {
        return false;
    }
    if (connected_list() != NULL) {
        puts(
            "If you have run marmot connect on this host since the upgrade, "
            "repeat it afterwards.");
    }
    if (call_has(c, "name") && host_node_count() > 1) {
        return system_fail(
            "all nodes of a host share the program, and must go back together. "
            "Remove -name");
    }
    return call_has(c, "yes") ||
           system_fail(
               "version %s is older than the installed one. To go back to it, "
               "pass -yes",
               release->version);
}

/* After an interrupted command, or one with -name, the node can run another
 * version than the installed one. */
bool upgrade_check_node(const struct call *c, const struct release *release,
                        bool restarts)
{
    json_t *status = node_service_status();
    const char *installed = install_version_of(install_program());
    const char *running = version_in(json_object_get(status, "node"));
    const char *former = running != NULL ? running : installed;
    bool is_forced = call_has(c, "yes");
    bool fits = check_member_versions(status) &&
                (!restarts || is_forced || check_others(status));

    if (fits && (is_older(release->version, installed) ||
                 is_older(release->version, running))) {
        fits = check_going_back(c, status, release);
    } else if (fits && is_older(former, release->version)) {
        warn_if_last(status, release);
    }
    json_decref(status);
    return fits;
}
