/* Copies the variables into `at_load` from a constructor. Both
 * libmarmot-preload.so and libmarmot.so contain this code. The latter loads
 * later, so it starts from the preloaded library's copy, and takes only the
 * missing values from the environment. */
#include "vfs/client/guest_settings.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/connected_paths.h"
#include "base/flags.h"
#include "wire/trace.h"

#define PATHS_MAGIC 0x3153485441504d4dull
#define WAIT_DEFAULT_MS 5000u
#define MS_MAX 999999999u

/* The first two are also the results of flags_switch(). */
enum { BEGIN_OFF, BEGIN_RESERVE, BEGIN_IMMEDIATE };

static struct guest_settings at_load;

/* Only the preloaded library acts on MARMOT_FIND_SQLITE. */
static char find_sqlite[8];

/* Returns `loaded`, or the variable if it was set only later, or "". */
static const char *setting(const char *loaded, const char *name)
{
    const char *value = loaded[0] != '\0' ? loaded : secure_getenv(name);

    return value != NULL ? value : "";
}

/* A value that does not fit is replaced with an invalid one. */
static void copy_value(char *field, size_t size, const char *value)
{
    snprintf(field, size, "%s", strlen(value) < size ? value : "?");
}

static void load(char *field, size_t size, const char *name)
{
    if (field[0] == '\0') {
        copy_value(field, size, setting("", name));
    }
}

/* Returns MARMOT_REQUIRE as flags_switch() does, or 0 if it is empty. */
static int env_require(void)
{
    const char *value = setting("", "MARMOT_REQUIRE");

    return value[0] != '\0' ? flags_switch(value) : 0;
}

static void load_paths(void)
{
    const char *paths = setting("", CONNECTED_PATHS_VARIABLE), *copy;

    if (at_load.paths_magic == PATHS_MAGIC) {
        return;
    }
    copy = paths[0] != '\0' ? strdup(paths) : NULL;
    at_load.paths_magic = PATHS_MAGIC;
    at_load.paths = copy == NULL && paths[0] != '\0' ? paths : copy;
    at_load.shows_local = secure_getenv(SHOW_LOCAL_VARIABLE) != NULL;
}

__attribute__((constructor)) void guest_settings_load(void)
{
    if (marmot_preload_settings != NULL &&
        marmot_preload_settings()->paths_magic == PATHS_MAGIC) {
        at_load = *marmot_preload_settings();
    }
    at_load.require = guest_settings_require();
    at_load.require_is_invalid |= env_require() < 0;
    load(at_load.log, sizeof at_load.log, "MARMOT_LOG");
    load(at_load.read, sizeof at_load.read, "MARMOT_READ");
    load(at_load.lock_wait, sizeof at_load.lock_wait, "MARMOT_LOCK_WAIT");
    load(at_load.results, sizeof at_load.results, "MARMOT_RESULTS");
    load(at_load.begin, sizeof at_load.begin, "MARMOT_BEGIN");
    load(find_sqlite, sizeof find_sqlite, "MARMOT_FIND_SQLITE");
    load_paths();
}

const struct guest_settings *guest_settings_at_load(void)
{
    return &at_load;
}

bool guest_settings_require(void)
{
    return at_load.require || env_require() != 0;
}

const char *guest_settings_paths(void)
{
    return at_load.paths;
}

bool guest_settings_shows_local(void)
{
    return at_load.shows_local;
}

bool guest_settings_may_refuse(void)
{
    return at_load.paths != NULL || guest_settings_require();
}

const char *guest_settings_trace(void)
{
    size_t len = strlen(TRACE_PREFIX);

    return strncmp(at_load.log, TRACE_PREFIX, len) == 0 ? at_load.log + len
                                                        : NULL;
}

/* A switch or a log level would otherwise become the name of a file. */
static bool is_log_valid(const char *log)
{
    return log[0] == '\0' || strcmp(log, "stderr") == 0 ||
           (flags_switch(log) < 0 &&
            flags_choice("stderr|stdout|trace|debug|info|warn|warning|error",
                         log) < 0);
}

const char *guest_settings_log(void)
{
    const char *log = setting(at_load.log, "MARMOT_LOG");

    return log[0] != '\0' && guest_settings_trace() == NULL && is_log_valid(log)
               ? log
               : NULL;
}

