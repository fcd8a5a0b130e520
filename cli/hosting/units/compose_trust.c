#include "cli/hosting/units/compose_trust.h"

#include <string.h>
#include <unistd.h>

#include "base/json_fields.h"
#include "cli/hosting/paths/hosting.h"
#include "cli/hosting/units/container.h"
#include "hosting/systemd/file_trace.h"
#include "hosting/systemd/user_path.h"

static bool may_use_docker(void *unused)
{
    (void)unused;
    return access("/run/docker.sock", W_OK) == 0;
}

bool compose_trust_init(struct compose_trust *t)
{
    t->is_known = hosting_find_user(&t->user);
    t->is_privileged =
        t->is_known &&
        (t->user.uid == 0 || system_call_as(&t->user, may_use_docker, NULL));
    return t->is_known;
}

static bool refuse(const struct compose_trust *t, const char *path)
{
    return system_fail(
        "the application's user %s can change %s, which Docker Compose reads "
        "as root. Let only root write it and the directories above it, or move "
        "it to /srv. Volumes keep their owner",
        t->user.name, path);
}

static bool check_known(const struct compose_trust *t)
{
    return t->is_known ||
           system_fail(
               "cannot check the project's files without the application's "
               "user. Repeat marmot connect");
}

bool compose_trust_check(const struct compose_trust *t, const char *path)
{
    return check_known(t) &&
           (t->is_privileged || !user_path_may_change(path, &t->user) ||
            refuse(t, path));
}

/* ---- files that a start uses --------------------------------------------- */

/* Only a container gets the content of such a path, so the user may own it. A
 * link in its place could give the container any file of root. Other values are
 * URLs or names of images. */
static bool check_source(const struct compose_trust *t, const char *path)
{
    return path == NULL || path[0] != '/' ||
           !user_path_may_replace(path, &t->user) || refuse(t, path);
}

static bool check_build(const struct compose_trust *t, json_t *build)
{
    const char *context = field_text(build, "context"), *name;
    const char *file = field_text(build, "dockerfile");
    json_t *other;

    json_object_foreach(json_object_get(build, "additional_contexts"), name,
                        other)
    {
        if (!check_source(t, json_string_value(other))) {
            return false;
        }
    }
    if (file[0] != '/' && file[0] != '\0') {
        file = kept_format("%s/%s", context, file);
    }
    return check_source(t, context) &&
           (file[0] != '/' || compose_trust_check(t, file));
}

static bool check_section(const struct compose_trust *t, const json_t *config,
                          const char *section)
{
    const char *name;
    json_t *entry;

    json_object_foreach(json_object_get(config, section), name, entry)
    {
        if (!check_source(t, field_text(entry, "file")) ||
            !check_build(t, json_object_get(entry, "build"))) {
            return false;
        }
    }
    return true;
}

/* ---- files that Compose reads -------------------------------------------- */

static bool allows(const void *user, const char *path, enum file_use use)
{
    return use == FILE_OPENED ? !user_path_may_change(path, user)
                              : !user_path_may_replace(path, user);
}

/* Compose doubles each $ in its answer. */
static json_t *parse(char *text)
{
    for (char *at = text; at != NULL && (at = strstr(at, "$$")) != NULL; at++) {
        memmove(at, at + 1, strlen(at));
    }
    return kept_json(text);
}

bool compose_trust_read(const struct compose_trust *t, const char *const argv[],
                        json_t **out)
{
    struct file_trace trace = {.allows = allows, .arg = &t->user};
    json_t *config;

    if (t->is_privileged) {
        *out = parse(system_ask(NULL, argv));
        return true;
    }
    if (!check_known(t)) {
        return false;
    }
    config = parse(file_trace_ask(&trace, argv));
    if (trace.error != 0) {
        return system_fail(
            "cannot check which files Docker Compose reads, because tracing it "
            "has failed: %s. Allow root to use ptrace; "
            "kernel.yama.ptrace_scope must be below 3",
            strerror(trace.error));
    }
    if (trace.refused[0] != '\0') {
        return refuse(t, trace.refused);
    }
    if (!check_section(t, config, "services") ||
        !check_section(t, config, "secrets") ||
        !check_section(t, config, "configs")) {
        return false;
    }
    *out = config;
    return true;
}
