#include "cli/setup/proof.h"

#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/interception.h"
#include "cli/internal.h"
#include "cli/library.h"
#include "cli/setup/connection.h"
#include "cli/setup/install.h"
#include "cli/setup/node_service.h"

#define BUSY_MS 30000
#define STEP_US 100000u
#define PROGRESS_MS 3000u
/* The node finds a database in a subdirectory within this time. */
#define SCAN_MS 15000u
#define ARRIVAL_MS 3000u

/* ---- within the service -------------------------------------------------- */

static int take_number(void *number, int count, char **values, char **names)
{
    (void)names;
    *(long *)number = count > 0 && values[0] != NULL ? atol(values[0]) : 0;
    return 0;
}

/* Reserved bytes hold a checksum or a cipher's tag, which a plain SQLite would
 * break. For such a database, getting the write lock has to suffice. */
static int rewrite_version(sqlite3 *db)
{
    int reserved = -1;
    long version = 0;
    char sql[64];
    int rc = sqlite3_exec(db, "BEGIN IMMEDIATE; PRAGMA user_version",
                          take_number, &version, NULL);

    if (rc == SQLITE_OK) {
        rc = sqlite3_file_control(db, "main", SQLITE_FCNTL_RESERVE_BYTES,
                                  &reserved);
    }
    snprintf(sql, sizeof sql, "PRAGMA user_version=%ld; COMMIT", version);
    return rc != SQLITE_OK ? rc
                           : sqlite3_exec(db, reserved == 0 ? sql : "ROLLBACK",
                                          NULL, NULL, NULL);
}

int proof_commit(const char *vfs, const char *path)
{
    sqlite3 *loader = NULL, *db = NULL;
    char why[PATH_MAX + 512];
    int status = 0;

    setenv("MARMOT_LOG", "stderr", 1);
    if (strcmp(vfs, "marmot") == 0 &&
        !library_load_vfs(&loader, why, sizeof why)) {
        status = cli_fail("%s", why);
    } else if (sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, vfs) !=
                   SQLITE_OK ||
               sqlite3_busy_timeout(db, BUSY_MS) != SQLITE_OK ||
               rewrite_version(db) != SQLITE_OK) {
        status = cli_fail("cannot commit to %s: %s", path, sqlite3_errmsg(db));
    }
    sqlite3_close(db);
    sqlite3_close(loader);
    return status;
}

/* ---- what the node reports ----------------------------------------------- */

struct copies {
    char path[PATH_MAX];
    uint64_t txid;     /* This is the newest commit. */
    unsigned hosts;    /* This counts all hosts. */
    unsigned coming;   /* These connected hosts have no copy yet. */
    unsigned ready;    /* These have one. */
    unsigned have_all; /* These have the commit that the caller names. */
};

static uint64_t txid_of(const json_t *object)
{
    const char *position =
        json_string_value(json_object_get(object, "position"));

    return position != NULL ? strtoull(position, NULL, 10) : 0;
}

static void count_copies(const json_t *database, uint64_t txid,
                         struct copies *out)
{
    const json_t *copies = json_object_get(database, "copies");
    char room[32];

    *out = (struct copies){.txid = txid_of(database),
                           .hosts = (unsigned)json_array_size(copies)};
    snprintf(out->path, sizeof out->path, "%s",
             show_text(database, "path", room));
    for (size_t i = 0; i < json_array_size(copies); i++) {
        const json_t *copy = json_array_get(copies, i);
        const char *state = show_text(copy, "state", room);
        bool connected = json_is_true(json_object_get(copy, "connected"));
        /* A copy is "held" until its host has reported to a restarted node. */
        bool ready = connected && (strcmp(state, "ready") == 0 ||
                                   strcmp(state, "held") == 0);

        out->coming += connected && strcmp(state, "coming") == 0;
        out->ready += ready;
        out->have_all += ready && txid_of(copy) >= txid;
    }
}

