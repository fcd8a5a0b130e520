#include "node/follow/monitor.h"

#include <inttypes.h>
#include <pthread.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/err.h"
#include "base/out_of_memory.h"
#include "base/version.h"
#include "pane/answer.h"
#include "pane/listen.h"
#include "pane/metrics_text.h"

#define DEFAULT_AGE_MS "5000"
#define AGE_DIGITS_MAX 9u
/* A request waits this long for a confirmation, as on a node. */
#define WAIT_US 500000u
#define POLL_US 1000u
#define CLIENTS_MAX 32u
#define IDLE_SECONDS 5u
#define METRICS_BYTES_MAX 8192u

struct follower_monitor {
    void (*hurry)(void *data);
    void *data;
    struct MHD_Daemon *daemons[LISTEN_MAX];
    pthread_mutex_t mutex; /* It guards the remaining fields. */
    struct follower_report report;
    uint64_t wanted_us;
};

void follower_monitor_report(struct follower_monitor *m,
                             const struct follower_report *report)
{
    pthread_mutex_lock(&m->mutex);
    m->report = *report;
    pthread_mutex_unlock(&m->mutex);
}

uint64_t follower_monitor_wanted(struct follower_monitor *m)
{
    uint64_t wanted_us;

    pthread_mutex_lock(&m->mutex);
    wanted_us = m->wanted_us;
    pthread_mutex_unlock(&m->mutex);
    return wanted_us;
}

/* Returns true if the copy is confirmed as of `moment_us`. Otherwise it asks
 * for that confirmation. */
static bool look(struct follower_monitor *m, uint64_t moment_us,
                 struct follower_report *out)
{
    bool is_new;

    pthread_mutex_lock(&m->mutex);
    *out = m->report;
    is_new = moment_us > MAX(out->confirmed_us, m->wanted_us);
    if (is_new) {
        m->wanted_us = moment_us;
    }
    pthread_mutex_unlock(&m->mutex);
    if (is_new) {
        m->hurry(m->data);
    }
    return out->confirmed_us >= moment_us;
}

static json_t *health_of(const struct follower_report *r, bool is_fresh)
{
    uint64_t age_ms = (clock_boot_us() - r->confirmed_us + 999) / 1000;
    const char *why = r->problem[0] != '\0' ? r->problem
                      : r->has_file
                          ? "the copy may lack commits that are older "
                            "than the requested age"
                          : "the first copy is not complete";

    return json_pack(
        "{s:s, s:s?, s:i, s:o, s:I, s:s?, s:o}", "status",
        is_fresh      ? "follower"
        : r->has_file ? "lagging"
                      : "starting",
        "database", r->database[0] != '\0' ? r->database : NULL, "databases",
        (int)r->databases, "age_ms",
        r->confirmed_us == 0 ? json_null() : json_integer((json_int_t)age_ms),
        "txid", (json_int_t)r->txid, "source",
        r->source[0] != '\0' ? r->source : NULL, "why",
        answer_string(is_fresh ? NULL : why));
}

static enum MHD_Result serve_health(struct follower_monitor *m,
                                    struct MHD_Connection *c)
{
    const char *age =
        MHD_lookup_connection_value(c, MHD_GET_ARGUMENT_KIND, "age");
    uint64_t now = clock_boot_us(), moment_us;
    struct follower_report r;
    bool is_fresh;

    age = age != NULL ? age : DEFAULT_AGE_MS;
    if (age[0] == '\0' || strlen(age) > AGE_DIGITS_MAX ||
        age[strspn(age, "0123456789")] != '\0') {
        return answer_error(c, MHD_HTTP_BAD_REQUEST,
                            "/health?age=MS: MS is a number of milliseconds");
    }
    moment_us = now - MIN(now - 1, 1000 * strtoull(age, NULL, 10));
    while (!(is_fresh = look(m, moment_us, &r)) && r.has_file &&
           r.source[0] != '\0' && clock_boot_us() < now + WAIT_US) {
        usleep(POLL_US);
    }
    return answer_json(c, is_fresh ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE,
                       health_of(&r, is_fresh));
}

static void put_number(struct buf *out, const char *name, const char *type,
                       const char *help, uint64_t number)
{
    head(out, name, type, help);
    put(out, "%s %" PRIu64 "\n", name, number);
}

