/* The *copy* of a service is a oneshot unit with the service's settings, which
 * runs this program's hidden test instead of the service's commands. The test
 * takes the service's label (cli/confinement.h) before it uses any file. For
 * each service, the proof has these steps:
 *
 * 1. Wait until the connected hosts have fetched the database.
 * 2. Run the copy. It writes the user version with its present value, which is
 *    a commit that changes no data. On a read-only replica, it reads the
 * schema.
 * 3. Watch status for up to 3 s, and report how many hosts have that commit.
 *
 * A service without access to the file is only noted, provided that another
 * service passes. Any other failure prints the copy's journal. */
#include "cli/hosting/units/proof.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/environment.h"
#include "base/interception.h"
#include "base/json_fields.h"
#include "base/match.h"
#include "base/path.h"
#include "cli/confinement.h"
#include "cli/hosting/host/install.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/confined.h"
#include "cli/hosting/units/service.h"
#include "cli/hosting/units/volumes.h"
#include "cli/internal.h"
#include "cli/library.h"
#include "hosting/systemd/drop_in.h"
#include "hosting/systemd/unit.h"
#include "vfs/client/guest_unfiltered.h"

#define BUSY_MS 30000
#define STEP_US 100000u
#define PROGRESS_MS 3000u
/* The node finds a database in a subdirectory within this time. */
#define SCAN_MS 15000u
#define ARRIVAL_MS 3000u
#define TEST_PREFIX "/run/systemd/system/marmot-test-"
#define TEST_MARK "# marmot connect removes this file after a test.\n"
/* The test exits with this status if the service may not use the file, or the
 * filter that it needs. */
#define NO_ACCESS 3
/* Like PROOF_NO_COMMIT, but marmot run must also have its filter. */
#define NEEDS_FILTER "filter"
/* The copy of a confined service gets its label here. */
#define LABEL_VARIABLE "TEST_COMMIT_LABEL"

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

static int read_schema(sqlite3 *db)
{
    return sqlite3_exec(db, "SELECT count(*) FROM sqlite_master", NULL, NULL,
                        NULL);
}

/* Takes the service's label. The library is then mapped as the loader would do
 * it, unless the filter of marmot run could serve the program alone. */
static bool take_label(const char *label)
{
    char library[PATH_MAX];
    bool is_served = getppid() != 1 && getenv(UNFILTERED_VARIABLE) == NULL;
    int rv, fd;

    (void)library_find(LIBRARY_PRELOAD, library, sizeof library);
    rv = confinement_enter(label);
    if (rv != 0) {
        return system_fail("cannot run a test with %s: %s",
                           confinement_name(label), strerror(-rv));
    }
    return is_served ||
           ((fd = open(library, O_RDONLY | O_CLOEXEC)) >= 0 &&
            mmap(NULL, 1, PROT_READ | PROT_EXEC, MAP_PRIVATE, fd, 0) !=
                MAP_FAILED) ||
           system_fail("cannot load %s: %s", library, strerror(errno));
}

int proof_commit(const char *vfs, const char *path)
{
    bool reads = starts_with(vfs, PROOF_READ);
    bool needs_filter = strcmp(vfs, NEEDS_FILTER) == 0;
    const char *label = getenv(LABEL_VARIABLE);
    sqlite3 *loader = NULL, *db = NULL;
    char why[PATH_MAX + 512];
    int status = 0;

    if (getenv(ENVIRONMENT_FORMER_PRELOAD) == NULL) {
        return cli_fail(
            "the service would not load the library. Move LD_PRELOAD from its "
            "EnvironmentFile= to Environment=, and do not unset it");
    }
    if (needs_filter && interception_probe() == INTERCEPTION_MISSING) {
        cli_fail("the service's program needs the supervisor of marmot run. %s",
                 interception_remedy());
        return NO_ACCESS;
    }
    if (label != NULL && !take_label(label)) {
        return 1;
    }
    if (strcmp(path, "-") != 0 &&
        access(path, reads ? R_OK : R_OK | W_OK) != 0) {
        cli_fail("cannot %s %s: %s", reads ? "read" : "write", path,
                 strerror(errno));
        return NO_ACCESS;
    }
    if (needs_filter || strcmp(vfs, PROOF_NO_COMMIT) == 0) {
        return 0;
    }
    vfs += reads ? strlen(PROOF_READ) : 0;
    /* Without its filter, marmot run does not serve this program. */
    vfs = getenv(UNFILTERED_VARIABLE) != NULL ? "marmot" : vfs;
    setenv("MARMOT_LOG", "stderr", 1);
    if (strcmp(vfs, "marmot") == 0 &&
        !library_load_vfs(&loader, why, sizeof why)) {
        status = cli_fail("%s", why);
    } else if (sqlite3_open_v2(path, &db, SQLITE_OPEN_READWRITE, vfs) !=
                   SQLITE_OK ||
               sqlite3_busy_timeout(db, BUSY_MS) != SQLITE_OK ||
               (reads ? read_schema(db) : rewrite_version(db)) != SQLITE_OK) {
        status = cli_fail("cannot %s %s: %s", reads ? "read" : "commit to",
                          path, sqlite3_errmsg(db));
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
    const char *position = field_string(object, "position");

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
        bool connected = field_is_true(copy, "connected");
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
    bool found = false;
    char room[32];

    for (size_t i = 0; !found && i < json_array_size(databases); i++) {
        const json_t *database = json_array_get(databases, i);
        const char *at = show_text(database, "path", room);

        found = path_is_within(at, path) && strstr(at, "/../") == NULL &&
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

static void report(const char *service, const struct copies *before)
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
            service, before->path);
    } else {
        printf(
            "A test commit with the user and restrictions of %s reached %u "
            "host%s.\n",
            service, after.have_all, after.have_all == 1 ? "" : "s");
    }
    if (after.ready < after.hosts) {
        printf("Only %u of %u hosts have a copy now. See marmot status.\n",
               after.ready, after.hosts);
    }
}