/* A number without a unit counts milliseconds. */
static bool parse_ms(const char *text, uint32_t *ms)
{
    uint64_t value;

    if (!flags_duration(text, 1, 0, MS_MAX, &value)) {
        return false;
    }
    *ms = (uint32_t)value;
    return true;
}

struct guest_read_setting guest_settings_read(void)
{
    const char *text = setting(at_load.read, "MARMOT_READ");
    struct guest_read_setting s = {.wait_ms = WAIT_DEFAULT_MS};
    char copy[sizeof at_load.read], *timeout = copy;
    bool valid;

    if (text[0] == '\0') {
        return s;
    }
    copy_value(copy, sizeof copy, text);
    flags_trim_list(copy);
    (void)strsep(&timeout, ",");
    valid =
        strcasecmp(copy, "now") == 0 ||
        (strncasecmp(copy, "age:", 4) == 0 && parse_ms(copy + 4, &s.age_ms));
    valid = valid && (timeout == NULL || parse_ms(timeout, &s.wait_ms));
    s.level = valid ? READ_BOUNDED : READ_INVALID;
    return s;
}

bool guest_settings_strict_reads(void)
{
    return guest_settings_read().level != READ_LOCAL;
}

/* The next five functions return -1 for an invalid value. */

static int find_mode(void)
{
    const char *text = setting(find_sqlite, "MARMOT_FIND_SQLITE");

    return text[0] == '\0' ? 1 : flags_switch(text);
}

static int results_mode(void)
{
    const char *text = setting(at_load.results, "MARMOT_RESULTS");

    return text[0] == '\0' || flags_switch(text) == 0
               ? 0
               : flags_choice("|provisional", text);
}

static int after_failure_mode(void)
{
    const char *text = setting("", "MARMOT_AFTER_FAILURE");

    return text[0] == '\0' ? 0 : flags_choice("restart|continue", text);
}

static int begin_mode(void)
{
    const char *text = setting(at_load.begin, "MARMOT_BEGIN");
    int mode = text[0] == '\0' ? BEGIN_RESERVE
                               : flags_choice("off|reserve|immediate", text);

    return mode >= 0 ? mode : flags_switch(text);
}

static int64_t lock_wait_ms(void)
{
    const char *text = setting(at_load.lock_wait, "MARMOT_LOCK_WAIT");
    uint32_t ms = WAIT_DEFAULT_MS;

    return text[0] == '\0' || parse_ms(text, &ms) ? (int64_t)ms : -1;
}

bool guest_settings_finds_sqlite(void)
{
    return find_mode() == 1;
}

bool guest_settings_provisional_results(void)
{
    return results_mode() == 1;
}

bool guest_settings_continues_after_failure(void)
{
    return after_failure_mode() == 1;
}

bool guest_settings_reserves(void)
{
    return begin_mode() == BEGIN_RESERVE;
}

bool guest_settings_begins_immediate(void)
{
    return begin_mode() == BEGIN_IMMEDIATE;
}

uint32_t guest_settings_lock_wait_ms(void)
{
    int64_t ms = lock_wait_ms();

    return ms >= 0 ? (uint32_t)ms : WAIT_DEFAULT_MS;
}

const char *guest_settings_fault(void)
{
    if (at_load.require_is_invalid || env_require() < 0) {
        return "MARMOT_REQUIRE must be 1 or 0, or true or false";
    }
    if (guest_settings_read().level == READ_INVALID) {
        return GUEST_READ_USAGE;
    }
    if (begin_mode() < 0) {
        return "MARMOT_BEGIN must be reserve, immediate or off";
    }
    if (results_mode() < 0) {
        return "MARMOT_RESULTS must be provisional or off";
    }
    if (after_failure_mode() < 0) {
        return "MARMOT_AFTER_FAILURE must be restart or continue";
    }
    if (find_mode() < 0) {
        return "MARMOT_FIND_SQLITE must be on or off";
    }
    if (lock_wait_ms() < 0) {
        return "MARMOT_LOCK_WAIT must be a duration, such as 500ms or 20s";
    }
    return is_log_valid(setting(at_load.log, "MARMOT_LOG"))
               ? NULL
               : "MARMOT_LOG must be stderr, or the path of a file";
}
