/* The part of an inspection that only marmot drill needs. */
#include <inttypes.h>
#include <string.h>

#include "cli/companion/inspector.h"
#include "cli/setup/paths/app_path.h"
#include "cli/setup/units/local_state.h"
#include "cli/setup/units/proof.h"
#include "hosting/systemd/drop_in.h"

#define LOG_LINES "8"
#define SECTION "[Service]\n"

/* Returns the [Service] section that marmot connect has planned, which is the
 * last one of the drop-in. */
static const char *settings_of(const char *drop_in)
{
    const char *last = "";

    for (const char *at = drop_in; (at = strstr(at, SECTION)) != NULL; at++) {
        last = at;
    }
    return last;
}

static bool read_service(const struct unit *u, struct compose **project,
                         struct service *s)
{
    const char *drop_in =
        kept(system_read_text(kept_format(UNIT_DROP_IN_FORMAT, u->name)));
    struct container *c = NULL;

    if (drop_in == NULL || !service_read(s, u) ||
        (inspector_is_container(u) && !container_find(u, project, &c))) {
        return false;
    }
    s->container = c;
    s->settings = settings_of(drop_in);
    s->is_wrapped = c != NULL || drop_in_is_wrapping(drop_in);
    return true;
}

/* Keeps whole lines, and no character that could control a terminal. */
static void keep_end(const char *text, char out[DRILL_LOG_BYTES])
{
    size_t len = strlen(text);

    if (len >= DRILL_LOG_BYTES) {
        const char *tail = text + len - (DRILL_LOG_BYTES - 1);
        const char *line = strchr(tail, '\n');

        text = line != NULL && line[1] != '\0' ? line + 1 : tail;
    }
    snprintf(out, DRILL_LOG_BYTES, "%s", text);
    for (unsigned char *at = (unsigned char *)out; *at != '\0'; at++) {
        *at = (*at < ' ' && *at != '\n') || *at > '~' ? '?' : *at;
    }
}

/* systemd's own lines would displace the program's. */
static const char *last_lines(const struct inspector *i,
                              const struct service *s)
{
    const char *since = kept_format("--since=@%" PRIu64, i->order->since_s);
    const char *lines = kept(system_ask(
        NULL,
        WORDS("journalctl", "--quiet", "--output=cat", "--lines", LOG_LINES,
              since, kept_format("_SYSTEMD_UNIT=%s", s->unit->id))));
    const json_t *container = s->container != NULL && s->container->project
                                  ? local_state_container(s->container)
                                  : NULL;
    const char *own = NULL;

    if (container != NULL) {
        struct list argv = {0};

        list_append(&argv, WORDS("sh", "-c", "\"$@\" 2>&1", "-"));
        list_append(&argv, s->container->engine.items);
        list_append(&argv,
                    WORDS("logs", "--tail", LOG_LINES,
                          kept_format("--since=%" PRIu64, i->order->since_s),
                          container_text(container, "Id")));
        own = kept(system_ask(NULL, argv.items));
    }
    return own != NULL && own[0] != '\0' ? own : lines != NULL ? lines : "";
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

static void test_commits(struct inspector *i, const struct service *services,
                         unsigned count)
{
    inspector_capture_errors();
    i->out->drill.failed = !commit_everywhere(i->application, services, count);
    if (i->out->drill.failed) {
        keep_end(inspector_errors(), i->out->drill.log);
    }
}

static void list_local_state(struct inspector *i,
                             const struct service *services, unsigned count)
{
    struct local_state found =
        local_state_find(i->application, services, count);
    struct list parts = found.databases;

    for (unsigned k = 0; k < found.directories.count; k++) {
        list_add(&parts, kept_format("%s in %s", found.names.items[k],
                                     found.directories.items[k]));
    }
    snprintf(i->out->local_files, sizeof i->out->local_files, "%s",
             list_join(&parts, "; "));
}

/* A service that cannot be read has been reported as a problem. */
void inspector_drill(struct inspector *i)
{
    const struct application *a = i->application;
    struct service *services = kept_alloc(a->n_units * sizeof *services);
    struct compose *project = NULL;
    unsigned count = 0;

    for (unsigned k = 0; k < a->n_units; k++) {
        if (unit_is(a->units[k].name, ".service") &&
            !unit_is_template(a->units[k].name) &&
            i->units[k].fragment[0] != '\0' &&
            read_service(&i->units[k], &project, &services[count])) {
            if (k == i->order->suspect || count == 0) {
                keep_end(last_lines(i, &services[count]), i->out->drill.log);
            }
            count++;
        }
    }
    list_local_state(i, services, count);
    if (application_count_singletons(a) < a->n_units && count > 0 &&
        i->out->problem[0] == '\0') {
        test_commits(i, services, count);
    }
}
