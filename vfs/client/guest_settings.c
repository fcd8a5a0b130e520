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
#include "wire/trace.h"

#define PATHS_MAGIC 0x3153485441504d4dull
#define WAIT_DEFAULT_MS 5000u
#define MS_DIGITS_MAX 9

/* The extension of release 1.2.0 checks all these numbers. */
static struct guest_settings at_load = {.waits_magic = 0x3153544941574d4dull,
                                        .results_magic = 0x31544c5345524d4dull,
                                        .begin_magic = 0x314e494745424d4dull};

static bool env_require(void)
{
    const char *value = secure_getenv("MARMOT_REQUIRE");

    return value != NULL && strcmp(value, "1") == 0;
}

static const char *env_log(void)
{
    const char *value = secure_getenv("MARMOT_LOG");

    return value != NULL && value[0] != '\0' ? value : NULL;
}

/* Returns `loaded`, or the variable if it was set only later, or "". */
static const char *setting(const char *loaded, const char *name)
{
    const char *value = loaded[0] != '\0' ? loaded : secure_getenv(name);

    return value != NULL ? value : "";
}

static void load(char *field, size_t size, const char *name)
{
    if (field[0] == '\0') {
        snprintf(field, size, "%s", setting("", name));
    }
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
    at_load.require_is_off = strcmp(setting("", "MARMOT_REQUIRE"), "0") == 0;
    at_load.shows_local = secure_getenv(SHOW_LOCAL_VARIABLE) != NULL;
}

__attribute__((constructor)) void guest_settings_load(void)
{
    const char *log = env_log();

    if (marmot_preload_settings != NULL &&
        marmot_preload_settings()->paths_magic == PATHS_MAGIC) {
        at_load = *marmot_preload_settings();
    }
    at_load.require = at_load.require || env_require();
    if (at_load.log[0] == '\0' && log != NULL) {
        snprintf(at_load.log, sizeof at_load.log, "%s", log);
    }
    load(at_load.read, sizeof at_load.read, "MARMOT_READ");
    load(at_load.lock_wait, sizeof at_load.lock_wait, "MARMOT_LOCK_WAIT");
    load(at_load.results, sizeof at_load.results, "MARMOT_RESULTS");
    load(at_load.begin, sizeof at_load.begin, "MARMOT_BEGIN");
    load_paths();
}

const struct guest_settings *guest_settings_at_load(void)
{
    return &at_load;
}

bool guest_settings_require(void)
{
    return at_load.require || env_require();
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

const char *guest_settings_log(void)
{
    if (guest_settings_trace() != NULL) {
        return NULL;
    }
    return at_load.log[0] != '\0' ? at_load.log : env_log();
}

/* Takes a number of milliseconds from the start of *text. */
static bool take_ms(const char **text, uint32_t *ms)
{
    size_t digits = strspn(*text, "0123456789");

    if (digits == 0 || digits > MS_DIGITS_MAX) {
        return false;
    }
    *ms = (uint32_t)strtoul(*text, NULL, 10);
    *text += digits;
    return true;
}

static bool take_word(const char **text, const char *word)
{
    bool found = strncmp(*text, word, strlen(word)) == 0;

    *text += found ? strlen(word) : 0;
    return found;
}

struct guest_read_setting guest_settings_read(void)
{
    const char *text = setting(at_load.read, "MARMOT_READ");
    struct guest_read_setting s = {.wait_ms = WAIT_DEFAULT_MS};
    bool valid;

    if (text[0] == '\0') {
        return s;
    }
    valid = take_word(&text, "now") ||
            (take_word(&text, "age:") && take_ms(&text, &s.age_ms));
    valid = valid && (!take_word(&text, ",") || take_ms(&text, &s.wait_ms));
    s.level = valid && text[0] == '\0' ? READ_BOUNDED : READ_INVALID;
    return s;
}

bool guest_settings_strict_reads(void)
{
    struct guest_read_setting read = guest_settings_read();

    return read.level != READ_LOCAL && read.age_ms == 0 &&
           (guest_settings_require() ||
            (at_load.paths != NULL && !at_load.require_is_off));
}

bool guest_settings_provisional_results(void)
{
    return strcmp(setting(at_load.results, "MARMOT_RESULTS"), "provisional") ==
           0;
}

bool guest_settings_reserves(void)
{
    const char *begin = setting(at_load.begin, "MARMOT_BEGIN");

    return strcasecmp(begin, "off") != 0 && strcasecmp(begin, "immediate") != 0;
}

uint32_t guest_settings_lock_wait_ms(void)
{
    const char *text = setting(at_load.lock_wait, "MARMOT_LOCK_WAIT");
    uint32_t ms;

    return take_ms(&text, &ms) && text[0] == '\0' ? ms : WAIT_DEFAULT_MS;
}
