/* upstream.h has the states. Every failure passes through
 * follower_upstream_fail(), which names the source and the remedy, and
 * schedules the next attempt. */
#include "node/follow/upstream.h"

#include <netdb.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/log.h"
#include "follow/source.h"
#include "node/follow/packets.h"

#define WAIT_MS_MIN 20u
#define WAIT_MS_MAX 4000u
#define TICK_MS 1000u
/* The follower never waits longer for a byte than the source does. */
#define QUIET_MS_MAX (FOLLOWER_STALL_US / 1000 - FOLLOWER_SILENCE_MS)
#define TOKEN_FILE_BYTES_MAX (2 * FOLLOWER_TOKEN_TEXT_BYTES)
#define WHY_BYTES 1024

static unsigned random_number(void)
{
    unsigned number = 0;

    (void)!getrandom(&number, sizeof number, 0);
    return number;
}

/* ---- the token ----------------------------------------------------------- */

/* `why` does not contain the path. The token changes only if it `takes` it. */
static int read_token(struct follower_upstream *u, bool takes, char *why,
                      size_t size)
{
    char text[TOKEN_FILE_BYTES_MAX], database[sizeof u->database];
    struct follower_sources sources;
    struct follower_token token;
    const char *defect;
    int rv = (int)file_read_text(u->token_path, text, sizeof text);

    if (rv < 0) {
        snprintf(why, size,
                 "cannot read the token: %s. Save the output of marmot "
                 "follow-token in this file, and let the follower's user read "
                 "it",
                 err_str(rv));
        return rv;
    }
    defect = follower_token_parse(text, &token, database, &sources);
    if (defect == NULL && database[0] == '\0' && !u->takes_many) {
        defect =
            "the token is for several databases. Follow them with marmot "
            "follow -dir TOKEN-FILE DIRECTORY";
    }
    if (defect != NULL) {
        snprintf(why, size, "%s", defect);
        return ERR_CORRUPT;
    }
    if (u->from != NULL) {
        follower_sources_parse(u->from, &sources);
    }
    u->file_token_id = token.id;
    if (takes) {
        u->token = token;
        u->given = sources;
        strcpy(u->database, database);
    }
    return 0;
}

/* Logs each new defect of the file. The previous token then stays in use. */
static void reread_token(struct follower_upstream *u, bool takes)
{
    char why[sizeof u->token_defect] = "";

    if (u->can_reread && read_token(u, takes, why, sizeof why) != 0 &&
        strcmp(why, u->token_defect) != 0) {
        log_warn("token_unusable", "path=%s why=\"%s\"", u->token_path, why);
    }
    memcpy(u->token_defect, why, sizeof why);
}

int follower_upstream_open(struct follower_upstream *u, const char *token_path,
                           const char *from, bool takes_many, char *why,
                           size_t size)
{
    struct stat st;
    int rv;

    memset(u, 0, sizeof *u);
    u->token_path = token_path;
    u->can_reread = stat(token_path, &st) == 0 && S_ISREG(st.st_mode);
    u->from = from;
    u->takes_many = takes_many;
    u->attempts = random_number();
    rv = read_token(u, true, u->token_defect, sizeof u->token_defect);
    if (rv != 0) {
        snprintf(why, size, "%s: %s", token_path, u->token_defect);
    }
    return rv;
}

const char *follower_upstream_title(const struct follower_upstream *u)
{
    return u->database[0] != '\0' ? u->database : u->token.label;
}

/* ---- failures ------------------------------------------------------------ */

unsigned follower_upstream_index(const struct follower_upstream *u)
{
    return u->attempts % u->sources.count;
}

static void end_attempt(struct follower_upstream *u)
{
    if (u->lookup != NULL) {
        detached_forget(u->lookup);
    }
    if (u->conn != NULL) {
        conn_close(u->conn);
    }
    secrets_close(u->secrets);
    u->lookup = NULL;
    u->conn = NULL;
    u->conns.secrets = u->secrets = NULL;
}

static void on_timer(uv_timer_t *timer);

void follower_upstream_succeeded(struct follower_upstream *u)
{
    backoff_reset(&u->backoff_ms);
}

