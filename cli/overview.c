/* Formats the "overview" object of a node's /status for `marmot status`.
 *
 * The verdict comes first: the node's own summary of the cluster's health, as a
 * state and a message. The next lines show how many nodes are connected and how
 * many more may fail, optionally the databases, the commit rate and the disk
 * space, and the members' versions if they differ. Recent events are printed as
 * a separate table. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/json_fields.h"
#include "base/version.h"
#include "cli/internal.h"
#include "cli/node_name.h"
#include "cli/table.h"
#include "wire/features.h"

#define EVENTS_SHOWN 8u
#define BARS 30u

/* The verdict decides when a wait has become an outage. */
static bool is_serving(const json_t *overview)
{
    const char *state =
        field_string(json_object_get(overview, "verdict"), "state");

    return state != NULL && strcmp(state, "unhealthy") != 0;
}

static void print_safety(const json_t *overview, const json_t *peers)
{
    json_int_t n = field_integer(overview, "may_lose");
    size_t i, here = 0;
    json_t *p;

    json_array_foreach(peers, i, p)
    {
        here += field_is_true(p, "connected");
    }
    printf("nodes: %zu of %zu connected; ", here, json_array_size(peers));
    if (field_is_true(overview, "majority")) {
        printf("failures tolerated: %" JSON_INTEGER_FORMAT "\n", n);
    } else if (is_serving(overview)) {
        puts(
            "writes may wait for an election or a slow node; check again in 5 "
            "s");
    } else {
        printf("%s: writes fail, and reads may be out of date\n",
               here > json_array_size(peers) / 2 ? "a shard is unavailable"
                                                 : "no majority");
    }
}

static void print_totals(const json_t *totals)
{
    uint64_t internal = show_number(totals, "internal");
    char size[32];

    if (totals == NULL) {
        return;
    }
    printf("databases: %" PRIu64, show_number(totals, "total") - internal);
    if (internal > 0) {
        printf(", and %" PRIu64 " internal", internal);
    }
    printf(" (%s); %" PRIu64 " unhealthy, %" PRIu64 " degraded\n",
           progress_bytes(show_number(totals, "bytes"), size),
           show_number(totals, "unhealthy"), show_number(totals, "degraded"));
}

/* ---- activity ------------------------------------------------------------ */

static bool is_utf8(void)
{
    static const char *const names[] = {"LC_ALL", "LC_CTYPE", "LANG"};

    for (unsigned i = 0; i < 3; i++) {
        const char *value = getenv(names[i]);
        if (value != NULL && value[0] != '\0') {
            return strcasestr(value, "utf-8") != NULL ||
                   strcasestr(value, "utf8") != NULL;
        }
    }
    return false;
}

