/* marmot scaler: runs beside the node in a Kubernetes pod, and turns the
 * replica count of the StatefulSet into requests to that node. It has no state,
 * and changes nothing while it cannot read the count. */
#include "cli/scaler.h"

#include <curl/curl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/file_io.h"
#include "base/subprocess.h"
#include "cli/internal.h"
#include "cli/node_name.h"
#include "cli/scaler_plan.h"

#define RUNNING_POLL_S 2
#define STOPPING_POLL_NS 300000000L
#define REQUEST_S 5
#define TOKEN_BYTES_MAX 16384
#define ANSWER_BYTES_MAX (1u << 20)

/* ---- the Kubernetes API -------------------------------------------------- */

/* The kubelet replaces the token before it expires. */
static int read_token(const char *path, char token[TOKEN_BYTES_MAX])
{
    ssize_t len = file_read_text(path, token, TOKEN_BYTES_MAX);

    token[strcspn(token, "\r\n")] = '\0';
    return len < 0 ? cli_fail("cannot read the token %s: %s", path,
                              strerror((int)-len))
                   : 0;
}

static size_t on_data(char *data, size_t size, size_t n, void *body)
{
    return buf_append(body, data, size * n) == 0 ? size * n : 0;
}

/* Returns the Scale object, or NULL. A failed request sets `why`. */
static json_t *get_scale(const struct call *c, const char *token,
                         char why[CURL_ERROR_SIZE])
{
    CURL *curl = curl_easy_init();
    json_t *scale = NULL;
    struct buf body;

    if (curl == NULL) {
        return NULL;
    }
    buf_init(&body, ANSWER_BYTES_MAX);
    curl_easy_setopt(curl, CURLOPT_URL, c->argv[0]);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "https");
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "*");
    curl_easy_setopt(curl, CURLOPT_CAINFO, c->argv[2]);
    curl_easy_setopt(curl, CURLOPT_HTTPAUTH, (long)CURLAUTH_BEARER);
    curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, token);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)REQUEST_S);
    curl_easy_setopt(curl, CURLOPT_FAILONERROR, 1L);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, why);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, on_data);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
    if (curl_easy_perform(curl) == CURLE_OK) {
        scale = json_loadb((const char *)body.data, body.len, 0, NULL);
    }
    curl_easy_cleanup(curl);
    buf_close(&body);
    return scale;
}

/* Returns 0, or 1 after a line on stderr. The API omits a count of 0. */
static int read_replicas(const struct call *c, uint64_t *replicas)
{
    char token[TOKEN_BYTES_MAX], why[CURL_ERROR_SIZE] = "";
    json_int_t count = 0;
    json_t *scale;
    int rv;

    if (read_token(c->argv[1], token) != 0) {
        return 1;
    }
    scale = get_scale(c, token, why);
    rv = json_unpack(scale, "{s:{s?I}}", "spec", "replicas", &count);
    json_decref(scale);
    if (rv != 0 || count < 0) {
        return cli_fail(
            "cannot read the replica count from %s: %s. Check that the pod may "
            "reach the API server, and that its Role exists",
            c->argv[0], why[0] != '\0' ? why : "unexpected answer");
    }
    *replicas = (uint64_t)count;
    return 0;
}

/* ---- the node ------------------------------------------------------------ */

static void carry_out(const struct call *pane, struct scaler_step step,
                      uint64_t replicas)
{
    static const char *const commands[] = {[SCALER_PROMOTE] = "promote",
                                           [SCALER_DEMOTE] = "demote",
                                           [SCALER_REMOVE] = "remove"};
    const char *command = commands[step.action];
    char path[64], label[NODE_LABEL_BYTES];

    if (command == NULL) {
        return;
    }
    fprintf(stderr, "marmot: %" PRIu64 " replicas: %s %s\n", replicas, command,
            node_label(pane, step.node, label));
    snprintf(path, sizeof path, "/%s/node/%" PRIu64, command, step.node);
    json_decref(http_post(pane, path));
}

/* Takes one step, and returns its action. */
static enum scaler_action reconcile(const struct call *c, bool stopping)
{
    struct scaler_step step = {.action = SCALER_NOTHING};
    struct call pane = *c;
    uint64_t replicas = 0;
    json_t *status;

    pane.timeout_s = REQUEST_S;
    status = http_get(&pane, "/status?limit=0", true);
    if (status != NULL && (stopping || !scaler_is_idle(status)) &&
        read_replicas(c, &replicas) == 0) {
        step = scaler_plan(status, replicas, stopping);
        carry_out(&pane, step, replicas);
    }
    json_decref(status);
    return step.action;
}

/* The kubelet stops the node only after this process has exited. */
static int prepare_stop(const struct call *c)
{
    const struct timespec pause = {.tv_nsec = STOPPING_POLL_NS};
    uint64_t deadline = clock_ms() + (uint64_t)c->timeout_s * 1000;

    while (reconcile(c, true) != SCALER_NOTHING) {
        if (clock_ms() >= deadline) {
            return cli_fail(
                "the cluster still needs this node's vote after %u s, so "
                "writes "
                "may stop. Run marmot status on another pod",
                c->timeout_s);
        }
        nanosleep(&pause, NULL);
    }
    return 0;
}

int scaler_command(const struct call *c)
{
    const struct timespec pause = {.tv_sec = RUNNING_POLL_S};
    const sigset_t signals = SIGNAL_SET(SIGTERM, SIGINT);

    sigprocmask(SIG_BLOCK, &signals, NULL);
    while (sigtimedwait(&signals, NULL, &pause) < 0) {
        (void)reconcile(c, false);
    }
    return prepare_stop(c);
}
