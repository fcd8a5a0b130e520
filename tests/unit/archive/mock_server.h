/* An HTTP server on loopback that stands in for S3 and for credential services.
 * Header only; include it in one file of a test. */
#ifndef TESTS_UNIT_ARCHIVE_MOCK_SERVER_H
#define TESTS_UNIT_ARCHIVE_MOCK_SERVER_H

#include <microhttpd.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sched.h>
#include <stdbool.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/buf.h"
#include "tests/unit/folder.h"

struct mock_request {
    struct MHD_Connection *connection;
    const char *method, *path, *body;
    size_t len;
};

struct mock_answer {
    unsigned status; /* 0 closes the connection without an answer. */
    const char *body;
    size_t len; /* If it is 0, the body is a string. */
};

/* The test defines this function. It runs in the server's thread. */
static struct mock_answer mock_serve(const struct mock_request *r);

static struct MHD_Daemon *mock_daemon;
static char mock_url[64];

static inline bool same(const char *a, const char *b)
{
    return a != NULL && strcmp(a, b) == 0;
}

static inline const char *mock_header(const struct mock_request *r,
                                      const char *name)
{
    return MHD_lookup_connection_value(r->connection, MHD_HEADER_KIND, name);
}

static inline bool mock_has_parameter(const struct mock_request *r,
                                      const char *name)
{
    return MHD_lookup_connection_value(r->connection, MHD_GET_ARGUMENT_KIND,
                                       name) != NULL;
}

static inline struct mock_answer mock_text(unsigned status, const char *body)
{
    return (struct mock_answer){.status = status, .body = body};
}

#define MOCK_ERROR(status, code) \
    mock_text(status, "<Error><Code>" code "</Code></Error>")

static enum MHD_Result mock_send(struct MHD_Connection *connection,
                                 struct mock_answer a)
{
    struct MHD_Response *response;
    enum MHD_Result result;

    if (a.status == 0) {
        return MHD_NO;
    }
    response =
        MHD_create_response_from_buffer(a.len != 0 ? a.len : strlen(a.body),
                                        (void *)a.body, MHD_RESPMEM_MUST_COPY);
    MHD_add_response_header(response, "ETag", "\"opaque\"");
    result = MHD_queue_response(connection, a.status, response);
    MHD_destroy_response(response);
    return result;
}

/* NOLINTNEXTLINE(readability-function-size): libmicrohttpd calls it so. */
static enum MHD_Result mock_on_request(void *arg,
                                       struct MHD_Connection *connection,
                                       const char *path, const char *method,
                                       const char *version, const char *bytes,
                                       size_t *len, void **state)
{
    struct buf *body = *state;
    enum MHD_Result result;

    (void)arg, (void)version;
    if (body == NULL) {
        *state = body = malloc(sizeof *body);
        buf_init(body, 1u << 30);
        return MHD_YES;
    }
    if (*len > 0) {
        (void)buf_append(body, bytes, *len);
        *len = 0;
        return MHD_YES;
    }
    (void)buf_append(body, "", 1);
    result =
        mock_send(connection, mock_serve(&(struct mock_request){
                                  connection, method, path,
                                  (const char *)body->data, body->len - 1}));
    buf_close(body);
    free(body);
    return result;
}

/* Leaves the process only a loopback interface, if it has the privilege. */
static void mock_isolate_network(void)
{
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};

    if (unshare(CLONE_NEWNET) == 0) {
        int fd = socket(AF_INET, SOCK_DGRAM, 0);
        assert_int_equal(ioctl(fd, SIOCSIFFLAGS, &loopback), 0);
        close(fd);
    }
}

/* Removes all S3 settings, and directs every endpoint to the mock. */
static void mock_reset_environment(void)
{
    for (char **at = environ; *at != NULL;) {
        char name[256];
        if (strncmp(*at, "AWS_", 4) != 0) {
            at++;
            continue;
        }
        snprintf(name, sizeof name, "%.*s", (int)strcspn(*at, "="), *at);
        unsetenv(name);
        at = environ;
    }
    setenv("no_proxy", "*", 1);
    setenv("AWS_ENDPOINT_URL", mock_url, 1);
    setenv("AWS_ENDPOINT_URL_STS", mock_url, 1);
    setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", mock_url, 1);
}

static int mock_start(void **state)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};

    (void)state;
    mock_isolate_network();
    mock_daemon = MHD_start_daemon(
        MHD_USE_INTERNAL_POLLING_THREAD, 0, NULL, NULL, mock_on_request, NULL,
        MHD_OPTION_SOCK_ADDR, &address, MHD_OPTION_END);
    assert_non_null(mock_daemon);
    snprintf(mock_url, sizeof mock_url, "http://127.0.0.1:%u",
             MHD_get_daemon_info(mock_daemon, MHD_DAEMON_INFO_BIND_PORT)->port);
    return 0;
}

static int mock_stop(void **state)
{
    (void)state;
    MHD_stop_daemon(mock_daemon);
    return 0;
}

#endif