void follower_upstream_fail(struct follower_upstream *u, const char *what,
                            const char *remedy)
{
    uint64_t ms = backoff_next(&u->backoff_ms, WAIT_MS_MIN, WAIT_MS_MAX);
    bool has_defect = u->token_defect[0] != '\0';
    char why[WHY_BYTES];

    /* The unusable file may have the very token or address that is needed. */
    snprintf(why, sizeof why, "cannot follow %s from %s: %s. %s%s",
             follower_upstream_title(u),
             u->sources.address[follower_upstream_index(u)], what,
             has_defect ? "The token file is unusable: " : "",
             has_defect ? u->token_defect : remedy);
    end_attempt(u);
    uv_timer_start(&u->timer, on_timer, ms - random_number() % (ms / 2), 0);
    u->events.failed(u->events.data, why);
}

static void fail_to_reach(struct follower_upstream *u, const char *what)
{
    follower_upstream_fail(
        u, what,
        "Check that the source runs with -bind-follow and that this host can "
        "reach it, or name other sources with -from");
}

#define NEW_TOKEN                                                             \
    "Create a token with marmot follow-token, and save it in the follower's " \
    "token file"

static void take_refusal(struct follower_upstream *u, uint64_t why)
{
    static const struct {
        const char *what, *remedy;
    } texts[] = {[FOLLOWER_REVOKED] = {"the token has been revoked", NEW_TOKEN},
                 [FOLLOWER_SOURCE_FULL] =
                     {"the source has reached its limit of followers",
                      "Add a source or a relay"},
                 [FOLLOWER_NO_MAJORITY] =
                     {"the source cannot confirm that its copy is current",
                      "Check marmot status there, or the /health of a relay"},
                 [FOLLOWER_BAD_REQUEST] = {
                     "the source does not understand this follower",
                     FOLLOWER_SAME_VERSION}};

    if (why < FOLLOWER_REVOKED || why > FOLLOWER_BAD_REQUEST) {
        why = FOLLOWER_BAD_REQUEST;
    }
    if (why == FOLLOWER_REVOKED) {
        u->events.revoked(u->events.data);
    }
    follower_upstream_fail(u, texts[why].what, texts[why].remedy);
}

/* ---- the connection ------------------------------------------------------ */

/* TCP can pause for seconds on a congested link, and a new connection would
 * lose the incomplete answer. So each tick in which the answer makes progress
 * lets the source be silent for one tick longer. */
static void on_tick(uv_timer_t *timer)
{
    struct follower_upstream *u = timer->data;

    reread_token(u, false);
    if (u->token_defect[0] == '\0' && u->file_token_id != u->token.id) {
        follower_upstream_fail(u, "the token file has another token",
                               "The follower connects again with that token");
        return;
    }
    if (u->conn->received_bytes > u->seen_bytes) {
        u->seen_bytes = u->conn->received_bytes;
        conn_allow_quiet(u->conn,
                         MIN(u->conn->quiet_ms + TICK_MS, QUIET_MS_MAX));
    }
}

static void on_connected(struct conn *conn)
{
    struct follower_upstream *u = conn->set->data;

    conn_become(conn, CONN_UP);
    u->seen_bytes = conn->received_bytes;
    uv_timer_start(&u->timer, on_tick, TICK_MS, TICK_MS);
    /* The source's deadline for the handshake ends with the first message,
     * which must therefore be short and have its own TLS record. */
    follower_packet_send(u->conn,
                         &(struct follower_message){.type = FOLLOWER_ASK});
    conn_set_flush(&u->conns);
    if (u->conn != NULL) {
        u->events.connected(u->events.data);
    }
}

