/* Asks Docker about a Compose project, through its socket: whether the host has
 * what a start needs, and whether the containers without a unit stay up.
 *
 * A *need* is an external network or volume, or a file of a secret, a config or
 * a bind mount. Its name can have values from private files, so only the
 * journal gets that. A need is an object of the memo (inspector_containers.c):
 *
 *   need      what it is, for the message
 *   at        its path at Docker's socket, or else on this host
 *   docker    whether it is the former
 *   optional  whether Docker would create a directory there */
#include <curl/curl.h>
#include <errno.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/json_fields.h"
#include "base/local_files.h"
#include "cli/hosting/companion/inspector.h"
#include "cli/hosting/units/compose.h"

#define DOCKER_SOCKET "/run/docker.sock"
#define DOCKER_S 15L
#define ANSWER_BYTES_MAX (16u << 20)
/* A container that has stopped this recently may be about to be replaced. */
#define REPLACE_S 3
/* A running container keeps crashing if it has just failed, or if it has failed
 * both within RECENT_S and before that. */
#define JUST_S 5
#define RECENT_S 30
#define EARLIER_S 120

static size_t take_answer(char *bytes, size_t size, size_t count, void *answer)
{
    return buf_append(answer, bytes, size * count) == 0 ? size * count : 0;
}

long inspector_ask_docker(const char *method, const char *path, char **out)
{
    CURL *curl = curl_easy_init();
    struct buf answer;
    long status = 0;

    buf_init(&answer, ANSWER_BYTES_MAX);
    curl_easy_setopt(curl, CURLOPT_UNIX_SOCKET_PATH, DOCKER_SOCKET);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_URL,
                     kept_format("http://localhost%s", path));
    curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, method);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, DOCKER_S);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_answer);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &answer);
    if (curl_easy_perform(curl) == CURLE_OK) {
        curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    }
    if (out != NULL) {
        *out = system_format("%.*s", (int)answer.len,
                             answer.len > 0 ? (const char *)answer.data : "");
    }
    curl_easy_cleanup(curl);
    buf_close(&answer);
    return status;
}

void inspector_doubt_docker(struct inspector *i)
{
    system_fail(
        "Docker does not answer, so the application's containers cannot be "
        "checked. Start and enable docker.service on that host");
    inspector_doubt(i);
}

/* ---- what a start needs -------------------------------------------------- */

static void add_need(json_t *needs, const char *what, const char *at,
                     bool is_dockers, bool is_optional)
{
    if (at[0] == '/' &&
        !local_files_covers(WORDS("/run", "/var/run", "/tmp"), 3, at)) {
        json_array_append_new(
            needs, json_pack("{ss ss sb sb}", "need", what, "at", at, "docker",
                             is_dockers, "optional", is_optional));
    }
}

/* Docker creates a directory for a missing source of the short syntax. That is
 * worth a warning only if the name is that of a file, such as nginx.conf. */
static void list_mounts(const struct compose *p, const char *service,
                        json_t *needs)
{
    json_t *v;
    size_t k;

    json_array_foreach(compose_setting(p, service, "volumes"), k, v)
    {
        const char *source = field_text(v, "source");
        const char *dot = strrchr(basename(source), '.');
        bool is_created =
            field_is_true(json_object_get(v, "bind"), "create_host_path");

        if (strcmp(field_text(v, "type"), "bind") == 0 &&
            (!is_created || (dot != NULL && dot != basename(source) &&
                             strcmp(dot, ".d") != 0))) {
            add_need(needs, kept_format("a file that %s mounts", service),
                     source, false, is_created);
        }
    }
}