/* ---- the copy of the service --------------------------------------------- */

/* The copy lacks the settings that describe the service's own processes. */
static bool describes_process(const char *line)
{
    static const char *const prefixes[] = {
        "ExecSt",          "ExecCondition",
        "ExecReload",      "Type=",
        "ExitType",        "Restart",
        "RemainAfterExit", "SuccessExitStatus",
        "PIDFile",         "BusName",
        "Watchdog",        "Timeout",
        "RuntimeMaxSec",   "RuntimeRandomized",
        "Standard",        "Sockets",
        "FailureAction",   "StartLimit",
        "OpenFile",        "TTY",
        "LogNamespace",    NULL};

    return starts_with_any(line, prefixes);
}

/* The copy has another name, so it needs the specifiers of the original. */
static void print_setting(FILE *out, const char *line, const char *service)
{
    const char *stem = unit_stem(service);
    const char *prefix = kept_format("%.*s", (int)strcspn(stem, "@"), stem);
    const char *dash = strrchr(prefix, '-');
    const char *values[] = {service, stem, prefix, dash ? dash + 1 : prefix};
    static const char letters[] = "nNpj";

    for (const char *at = line; *at != '\0'; at++) {
        bool is_specifier = at[0] == '%' && at[1] != '\0';
        const char *letter = is_specifier ? strchr(letters, at[1]) : NULL;

        if (letter != NULL) {
            fputs(values[letter - letters], out);
        } else {
            fwrite(at, 1, 1 + (size_t)is_specifier, out);
        }
        at += is_specifier;
    }
    fputc('\n', out);
}

static const char *copy_of(const struct service *s, const char *vfs,
                           const char *path)
{
    char *rest = kept(drop_in_collect(s->lines, s->settings)), *text;
    const char *program = install_program();
    size_t size;
    FILE *out = drop_in_open(&text, &size);

    fputs(TEST_MARK "[Service]\n", out);
    for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (!describes_process(line)) {
            print_setting(out, line, s->name);
        }
    }
    if (s->label != NULL) {
        /* Only a wrapped service starts this program with its label. */
        fprintf(out, "%sEnvironment=%s\n",
                s->is_wrapped ? "" : "AppArmorProfile=\nSELinuxContext=\n",
                kept(drop_in_quote(kept_format(LABEL_VARIABLE "=%s", s->label),
                                   false)));
    }
    fprintf(out,
            "Type=oneshot\nTimeoutStartSec=90\nRuntimeDirectoryPreserve=yes\n"
            "ExecStart=%s%s%s connect -" PROOF_FLAG " %s %s\n",
            s->is_wrapped ? program : "", s->is_wrapped ? " run -- " : "",
            program, vfs, kept(drop_in_quote(path, true)));
    fclose(out);
    return kept(text);
}

/* This includes the copies that a killed command has left. */
static void remove_copies(void)
{
    struct strings names = {0};
    glob_t found = {0};

    (void)glob(TEST_PREFIX "*", 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *text = kept(system_read_text(found.gl_pathv[i]));

        if (text == NULL || strstr(text, TEST_MARK) == NULL) {
            continue;
        }
        strings_add(&names, kept_format("%s", path_name(found.gl_pathv[i])));
        (void)unlink(found.gl_pathv[i]);
    }
    unit_reset_failed(&names);
    globfree(&found);
}

enum outcome { PASSED, LACKS_ACCESS, FAILED };

/* systemd loads a unit with a new name without a reload. *copy gets that name.
 */