static enum MHD_Result serve_metrics(struct follower_monitor *m,
                                     struct MHD_Connection *c)
{
    struct follower_report r;
    struct buf out;

    look(m, 0, &r);
    buf_init(&out, METRICS_BYTES_MAX);
    head(&out, "marmot_follower_info", "gauge",
         "The identity of this follower; always 1.");
    put(&out, "marmot_follower_info{db=\"%s\",version=\"%s\"} 1\n", r.title,
        version_text);
    head(&out, "marmot_follower_age_seconds", "gauge",
         "Each copy has every commit that is older than this.");
    if (r.confirmed_us == 0) {
        put(&out, "marmot_follower_age_seconds +Inf\n");
    } else {
        put(&out, "marmot_follower_age_seconds %.6f\n",
            (double)(clock_boot_us() - r.confirmed_us) / 1e6);
    }
    head(&out, "marmot_follower_oldest", "gauge",
         "Names the oldest copy, unless all are equally fresh; always 1.");
    if (r.database[0] != '\0') {
        put(&out, "marmot_follower_oldest{db=\"%s\"} 1\n", r.database);
    }
    put_number(&out, "marmot_follower_databases", "gauge",
               "Databases that the source has named.", r.databases);
    put_number(&out, "marmot_follower_connected", "gauge",
               "1 if the follower is connected to a source.", r.source[0] != 0);
    put_number(&out, "marmot_follower_txid", "gauge",
               "The last transaction in the oldest copy, or 0.", r.txid);
    put_number(&out, "marmot_follower_sweeps_total", "counter",
               "Times that the follower has compared and fetched pages.",
               r.sweeps);
    put_number(&out, "marmot_follower_unchecked_pages", "gauge",
               "Pages that the current comparisons have left.",
               r.unchecked_pages);
    put_number(&out, "marmot_followers", "gauge",
               "Followers that this relay serves.", r.followers);
    return answer_text(c, MHD_HTTP_OK, "text/plain; version=0.0.4", &out);
}

/* The parameters are the library's.
 * NOLINTNEXTLINE(readability-function-size) */
static enum MHD_Result on_request(void *monitor, struct MHD_Connection *c,
                                  const char *path, const char *method,
                                  const char *version, const char *body,
                                  size_t *body_len, void **state)
{
    (void)version, (void)body, (void)state;
    *body_len = 0;
    if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 &&
        strcmp(method, MHD_HTTP_METHOD_HEAD) != 0) {
        return answer_not_allowed(c, "GET, HEAD");
    }
    if (strcmp(path, "/health") == 0) {
        return serve_health(monitor, c);
    }
    return strcmp(path, "/metrics") == 0
               ? serve_metrics(monitor, c)
               : answer_error(c, MHD_HTTP_NOT_FOUND,
                              "a follower serves only /health and /metrics");
}

int follower_monitor_start(const char *bind, void (*hurry)(void *data),
                           void *data, struct follower_monitor **out, char *why,
                           size_t size)
{
    int fds[LISTEN_MAX], rv = 0;
    int count = listen_open("bind-monitor", bind, fds, why, size);
    struct follower_monitor *m;

    if (count < 0) {
        return count;
    }
    m = must_alloc(sizeof *m);
    m->hurry = hurry;
    m->data = data;
    pthread_mutex_init(&m->mutex, NULL);
    for (int i = 0; i < count; i++) {
        m->daemons[i] = MHD_start_daemon(
            MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION, 0,
            NULL, NULL, on_request, m, MHD_OPTION_LISTEN_SOCKET, fds[i],
            MHD_OPTION_CONNECTION_LIMIT, CLIENTS_MAX,
            MHD_OPTION_CONNECTION_TIMEOUT, IDLE_SECONDS, MHD_OPTION_END);
        rv = m->daemons[i] == NULL ? ERR_IO : rv;
    }
    if (rv != 0) {
        snprintf(why, size, "-bind-monitor %s: the HTTP library does not start",
                 bind);
        follower_monitor_stop(m);
        return rv;
    }
    *out = m;
    return 0;
}

void follower_monitor_stop(struct follower_monitor *m)
{
    for (unsigned i = 0; i < LISTEN_MAX; i++) {
        if (m->daemons[i] != NULL) {
            MHD_stop_daemon(m->daemons[i]);
        }
    }
    pthread_mutex_destroy(&m->mutex);
    free(m);
}
