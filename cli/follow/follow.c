#include "cli/follow/follow.h"

#include <stdio.h>
#include <string.h>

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

    table_init(&t, "LABEL DATABASE");
    for (size_t i = 0; i < json_array_size(tokens); i++) {
        table_add(&t, show_text(json_array_get(tokens, i), "label", room));
        table_add(&t, show_text(json_array_get(tokens, i), "database", room));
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

static int create(const struct call *c)
{
    const char *from = call_value(c, "from");
    char path[PATH_BYTES];
    char *at = path + snprintf(path, sizeof path,
                               "/follow-tokens/create/%s?database=%s%s",
                               c->argv[0], c->argv[1], from ? "&from=" : "");

    for (; from != NULL && *from != '\0'; from++) {
        at += snprintf(at, 4, "%%%02X", (unsigned char)*from);
    }
    return show(c, http_post(c, path), print_token);
}

int follower_token_command(const struct call *c)
{
    const char *revoked = call_value(c, "revoke");
    const char *label = c->argc == 2 ? c->argv[0] : revoked;
    char path[FOLLOWER_LABEL_MAX + 32];

    if (c->argc == 1 ||
        call_has(c, "list") + (revoked != NULL) + (c->argc == 2) != 1) {
        cli_fail(
            "usage: marmot follow-token LABEL DB, marmot follow-token -revoke "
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