static enum outcome run_copy(const struct service *s, const char *vfs,
                             const char *path, const char **copy)
{
    static unsigned number;
    const char *file =
        kept_format(TEST_PREFIX "%d-%u%s", (int)getpid(), ++number,
                    strchr(s->name, '@') ? strchr(s->name, '@') : ".service");
    enum outcome outcome = FAILED;
    const char *said;

    *copy = path_name(file);
    if (system_write_quietly(file, copy_of(s, vfs, path))) {
        said = kept(system_ask(
            NULL, WORDS("sh", "-c",
                        "systemctl start \"$0\" 2>/dev/null; echo $?", *copy)));
        if (said != NULL && strcmp(said, "0") == 0) {
            outcome = PASSED;
        } else {
            const struct unit *u = unit_read(*copy);

            outcome = u != NULL && atoi(u->exit_status) == NO_ACCESS
                          ? LACKS_ACCESS
                          : FAILED;
        }
    }
    remove_copies();
    return outcome;
}

static enum outcome run_container(const struct container *c, const char *vfs,
                                  const char *path)
{
    const char *inside = volumes_path_inside(c, path);

    if (inside == NULL) {
        return LACKS_ACCESS;
    }
    return container_run(c, WORDS(install_program(), "connect", PROOF_ARGUMENT,
                                  vfs, inside))
               ? PASSED
               : FAILED;
}

/* ---- the tests ----------------------------------------------------------- */

static void explain(const struct service *s, const char *copy)
{
    if (s->container != NULL) {
        confined_explain_containers();
    } else {
        node_service_print_journal(copy);
        confined_explain(s->label, getpid());
    }
}

bool proof_rehearse(const struct service *s, bool has_directories)
{
    enum outcome outcome;
    const char *copy;

    if (system_is_dry_run()) {
        return true;
    }
    outcome = run_copy(s, s->needs_filter ? NEEDS_FILTER : PROOF_NO_COMMIT, "-",
                       &copy);
    if (outcome == PASSED || (outcome == FAILED && !has_directories)) {
        return true;
    }
    explain(s, copy);
    return system_fail(
        "Marmot cannot run with the user and restrictions of %s. Fix the cause "
        "above",
        s->name);
}

/* A copy that fails for another reason, such as a directory that connect has
 * yet to create, shows nothing. proof_run() decides then, as for a container.
 */
bool proof_check_writers(const struct service *services, unsigned count,
                         const char *path)
{
    struct strings denied = {0};
    const char *copy = NULL;

    if (system_is_dry_run() || !system_exists(path) ||
        node_service_is_read_only()) {
        return true;
    }
    for (const struct service *s = services; s < services + count; s++) {
        if (s->container != NULL ||
            run_copy(s, PROOF_NO_COMMIT, path, &copy) != LACKS_ACCESS) {
            return true;
        }
        strings_add(&denied, s->name);
    }
    explain(&services[count - 1], copy);
    return system_fail(
        "%s cannot be written with the user and restrictions of %s. Check the "
        "path, its permissions, and ReadWritePaths=",
        path, strings_join(&denied, " or "));
}

static enum outcome run_test(const struct service *s, bool reads,
                             const char *path, const char **copy)
{
    const char *vfs = kept_format("%s%s", reads ? PROOF_READ : "",
                                  s->is_wrapped ? "unix" : "marmot");

    return s->container != NULL ? run_container(s->container, vfs, path)
                                : run_copy(s, vfs, path, copy);
}

bool proof_run(const struct service *services, unsigned count, const char *path)
{
    bool reads = node_service_is_read_only(), has_passed = false;
    const char *test = reads ? "read" : "commit";
    struct copies before;

    if (system_is_dry_run()) {
        printf("Would make a test %s %s as each service\n",
               reads ? "read of" : "commit to", path);
        return true;
    }
    for (const struct service *s = services; s < services + count; s++) {
        const char *copy = NULL;
        enum outcome outcome;

        if (!wait_for_copies(path, &before)) {
            return false;
        }
        outcome = run_test(s, reads, before.path, &copy);
        has_passed = has_passed || outcome == PASSED;
        if (outcome == PASSED && reads) {
            printf(
                "%s can read %s. Its writes fail here, because this host is a "
                "read-only replica.\n",
                s->name, before.path);
        } else if (outcome == PASSED) {
            report(s->name, &before);
        } else if (outcome == LACKS_ACCESS &&
                   (has_passed || s + 1 < services + count)) {
            printf("Note: %s is not allowed to %s %s.\n", s->name,
                   reads ? "read" : "write", before.path);
        } else {
            explain(s, copy);
            return system_fail(
                "a test %s with the user and restrictions of %s has failed",
                test, s->name);
        }
    }
    return true;
}
