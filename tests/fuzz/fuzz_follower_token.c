/* The text of a follower's token, and a list of sources: what is accepted can
 * be written as a token and read again. */
#include "follow/token_text.h"
#include "tests/fuzz/fuzz.h"

static void check_round_trip(const struct follower_token *token,
                             const struct follower_sources *sources)
{
    char text[FOLLOWER_TOKEN_TEXT_BYTES];
    struct follower_sources same_sources;
    struct follower_token same;

    follower_token_format(token, sources, text);
    CHECK(follower_token_parse(text, &same, &same_sources) == NULL);
    CHECK(same.id == token->id && same_sources.count == sources->count);
    CHECK(memcmp(same.key, token->key, sizeof same.key) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup((const char *)data, size);
    struct follower_token token = {.id = 1, .database = "shop"};
    struct follower_sources sources;

    if (follower_sources_parse(text, &sources) ||
        follower_token_parse(text, &token, &sources) == NULL) {
        check_round_trip(&token, &sources);
    }
    free(text);
    return 0;
}