/* Compose omits the resources that no enabled service uses. */
json_t *inspector_list_needs(const struct compose *p)
{
    static const char *const kinds[] = {"network", "volume", "secret",
                                        "config"};
    json_t *needs = json_array(), *one;
    const char *key;

    for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
        json_object_foreach(
            json_object_get(p->config, kept_format("%ss", kinds[k])), key, one)
        {
            if (field_is_true(one, "external")) {
                add_need(
                    needs, kept_format("the external %s %s", kinds[k], key),
                    kept_format("/%ss/%s", kinds[k], field_text(one, "name")),
                    true, false);
            } else {
                add_need(needs,
                         kept_format("the file of the %s %s", kinds[k], key),
                         field_text(one, "file"), false, false);
            }
        }
    }
    for (unsigned k = 0; k < p->services.count; k++) {
        list_mounts(p, p->services.items[k], needs);
    }
    return needs;
}

void inspector_check_need(struct inspector *i, const json_t *need,
                          unsigned unit)
{
    const char *at = field_text(need, "at");
    bool is_missing;

    if (field_is_true(need, "docker")) {
        long status = inspector_ask_docker("GET", at, NULL);

        is_missing = status == 404;
        if (status == 0) {
            inspector_doubt_docker(i);
        }
    } else {
        is_missing =
            access(at, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR);
    }
    if (!is_missing) {
        return;
    }
    system_fail("%s is missing", at);
    system_fail(
        "%s is missing. Create it on that host, where docker compose config "
        "shows its name",
        field_text(need, "need"));
    if (field_is_true(need, "optional")) {
        inspector_warn(i);
    } else {
        inspector_blame(i, unit);
    }
}

/* ---- containers without a unit ------------------------------------------- */

/* Docker forgets the exit status when it restarts a container. */
static bool has_failed_between(const char *id, int from_s, int to_s)
{
    long long now = time(NULL);
    char *events;

    (void)inspector_ask_docker(
        "GET",
        kept_format("/events?since=%lld&until=%lld&filters=%%7B%%22container%%"
                    "22:%%5B%%22%s%%22%%5D,"
                    "%%22event%%22:%%5B%%22die%%22%%5D%%7D",
                    now - from_s, now - to_s, id),
        &events);
    for (const char *at = kept(events);
         (at = strstr(at, "\"exitCode\":\"")) != NULL;) {
        at += strlen("\"exitCode\":\"");
        if (*at != '0') {
            return true;
        }
    }
    return false;
}

/* Returns why the container does not stay up, or NULL. One that has exited with
 * status 0 and is not meant to restart is a finished job. */
static const char *find_fault(struct inspector *i, const json_t *c)
{
    const char *id = field_text(c, "Id"), *status = compose_state(c, "Status");
    const char *policy = field_text(
        json_object_get(json_object_get(c, "HostConfig"), "RestartPolicy"),
        "Name");

    if (strcmp(status, "exited") == 0) {
        if (compose_age_s(c, "FinishedAt") < REPLACE_S) {
            i->out->is_early = true;
            return NULL;
        }
        return compose_has_failed(c) ? "has failed"
               : strcmp(policy, "always") == 0 ||
                       strcmp(policy, "unless-stopped") == 0
                   ? "is not running"
                   : NULL;
    }
    if (strcmp(status, "restarting") == 0 && compose_exit_code(c) != 0) {
        return "keeps crashing";
    }
    return field_integer(c, "RestartCount") > 0 &&
                   has_failed_between(id, RECENT_S, 0) &&
                   (compose_age_s(c, "StartedAt") < JUST_S ||
                    has_failed_between(id, EARLIER_S, RECENT_S))
               ? "keeps crashing"
               : NULL;
}

void inspector_check_staying(struct inspector *i, const char *id)
{
    const char *fault, *service;
    const json_t *c;
    char *text;

    (void)inspector_ask_docker("GET", kept_format("/containers/%s/json", id),
                               &text);
    c = kept_json(text);
    fault = find_fault(i, c);
    service = compose_label(c, "service");
    if (fault != NULL) {
        system_fail(
            "its service %1$s %2$s. See docker compose logs %1$s on that host",
            service, fault);
        inspector_refute(i);
        json_object_set_new(i->memo, "crashed",
                            json_pack("{ss sI}", "service", service, "run",
                                      (json_int_t)i->order->since_s));
    }
}