/* Finds the first database with content at or below `path`. */
static bool find_copies(const char *path, uint64_t txid, struct copies *out)
{
    json_t *status = node_service_status();
    const json_t *databases = json_object_get(status, "databases");
    size_t len = strlen(path);
    bool found = false;
    char room[32];

    for (size_t i = 0; !found && i < json_array_size(databases); i++) {
        const json_t *database = json_array_get(databases, i);
        const char *at = show_text(database, "path", room);

        found = strncmp(at, path, len) == 0 &&
                (at[len] == '\0' || at[len] == '/') && system_is_plain(at) &&
                !status_has_no_pages(database);
        if (found) {
            count_copies(database, txid, out);
        }
    }
    json_decref(status);
    return found;
}

/* A host needs a moment to learn of a database, or to reconnect to this node.
 */
static bool wait_for_copies(const char *path, struct copies *out)
{
    uint64_t began_ms = clock_ms(), progress_ms = began_ms + PROGRESS_MS;

    for (;; usleep(STEP_US)) {
        bool found = find_copies(path, 0, out);

        if (found && out->coming == 0 &&
            (out->ready == out->hosts || clock_ms() - began_ms > ARRIVAL_MS)) {
            return true;
        }
        if (!found && clock_ms() - began_ms > SCAN_MS) {
            return system_fail(
                "the node hosts no database at %s. See marmot status", path);
        }
        if (found && clock_ms() >= progress_ms) {
            printf("Waiting until the other hosts have fetched %s.\n",
                   out->path);
            progress_ms += PROGRESS_MS;
        }
    }
}

static void report(const struct connection *c, const struct copies *before)
{
    uint64_t end_ms = clock_ms() + ARRIVAL_MS;
    struct copies after = *before;

    while (find_copies(before->path, before->txid + 1, &after) &&
           after.have_all < after.ready && clock_ms() < end_ms) {
        usleep(STEP_US);
    }
    if (after.txid == before->txid) {
        printf(
            "%s got the write lock of %s. No test commit was made, because "
            "its pages are encrypted or have checksums.\n",
            c->unit.name, before->path);
    } else {
        printf(
            "A test commit with the user and restrictions of %s reached %u "
            "host%s.\n",
            c->unit.name, after.have_all, after.have_all == 1 ? "" : "s");
    }
    if (after.ready < after.hosts) {
        printf("Only %u of %u hosts have a copy now. See marmot status.\n",
               after.ready, after.hosts);
    }
}

/* ---- the test ------------------------------------------------------------ */

static bool start_test(const struct unit *u, const char *path, bool supervised)
{
    const char *program = install_program();
    bool filtered = supervised && interception_probe() != INTERCEPTION_MISSING;
    char *text = system_format(
        "# marmot connect removes this file after a test.\n"
        "[Unit]\nStartLimitIntervalSec=0\n\n[Service]\n"
        "Type=oneshot\nRestart=no\nRemainAfterExit=no\nTimeoutStartSec=90\n"
        "StandardOutput=journal\nStandardError=journal\nSuccessExitStatus=\n"
        "ExecCondition=\nExecStartPre=\nExecStartPost=\nExecStop=\n"
        "ExecStopPost=\nExecStart=\n"
        "ExecStart=%s%s%s connect -" PROOF_FLAG " %s %s\n",
        supervised ? program : "", supervised ? " run -- " : "", program,
        filtered ? "unix" : "marmot", path);
    bool done = system_write(u->proof_drop_in, text) &&
                system_reload_units(u->name) &&
                system_run(NULL, WORDS("systemctl", "-q", "start", u->name));

    free(text);
    /* systemd skips a unit whose conditions fail, and calls that success. */
    if (done && unit_property_is(u, "ExecMainStartTimestampMonotonic", "0") &&
        unit_property_is(u, "ConditionResult", "no") &&
        !unit_property_is(u, "ConditionTimestampMonotonic", "0")) {
        done = system_fail("a Condition of %s is not met", u->name);
    }
    return system_remove(u->proof_drop_in) && done;
}

bool proof_run(const struct connection *c, bool supervised)
{
    struct copies before;

    if (system_is_dry_run()) {
        printf("Would make a test commit as %s\n", c->unit.name);
        return true;
    }
    if (!wait_for_copies(c->path, &before)) {
        return false;
    }
    if (!start_test(&c->unit, before.path, supervised)) {
        node_service_print_journal(c->unit.name);
        return system_fail(
            "a test commit with the user and restrictions of %s has failed",
            c->unit.name);
    }
    report(c, &before);
    return true;
}
