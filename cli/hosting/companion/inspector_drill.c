/* The part of an inspection that only marmot drill needs.
 *
 * The drill's log passes through the nodes, so the application's user can read
 * it. It therefore has only lines of the application itself and of Marmot.
 * Those of systemd and of a container engine can quote root's private files. */
#include <inttypes.h>
#include <string.h>

#include "base/escape.h"
#include "base/json_fields.h"
#include "base/output.h"
#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/paths/app_path.h"
#include "cli/hosting/units/compose_group.h"
#include "cli/hosting/units/connected.h"
#include "cli/hosting/units/local_state.h"
#include "cli/hosting/units/proof.h"

#define LOG_LINES "8"

/* Keeps the last lines that fit, escaped. */
static void keep_end(const char *text, char out[DRILL_LOG_BYTES])
{
    char *rest = kept_format("%s", text);
    struct strings lines = {0};
    size_t len = 0;

    for (const char *line; (line = strsep(&rest, "\n")) != NULL;) {
        strings_append(&lines, WORDS(kept(output_line(line))));
        len += strlen(lines.items[lines.count - 1]) + 1;
    }
    for (; len > DRILL_LOG_BYTES && lines.count > 1; lines.count--) {
        len -= strlen(*lines.items++) + 1;
    }
    snprintf(out, DRILL_LOG_BYTES, "%s", strings_join(&lines, "\n"));
    /* A single line may have been cut within a character. */
    if (lines.count == 1) {
        escape_text(out, DRILL_LOG_BYTES);
    }
}

/* Returns the last lines of the unit's processes. `match` may be NULL. */
static const char *ask_journal(const struct inspector *i,
                               const struct service *s, const char *match)
{
    const char *since = kept_format("--since=@%" PRIu64, i->order->since_s);
    const char *lines = kept(system_ask(
        NULL,
        WORDS("journalctl", "--quiet", "--output=cat", "--lines", LOG_LINES,
              since, kept_format("_SYSTEMD_UNIT=%s", s->unit->id), match)));

    return lines != NULL ? lines : "";
}

static const char *ask_container(const struct inspector *i,
                                 const struct container *c)
{
    const json_t *container = local_state_container(c);
    struct strings argv = {0};
    const char *lines;

    if (container == NULL) {
        return "";
    }
    strings_append(&argv, WORDS("sh", "-c", "\"$@\" 2>&1", "-"));
    strings_append(&argv, c->engine.items);
    strings_append(&argv,
                   WORDS("logs", "--tail", LOG_LINES,
                         kept_format("--since=%" PRIu64, i->order->since_s),
                         field_text(container, "Id")));
    lines = kept(system_ask(NULL, argv.items));
    return lines != NULL ? lines : "";
}

/* Names a common cause that the engine has reported, without quoting it. */
static const char *describe_engine(const struct inspector *i,
                                   const struct service *s)
{
    static const char *const causes[] = {
        "address already in use", "port is already allocated",
        "no space left on device", "executable file not found",
        "permission denied"};
    const char *lines = ask_journal(i, s, NULL), *cause = "";

    for (size_t k = 0; k < sizeof causes / sizeof *causes; k++) {
        if (cause[0] == '\0' && strcasestr(lines, causes[k]) != NULL) {
            cause = kept_format(" The engine reports \"%s\".", causes[k]);
        }
    }
    return kept_format(
        "The container has printed nothing.%s For the engine's messages, run "
        "journalctl -u %s as root on that host.",
        cause, s->name);
}

static const char *last_lines(const struct inspector *i,
                              const struct service *s)
{
    const json_t *crashed = json_object_get(i->memo, "crashed");
    struct container suspect;
    const char *lines;

    if (s->container == NULL) {
        return ask_journal(i, s, NULL);
    }
    suspect = *s->container;
    if (crashed != NULL &&
        field_integer(crashed, "run") == (json_int_t)i->order->since_s) {
        suspect.service = field_text(crashed, "service");
    }
    if (s->container->project == NULL) {
        lines = ask_journal(i, s, "_COMM=conmon");
    } else if ((lines = ask_container(i, &suspect))[0] == '\0') {
        lines = ask_journal(i, s, "PRIORITY=" COMPOSE_LOG_PRIORITY);
    }
    return lines[0] != '\0' ? lines : describe_engine(i, s);
}

static bool commit_everywhere(const struct application *a,
                              const struct service *services, unsigned count)
{
    bool done = true;

    for (unsigned k = 0; done && k < count; k++) {
        done = services[k].container == NULL ||
               container_inspect((struct container *)services[k].container);
    }
    for (unsigned k = 0; done && k < a->n_paths; k++) {
        struct app_path path = app_path_parse(a->paths[k]);

        done = app_path_is_own(path) || proof_run(services, count, path.path);
    }
    return done;
}

/* Returns the lines that the test commit or the client library has printed. */
static const char *own_lines(const char *text)
{
    struct strings all = {0}, own = {0};

    strings_add_split(&all, text, "\n");
    for (unsigned k = 0; k < all.count; k++) {
        if (strncmp(all.items[k], "marmot: ", strlen("marmot: ")) == 0 ||
            strncmp(all.items[k], "marmot[", strlen("marmot[")) == 0) {
            strings_add(&own, all.items[k]);
        }
    }
    return strings_join(&own, "\n");
}

static void test_commits(struct inspector *i, const struct service *services,
                         unsigned count)
{
    size_t before = strlen(inspector_errors());
    const char *errors;

    i->out->drill.failed = !commit_everywhere(i->application, services, count);
    if (i->out->drill.failed) {
        errors = inspector_errors();
        keep_end(kept_format("%s\nFor all messages, run journalctl -u %s as "
                             "root on that host.",
                             own_lines(errors + strnlen(errors, before)),
                             connected_companion(i->application->name)),
                 i->out->drill.log);
    }
}

void inspector_drill(struct inspector *i)
{
    const struct application *a = i->application;
    unsigned count;
    const struct service *services = inspector_read_services(i, &count);

    for (unsigned k = 0; k < count; k++) {
        if (k == 0 || services[k].unit == &i->units[i->order->suspect]) {
            keep_end(last_lines(i, &services[k]), i->out->drill.log);
        }
    }
    if (application_count_singletons(a) < a->n_units && count > 0 &&
        i->out->problem[0] == '\0') {
        test_commits(i, services, count);
    }
}
