#include "cli/hosting/units/quadlet.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/environment.h"
#include "cli/hosting/units/service.h"
#include "hosting/systemd/unit.h"
#include "hosting/systemd/unit_environment.h"
#include "vfs/client/guest_singleton.h"

/* Marmot's arguments for podman run begin and end with these. */
#define FIRST_ARGUMENT "--init-path=" CONTAINER_INIT
#define LAST_ARGUMENT "--env=" SINGLETON_VARIABLE
/* Older versions of Quadlet ignore drop-ins. */
#define PODMAN_VERSION_MIN 5

/* These flags of podman run take no value. */
static const char switches[] =
    " -d -i -it -P -q -t --detach --disable-content-trust --env-host "
    "--http-proxy --init --interactive --no-healthcheck --no-hostname "
    "--no-hosts --oom-kill-disable --passwd --privileged --publish-all --quiet "
    "--read-only --read-only-tmpfs --replace --rm --rmi --rootfs --sig-proxy "
    "--tls-verify --tty --unsetenv-all ";

/* These belong to the service's own container, and not to a one-off. */
static const char exclusive[] =
    " -d -i -it -p -P -t --cgroups --cidfile --detach --ip --ip6 --log-driver "
    "--mac-address --name --network-alias --pod --pod-id-file --publish "
    "--publish-all --replace --rm --rmi --sdnotify --tty ";

bool quadlet_is_unit(const struct unit *u)
{
    return unit_is(u->source, ".container");
}

/* systemctl show would not tell a space in a word from one between words. */
static struct strings command_of(const char *unit)
{
    const char *object = "/org/freedesktop/systemd1/unit/";
    struct strings words = {0};
    const json_t *answer, *argv;

    for (const char *at = unit; *at != '\0'; at++) {
        bool is_plain = at == unit ? isalpha((unsigned char)*at)
                                   : isalnum((unsigned char)*at);

        object = is_plain ? kept_format("%s%c", object, *at)
                          : kept_format("%s_%02x", object, (unsigned char)*at);
    }
    answer = kept_json(system_ask(
        NULL, WORDS("busctl", "--json=short", "get-property",
                    "org.freedesktop.systemd1", object,
                    "org.freedesktop.systemd1.Service", "ExecStart")));
    argv =
        json_array_get(json_array_get(json_object_get(answer, "data"), 0), 1);
    for (size_t i = 0; i < json_array_size(argv); i++) {
        strings_append(&words,
                       WORDS(json_string_value(json_array_get(argv, i))));
    }
    return words;
}

static bool check_version(const struct container *c)
{
    const char *text =
        kept(system_ask(NULL, WORDS(c->engine.items[0], "--version")));
    const char *number = text != NULL ? strpbrk(text, "0123456789") : NULL;

    return (number != NULL && atoi(number) >= PODMAN_VERSION_MIN) ||
           system_fail(
               "%s needs Podman %d or later, because an older Quadlet cannot "
               "read Marmot's drop-in. Upgrade Podman, or use Docker Compose",
               c->unit, PODMAN_VERSION_MIN);
}

bool quadlet_find(struct container *c)
{
    struct strings words = command_of(c->unit);
    struct account user;

    for (unsigned i = 0; i < words.count && strcmp(words.items[i], "run") != 0;
         i++) {
        strings_append(&c->engine, WORDS(words.items[i]));
    }
    if (c->engine.count == words.count || c->engine.count == 0) {
        return system_fail(
            "cannot find podman run in %1$s. Check that D-Bus is running, and "
            "see systemctl cat %1$s",
            c->unit);
    }
    if (!service_find_user(c->properties, &user)) {
        return false;
    }
    if (user.uid != 0) {
        return system_fail(
            "%s runs a rootless Podman, whose users and volumes the node "
            "cannot share. Move User= from [Service] to [Container]",
            c->unit);
    }
    if (!strings_has(&words, "--cgroups=split") &&
        !strings_has(&words, "--cgroups=disabled") &&
        !strings_has(&words, "split") && !strings_has(&words, "disabled")) {
        return system_fail(
            "the container of %s runs outside its unit, where the companion "
            "cannot kill it. Remove CgroupsMode=",
            c->unit);
    }
    return check_version(c);
}

bool quadlet_prepare(const struct container *c)
{
    struct strings needed = unit_words(c->properties->required),
                   resources = {0};

    for (unsigned i = 0; i < needed.count; i++) {
        const struct unit *u = unit_read(needed.items[i]);

        if (u == NULL) {
            return false;
        }
        if (unit_is(u->source, ".volume") || unit_is(u->source, ".network") ||
            unit_is(u->source, ".image") || unit_is(u->source, ".build")) {
            strings_add(&resources, needed.items[i]);
        }
    }
    return unit_command("start", &resources);
}

static bool is_among(const char *names, const char *flag)
{
    return strstr(names,
                  kept_format(" %.*s ", (int)strcspn(flag, "="), flag)) != NULL;
}

/* systemd would replace each ${NAME} when it starts the command. */
static void append_expanded(struct strings *out, const char *word)
{
    char why[256];
    const char *expanded = kept(environment_expand(word, why, sizeof why));

    strings_append(out, WORDS(expanded != NULL ? expanded : word));
}

bool quadlet_one_off(const struct container *c, bool is_connected,
                     const struct strings *flags, struct strings *out)
{
    struct strings words = command_of(c->unit);
    unsigned at = c->engine.count + 1;
    bool is_ours = false;
    struct strings environment = {0};
    struct account root;

    if (!service_find_user(c->properties, &root) ||
        !unit_environment(c->properties, &root, &environment)) {
        return false;
    }
    environ = (char **)environment.items;
    *out = c->engine;
    strings_append(out, WORDS("run"));
    while (at + 1 < words.count && words.items[at][0] == '-') {
        const char *flag = words.items[at];
        unsigned end =
            at + (strchr(flag, '=') || is_among(switches, flag) ? 1 : 2);

        is_ours = is_ours || strcmp(flag, FIRST_ARGUMENT) == 0;
        for (; at < end; at++) {
            if (!is_among(exclusive, flag) && (is_connected || !is_ours)) {
                append_expanded(out, words.items[at]);
            }
        }
        is_ours = is_ours && strcmp(flag, LAST_ARGUMENT) != 0;
    }
    if (at >= words.count) {
        return system_fail(
            "cannot find the image in the command of %s. In PodmanArgs=, write "
            "each flag as --NAME=VALUE",
            c->unit);
    }
    strings_append(out, flags->items);
    strings_add_all(out, &c->one_off_flags);
    append_expanded(out, words.items[at]);
    return true;
}

const char *quadlet_path(const struct container *c)
{
    return kept_format(QUADLET_DIRECTORY "/%s.d/zz-marmot.conf",
                       basename(c->properties->source));
}

/* With Pull=always or newer, a takeover would need the registry. */
const char *quadlet_text(const struct container *c)
{
    struct strings words = command_of(c->unit);
    const char *command = strings_join(&words, " ");
    bool pulls = strstr(command, " --pull") != NULL &&
                 strstr(command, " --pull never") == NULL &&
                 strstr(command, " --pull=never") == NULL;

    return kept_format("[Container]\nPodmanArgs=" FIRST_ARGUMENT
                       " --init %s--volume=%s --env=%s " LAST_ARGUMENT "\n",
                       pulls ? "--pull=missing " : "",
                       strings_join(&c->volumes, " --volume="),
                       strings_join(&c->variables, " --env="));
}
