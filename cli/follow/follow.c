#include "cli/follow/follow.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/file_io.h"
#include "base/new_file.h"
#include "base/path.h"
#include "cli/cli.h"
#include "cli/database_label.h"
#include "cli/internal.h"
#include "cli/table.h"
#include "follow/token_text.h"
#include "wire/ids.h"

/* Percent-encoding can triple the names and the addresses. */
#define PATH_BYTES (3 * (FOLLOWER_TOKEN_TEXT_BYTES + FOLLOWER_NAMES_BYTES))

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

/* The follower itself must be able to read and write the copies. */
static bool check_mode(const struct call *c)
{
    const char *mode = call_value(c, "mode");

    if (mode != NULL &&
        fnmatch("6[0246][0246]", mode + (mode[0] == '0'), 0) != 0) {
        cli_fail("-mode must be an octal mode like 600, 640 or 644");
        return false;
    }
    return true;
}

int follower_command(const struct call *c)
{
    for (int i = 0; i < c->argc; i++) {
        if (fnmatch("*" FOLLOWER_TOKEN_PREFIX "[12]/*/*/*/*/*", c->argv[i],
                    0) == 0) {
            cli_fail(
                "every user can read a command line, so the token must be in a "
                "file. Revoke this token, and run: marmot follow TOKEN-FILE "
                "FILE");
            return 2;
        }
    }
    return check_sources(c) && check_mode(c) ? c->node->follow(c) : 2;
}

static void print_tokens(const json_t *answer)
{
    const json_t *tokens = json_object_get(answer, "tokens");
    struct table t;
    char room[32];

    table_init(&t, "LABEL DATABASE STATE");
    for (size_t i = 0; i < json_array_size(tokens); i++) {
        table_add(&t, show_text(json_array_get(tokens, i), "label", room));
        table_add(&t, database_label(show_text(json_array_get(tokens, i),
                                               "database", room)));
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

static char *put_encoded(char *at, const char *text)
{
    for (; *text != '\0'; text++) {
        at += snprintf(at, 4, "%%%02X", (unsigned char)*text);
    }
    return at;
}

/* Returns false after a message. */
static bool join_names(const struct call *c, char out[FOLLOWER_NAMES_BYTES])
{
    size_t len = 0;

    for (int i = 1; i < c->argc && len < FOLLOWER_NAMES_BYTES; i++) {
        if (strchr(c->argv[i], '\n') != NULL ||
            !follower_names_valid(c->argv[i])) {
            cli_fail(
                "%s is neither a database's name nor a pattern. marmot list "
                "shows the names. A pattern has a *, ? or [, and is relative "
                "to -db-dir",
                c->argv[i]);
            return false;
        }
        len += (size_t)snprintf(out + len, FOLLOWER_NAMES_BYTES - len, "%s%s",
                                i == 1 ? "" : "\n", c->argv[i]);
    }
    if (len >= FOLLOWER_NAMES_BYTES || !follower_names_valid(out)) {
        cli_fail(
            "a token has at most %u names or patterns, of %d bytes in all. Use "
            "a pattern, and put it in quotes so that the shell keeps it",
            FOLLOWER_NAMES_MAX, FOLLOWER_NAMES_BYTES - 1);
        return false;
    }
    return true;
}

static int create(const struct call *c)
{
    const char *from = call_value(c, "from");
    char path[PATH_BYTES], names[FOLLOWER_NAMES_BYTES];
    char *at = path + snprintf(path, sizeof path,
                               "/follow-tokens/create/%s?%s=", c->argv[0],
                               call_has(c, "by-name") ? "by_name" : "database");

    if (!check_sources(c) || !join_names(c, names)) {
        return 2;
    }
    at = put_encoded(at, names);
    if (from != NULL) {
        put_encoded(stpcpy(at, "&from="), from);
    }
    if (call_has(c, "o")) {
        return create_in_file(c, path, call_value(c, "o"));
    }
    return show(c, http_post(c, path), print_token);
}

int follower_token_command(const struct call *c)
{
    const char *revoked = call_value(c, "revoke");
    const char *label = c->argc > 0 ? c->argv[0] : revoked;
    char path[FOLLOWER_LABEL_MAX + 32];

    if (c->argc == 1 ||
        ((call_has(c, "o") || call_has(c, "by-name")) && c->argc == 0) ||
        call_has(c, "list") + (revoked != NULL) + (c->argc > 0) != 1) {
        cli_fail(
            "usage: marmot follow-token [-o FILE] [-by-name] LABEL DB..., "
            "marmot follow-token -revoke LABEL, or marmot follow-token -list");
        return 2;
    }
    if (label == NULL) {
        return show(c, http_get(c, "/follow-tokens", false), print_tokens);
    }
    if (!follower_label_valid(label)) {
        cli_fail("a label has 1 to %d of the characters A-Z a-z 0-9 . _ -",
                 FOLLOWER_LABEL_MAX);
        return 2;
    }
    if (revoked == NULL) {
        return create(c);
    }
    snprintf(path, sizeof path, "/follow-tokens/revoke/%s", label);
    return show(c, http_post(c, path), print_revoked);
}
