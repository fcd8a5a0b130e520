/* The text of a follower's token, a list of sources, and a list of names: what
 * is accepted can be written as a token and read again. */
#include "follow/token_text.h"
#include "tests/fuzz/fuzz.h"
#include "wire/ids.h"

static void check_round_trip(const struct follower_token *token,
                             const struct follower_sources *sources)
{
    char text[FOLLOWER_TOKEN_TEXT_BYTES], database[DB_NAME_MAX + 1];
    bool is_for_one = db_name_valid(token->names);
    struct follower_sources same_sources;
    struct follower_token same;

    follower_token_format(token, sources, text);
    CHECK(follower_token_parse(text, &same, database, &same_sources) == NULL);
    CHECK(same.id == token->id && same_sources.count == sources->count);
    CHECK(memcmp(same.key, token->key, sizeof same.key) == 0);
    CHECK(strcmp(database, is_for_one ? token->names : "") == 0);
    CHECK(strcmp(same.label, is_for_one ? "" : token->label) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup((const char *)data, size), database[DB_NAME_MAX + 1];
    struct follower_token token = {.id = 1, .label = "edge", .names = "shop"};
    struct follower_sources sources = {.count = 1, .address = {"db1:8612"}};

    if (follower_names_valid(text)) {
        memcpy(token.names, text, strlen(text) + 1);
        check_round_trip(&token, &sources);
    }
    if (follower_sources_parse(text, &sources)) {
        check_round_trip(&token, &sources);
    }
    if (follower_token_parse(text, &token, database, &sources) == NULL) {
        if (database[0] != '\0') {
            memcpy(token.names, database, sizeof database);
        }
        check_round_trip(&token, &sources);
    }
    free(text);
    return 0;
}