static void on_packet(struct conn *conn, const struct packet *packet)
{
    struct follower_upstream *u = conn->set->data;
    struct follower_message m;
    int rv = follower_packet_is_message(packet)
                 ? follower_message_decode(packet->payload, packet->len, &m)
                 : ERR_CORRUPT;

    u->seen_bytes = conn->received_bytes;
    conn_allow_quiet(conn, 0);
    if (rv == ERR_VERSION) {
        follower_upstream_fail(
            u, "the source has another version of Marmot",
            "Upgrade the members first, then the relays, and then the "
            "other followers");
    } else if (rv != 0) {
        follower_upstream_fail(u, "the source has sent an unknown message",
                               FOLLOWER_SAME_VERSION);
    } else if (m.type == FOLLOWER_REFUSED) {
        take_refusal(u, m.number);
    } else {
        u->events.message(u->events.data, &m);
    }
}

static void on_lost(struct conn *conn, int code, const char *why)
{
    struct follower_upstream *u = conn->set->data;

    if (code == ERR_MISMATCH && !secure_is_up(conn->secure)) {
        follower_upstream_fail(
            u,
            "the source does not accept the token. It is revoked or from "
            "another cluster, or the port is not that of -bind-follow",
            NEW_TOKEN);
    } else {
        fail_to_reach(u, code == UV_EOF ? "the connection was closed" : why);
    }
}

static void on_freed(struct conn_set *set)
{
    if (set->count == 0) {
        buf_close(&set->raw);
    }
}

static void dial(struct follower_upstream *u, const struct sockaddr_storage *to)
{
    struct key key;
    int rv;

    follower_key_of(&u->token, &key);
    rv = secrets_open_key(&key, &u->secrets);
    u->conns.secrets = u->secrets;
    if (rv == 0) {
        rv = conn_dial(&u->conns, to, FOLLOWER_SILENCE_MS, false, &u->conn);
    }
    if (rv != 0) {
        fail_to_reach(u, err_str(rv));
    }
}

static void on_resolved(void *data, int status,
                        const struct sockaddr_storage *found, unsigned count)
{
    struct follower_upstream *u = data;

    u->lookup = NULL;
    if (count == 0) {
        fail_to_reach(u, gai_strerror(status));
    } else {
        dial(u, &found[u->attempts / u->sources.count % count]);
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct follower_upstream *u = timer->data;
    struct sockaddr_storage literal;
    struct address address;
    int rv;

    reread_token(u, true);
    u->sources = u->given;
    if (u->from == NULL) {
        u->events.add_sources(u->events.data, u->token.id, &u->sources);
    }
    u->attempts++;
    rv =
        address_parse(u->sources.address[follower_upstream_index(u)], &address);
    if (rv == 0 && address_literal(&address, &literal) == 0) {
        dial(u, &literal);
        return;
    }
    if (rv == 0) {
        rv = lookup_start(timer->loop, &address, on_resolved, u, &u->lookup);
    }
    if (rv != 0) {
        fail_to_reach(u, err_str(rv));
    }
}

void follower_upstream_send(struct follower_upstream *u,
                            const struct follower_message *m)
{
    follower_packet_send(u->conn, m);
}

static void on_flush(uv_prepare_t *flush)
{
    conn_set_flush(flush->data);
}

void follower_upstream_start(struct follower_upstream *u, uv_loop_t *loop,
                             const struct follower_upstream_events *events)
{
    static const struct conn_events conn_events = {on_connected, on_packet,
                                                   on_lost};

    u->events = *events;
    u->conns = (struct conn_set){.loop = loop,
                                 .data = u,
                                 .events = &conn_events,
                                 .timing.dead_ms = FOLLOWER_SILENCE_MS,
                                 .gone = on_freed};
    buf_init(&u->conns.raw, CONN_READ_BYTES);
    list_init(&u->conns.all);
    list_init(&u->conns.unsent);
    uv_idle_init(loop, &u->conns.awake);
    uv_prepare_init(loop, &u->flush);
    u->flush.data = &u->conns;
    uv_prepare_start(&u->flush, on_flush);
    uv_timer_init(loop, &u->timer);
    u->timer.data = u;
    uv_timer_start(&u->timer, on_timer, 0, 0);
}

void follower_upstream_stop(struct follower_upstream *u)
{
    end_attempt(u);
    uv_close((uv_handle_t *)&u->timer, NULL);
    uv_close((uv_handle_t *)&u->flush, NULL);
    uv_close((uv_handle_t *)&u->conns.awake, NULL);
}
