#include "cli/follow/follow.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/new_file.h"
#include "base/path.h"
#include "cli/cli.h"
#include "cli/internal.h"
#include "cli/table.h"
#include "follow/token_text.h"
#include "wire/ids.h"

/* Percent-encoding can triple the addresses. */
#define PATH_BYTES (3 * FOLLOWER_TOKEN_TEXT_BYTES)

static bool check_sources(const struct call *c)
{
    const char *from = call_value(c, "from");
    struct follower_sources sources;

    if (from != NULL && !follower_sources_parse(from, &sources)) {
        cli_fail("-from must be 1 to %u HOST:PORT, with commas",
                 FOLLOWER_SOURCES_MAX);
        return false;
    }
    return true;
}

int follower_command(const struct call *c)
{
    for (int i = 0; i < c->argc; i++) {
        if (strstr(c->argv[i], FOLLOWER_TOKEN_PREFIX "1/") != NULL) {
            cli_fail(
                "every user can read a command line, so the token must be in a "
                "file. Revoke this token, and run: marmot follow TOKEN-FILE "
                "FILE");
            return 2;
        }
    }
    return check_sources(c) ? c->node->follow(c) : 2;
}

static void print_tokens(const json_t *answer)
{
    const json_t *tokens = json_object_get(answer, "tokens");
    struct table t;
    char room[32];

    table_init(&t, "LABEL DATABASE STATE");
    for (size_t i = 0; i < json_array_size(tokens); i++) {
        table_add(&t, show_text(json_array_get(tokens, i), "label", room));
        table_add(&t, show_text(json_array_get(tokens, i), "database", room));
        table_add(&t, show_text(json_array_get(tokens, i), "state", room));
    }
    table_print(&t, stdout);
}

static void print_revoked(const json_t *answer)
{
    char room[32];

    printf("%s: revoked. Its followers are disconnected within 5 seconds\n",
           show_text(answer, "revoked", room));
}

static void print_token(const json_t *answer)
{
    char room[32];

    puts(show_text(answer, "token", room));
}

/* Takes `answer`, which is NULL if the request has failed. */
static int show(const struct call *c, json_t *answer,
                void (*print)(const json_t *answer))
{
    if (answer == NULL) {
        return 1;
    }
    if (c->json) {
        show_json(answer);
    } else {
        print(answer);
    }
    json_decref(answer);
    return 0;
}

/* Returns 0 if `file` is empty or has a token, -EEXIST, or another -errno. */
static int check_replaceable(const char *file, const struct stat *st)
{
    char text[FOLLOWER_TOKEN_TEXT_BYTES];
    ssize_t len = S_ISREG(st->st_mode) ? file_read_text(file, text, sizeof text)
                                       : -EEXIST;

    if (len <= 0) {
        return (int)len;
    }
    return strstr(text, FOLLOWER_TOKEN_PREFIX) != NULL ? 0 : -EEXIST;
}

/* The follower must still be able to read a file that root has replaced. But in
 * a directory like /tmp, any user can have created the old file. */
static void keep_owner(FILE *out, const char *file, const struct stat *old)
{
    char directory[PATH_MAX];
    struct stat st;

    if (stat(path_directory(file, directory), &st) == 0 &&
        (st.st_mode & S_IWOTH) == 0) {
        (void)!fchown(fileno(out), old->st_uid, old->st_gid);
    }
}

/* Returns NULL after it has printed the reason. */
static FILE *begin_token_file(const char *file)
{
    struct stat st;
    bool exists = lstat(file, &st) == 0;
    int rv = exists ? check_replaceable(file, &st) : 0;
    FILE *out = rv == 0 ? new_file_begin_private(file) : NULL;

    if (rv == -EEXIST) {
        cli_fail("%s exists, and is not a token file. Give -o another path",
                 file);
    } else if (out == NULL) {
        cli_fail("cannot write %s: %s. Give -o another path", file,
                 err_str(rv != 0 ? rv : -errno));
    } else if (exists) {
        keep_owner(out, file, &st);
    }
    return out;
}

static void print_saved(const json_t *answer)
{
    char room[32];

    printf("%s: the token is saved\n", show_text(answer, "label", room));
}

/* The new file is opened first, so that a wrong path uses up no label. */
static int create_in_file(const struct call *c, const char *request,
                          const char *file)
{
    FILE *out = begin_token_file(file);
    json_t *answer = out != NULL ? http_post(c, request) : NULL;
    char room[32];
    int rv;

    if (answer == NULL) {
        if (out != NULL) {
            new_file_cancel(out, file);
        }
        return 1;
    }
    fprintf(out, "%s\n", show_text(answer, "token", room));
    rv = new_file_end(out, file);
    if (rv != 0) {
        json_decref(answer);
        return cli_fail(
            "cannot write %s: %s. Run marmot follow-token -revoke %s, and then "
            "create the token again",
            file, err_str(rv), c->argv[0]);
    }
    json_object_del(answer, "token");
    return show(c, answer, print_saved);
}

static int create(const struct call *c)
{
    const char *from = call_value(c, "from");
    char path[PATH_BYTES];
    char *at = path + snprintf(path, sizeof path,
                               "/follow-tokens/create/%s?%s=%s%s", c->argv[0],
                               call_has(c, "by-name") ? "by_name" : "database",
                               c->argv[1], from ? "&from=" : "");

    for (; from != NULL && *from != '\0'; from++) {
        at += snprintf(at, 4, "%%%02X", (unsigned char)*from);
    }
    if (call_has(c, "o")) {
        return create_in_file(c, path, call_value(c, "o"));
    }
    return show(c, http_post(c, path), print_token);
}

int follower_token_command(const struct call *c)
{
    const char *revoked = call_value(c, "revoke");
    const char *label = c->argc == 2 ? c->argv[0] : revoked;
    char path[FOLLOWER_LABEL_MAX + 32];

    if (c->argc == 1 ||
        ((call_has(c, "o") || call_has(c, "by-name")) && c->argc != 2) ||
        call_has(c, "list") + (revoked != NULL) + (c->argc == 2) != 1) {
        cli_fail(
            "usage: marmot follow-token [-o FILE] [-by-name] LABEL DB, marmot "
            "follow-token -revoke "
            "LABEL, or marmot follow-token -list");
        return 2;
    }
    if (label == NULL) {
        return show(c, http_get(c, "/follow-tokens", false), print_tokens);
    }
    if (!follower_label_valid(label) ||
        (revoked == NULL && !db_name_valid(c->argv[1]))) {
        cli_fail(
            "a label has 1 to %d, and a database's name 1 to %d, of the "
            "characters A-Z a-z 0-9 . _ -",
            FOLLOWER_LABEL_MAX, DB_NAME_MAX);
        return 2;
    }
    if (revoked == NULL) {
        return check_sources(c) ? create(c) : 2;
    }
    snprintf(path, sizeof path, "/follow-tokens/revoke/%s", label);
    return show(c, http_post(c, path), print_revoked);
}