/* Prints the latest values as bars of one character each. */
static void print_bars(const json_t *values)
{
    static const char *const bars[] = {"▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
    size_t n = json_array_size(values), first = n > BARS ? n - BARS : 0;
    double most = 0;

    for (size_t i = first; i < n; i++) {
        double v = json_number_value(json_array_get(values, i));
        most = v > most ? v : most;
    }
    if (most == 0 || !is_utf8()) {
        return;
    }
    printf("  ");
    for (size_t i = first; i < n; i++) {
        double v = json_number_value(json_array_get(values, i));
        printf("%s", bars[(unsigned)(v / most * 7.0)]);
    }
}

/* Returns the latest known value, or -1. */
static double last_number(const json_t *values)
{
    for (size_t i = json_array_size(values); i > 0; i--) {
        const json_t *v = json_array_get(values, i - 1);
        if (json_is_number(v)) {
            return json_number_value(v);
        }
    }
    return -1;
}

static void print_activity(const json_t *activity)
{
    const json_t *commits = json_object_get(activity, "commits");
    const json_t *latency = json_object_get(activity, "latency_seconds");
    double slice = (double)show_number(activity, "slice_seconds");

    if (json_array_size(commits) == 0 || slice == 0) {
        return;
    }
    printf("commits: %.1f per second", last_number(commits) / slice);
    print_bars(commits);
    if (last_number(latency) >= 0) {
        printf("; latency on this node %.2f ms", last_number(latency) * 1000);
        print_bars(latency);
    }
    putchar('\n');
}

/* ---- disks, versions ----------------------------------------------------- */

static void print_disks(const json_t *disks)
{
    char some[32], all[32];
    json_t *d;
    size_t i;

    json_array_foreach(disks, i, d)
    {
        printf("%s%s free of %s at %s", i == 0 ? "disk: " : ", ",
               progress_bytes(show_number(d, "free_bytes"), some),
               progress_bytes(show_number(d, "size_bytes"), all),
               field_string(d, "path"));
    }
    if (json_array_size(disks) > 0) {
        putchar('\n');
    }
}

static const char *version_of(const json_t *peer)
{
    return field_text(peer, "version");
}

/* A member that has not reported a version is not compared. */
static bool is_first(const json_t *peers, size_t at)
{
    if (version_of(json_array_get(peers, at))[0] == '\0') {
        return false;
    }
    for (size_t i = 0; i < at; i++) {
        if (strcmp(version_of(json_array_get(peers, i)),
                   version_of(json_array_get(peers, at))) == 0) {
            return false;
        }
    }
    return true;
}

/* "versions: 0.1.0 on db1 db2, 0.2.0 on db3". Returns false, and prints
 * nothing, if all have the same version. */
static bool print_versions(const json_t *peers)
{
    size_t n = json_array_size(peers), kinds = 0, shown = 0;
    char host[NODE_LABEL_BYTES];

    for (size_t i = 0; i < n; i++) {
        kinds += is_first(peers, i);
    }
    for (size_t i = 0; kinds > 1 && i < n; i++) {
        const char *version = version_of(json_array_get(peers, i));
        if (!is_first(peers, i)) {
            continue;
        }
        printf("%s%s on", shown++ == 0 ? "versions: " : ", ", version);
        for (size_t k = i; k < n; k++) {
            const json_t *p = json_array_get(peers, k);
            if (strcmp(version_of(p), version) == 0) {
                printf(" %s", node_cell(peers, show_number(p, "id"), host));
            }
        }
    }
    if (kinds > 1) {
        putchar('\n');
    }
    return kinds > 1;
}

/* A node that is starting or cut off may not have read the latest entries. */
enum going_back overview_going_back(const json_t *document, uint64_t supported)
{
    const json_t *node = json_object_get(document, "node");
    const json_t *overview = json_object_get(document, "overview");

    if ((show_number(node, "features") & ~supported) != 0) {
        return GOING_BACK_IMPOSSIBLE;
    }
    return json_object_get(node, "features") != NULL &&
                   json_is_false(json_object_get(node, "starting")) &&
                   field_is_true(overview, "majority")
               ? GOING_BACK_POSSIBLE
               : GOING_BACK_UNKNOWN;
}

static void print_going_back(const json_t *document)
{
    switch (overview_going_back(document, FEATURES_BASE)) {
    case GOING_BACK_POSSIBLE:
        puts("going back: possible to " VERSION_OLDEST_PEER
             ", until all members are upgraded");
        break;
    case GOING_BACK_IMPOSSIBLE:
        puts(
            "going back: not possible, because the cluster has enabled "
            "features that " VERSION_OLDEST_PEER " lacks");
        break;
    case GOING_BACK_UNKNOWN:
        break;
    }
}

/* ---- all ----------------------------------------------------------------- */

void overview_verdict(const json_t *document)
{
    const json_t *verdict =
        json_object_get(json_object_get(document, "overview"), "verdict");
    char state[32], text[32];

    if (verdict != NULL) {
        printf("%s: %s\n", show_text(verdict, "state", state),
               show_text(verdict, "text", text));
    }
}

void overview_print(const json_t *document, bool all)
{
    const json_t *overview = json_object_get(document, "overview");
    const json_t *peers = json_object_get(document, "peers");
    const json_t *node = json_object_get(document, "node");
    uint64_t here = show_number(node, "followers");
    uint64_t followers = show_number(node, "cluster_followers");

    if (overview == NULL) {
        return;
    }
    print_safety(overview, peers);
    if (followers > 0) {
        printf("followers: %" PRIu64 " in the cluster, %" PRIu64
               " of this node\n",
               followers, here);
    }
    if (all) {
        print_totals(json_object_get(overview, "databases"));
        print_activity(json_object_get(overview, "activity"));
        print_disks(json_object_get(overview, "disks"));
    }
    if (print_versions(peers) || all) {
        print_going_back(document);
    }
}

/* Returns the member in a field of a log line, such as peer=2, or 0. */
static uint64_t member_in(const char *field)
{
    static const char *const keys[] = {"node=", "peer=", "leader=", "former="};

    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        if (strncmp(field, keys[i], strlen(keys[i])) == 0) {
            return strtoull(field + strlen(keys[i]), NULL, 10);
        }
    }
    return 0;
}

/* Copies the fields of a log line, and writes peer=2 as peer=2 (db2). */
static void name_hosts(const json_t *peers, const char *fields, char *out,
                       size_t size)
{
    out[0] = '\0';
    while (*fields != '\0') {
        size_t len = strcspn(fields, " "), used = strlen(out);
        uint64_t id = member_in(fields);
        char room[NODE_LABEL_BYTES];
        const char *host = node_cell(peers, id, room);
        bool is_named = id != 0 && host[strspn(host, "0123456789")] != '\0';

        snprintf(out + used, size - used, "%.*s%s%s%s%.1s", (int)len, fields,
                 is_named ? " (" : "", is_named ? host : "",
                 is_named ? ")" : "", fields + len);
        fields += len + (fields[len] == ' ');
    }
}

void overview_events(const json_t *document)
{
    const json_t *events =
        json_object_get(json_object_get(document, "overview"), "events");
    char text[640], room[32];
    struct table t;
    struct tm parts;
    json_t *e;
    size_t i;

    if (json_array_size(events) == 0) {
        return;
    }
    table_init(&t, "TIME EVENT DETAILS");
    json_array_foreach(events, i, e)
    {
        time_t at = (time_t)show_number(e, "time");
        uint64_t more = show_number(e, "more");
        if (i == EVENTS_SHOWN) {
            break;
        }
        localtime_r(&at, &parts);
        strftime(text, sizeof text, "%m-%d %H:%M:%S", &parts);
        table_add(&t, text);
        table_add(&t, show_text(e, "event", room));
        name_hosts(json_object_get(document, "peers"),
                   show_text(e, "text", room), text, sizeof text);
        if (more > 0) {
            size_t used = strlen(text);
            snprintf(text + used, sizeof text - used, " (and %" PRIu64 " more)",
                     more);
        }
        table_add(&t, text);
    }
    putchar('\n');
    table_print(&t, stdout);
}
