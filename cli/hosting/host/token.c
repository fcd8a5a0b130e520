#include "cli/hosting/host/token.h"

#include <ctype.h>
#include <inttypes.h>
#include <jansson.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "hosting/systemd/system.h"

#define KIND "marmot-token-"
#define PREFIX KIND "1."
/* A version that knows no names must refuse the token of a named node. */
#define NAMED_PREFIX KIND "2."
#define CHECK_DIGITS 8

static void check_of(const char *body, size_t len, char out[CHECK_DIGITS + 1])
{
    snprintf(out, CHECK_DIGITS + 1, "%08" PRIx32,
             (uint32_t)XXH3_64bits(body, len));
}

char *token_encode(const struct token_content *t)
{
    json_t *document =
        json_pack("{s:s, s:s, s:s, s:s*, s:s*}", "settings", t->settings,
                  "secret", t->secret, "user", t->user, "archive_keys",
                  t->archive_keys, "name", t->name);
    char *json = json_dumps(document, JSON_COMPACT), *body, *token;
    char check[CHECK_DIGITS + 1];
    size_t len;

    json_decref(document);
    if (json == NULL) {
        return NULL;
    }
    len = strlen(json);
    body = must_alloc(len / 3 * 4 + 5);
    EVP_EncodeBlock((unsigned char *)body, (unsigned char *)json, (int)len);
    check_of(body, strlen(body), check);
    token = system_format("%s%s.%s", t->name != NULL ? NAMED_PREFIX : PREFIX,
                          body, check);
    free(body);
    free(json);
    return token;
}

static char *without_blanks(const char *text)
{
    char *out = must_alloc(strlen(text) + 1), *end = out;

    for (; *text != '\0'; text++) {
        if (!isspace((unsigned char)*text)) {
            *end++ = *text;
        }
    }
    return out;
}

static char *copy_of(const char *text)
{
    return text != NULL ? system_format("%s", text) : NULL;
}

static bool decode_body(const char *body, size_t len, bool is_named,
                        struct token_content *out)
{
    const char *settings, *secret, *user, *keys = NULL, *name = NULL;
    char *json = must_alloc(len + 1);
    json_t *document =
        EVP_DecodeBlock((unsigned char *)json, (const unsigned char *)body,
                        (int)len) > 0
            ? json_loads(json, 0, NULL)
            : NULL;
    bool valid = json_unpack(document, "{s:s, s:s, s:s, s?s, s?s}", "settings",
                             &settings, "secret", &secret, "user", &user,
                             "archive_keys", &keys, "name", &name) == 0 &&
                 (name != NULL) == is_named;

    if (valid) {
        *out =
            (struct token_content){copy_of(settings), copy_of(secret),
                                   copy_of(user), copy_of(keys), copy_of(name)};
    }
    json_decref(document);
    free(json);
    return valid;
}

static const char *decode_word(const char *word, struct token_content *out)
{
    static const char damaged[] =
        "the token is incomplete or damaged. Copy the whole line again; "
        "marmot token prints it on any host of the cluster";
    const char *start = strstr(word, KIND), *body, *dot;
    char check[CHECK_DIGITS + 1];
    bool is_named;

    if (start == NULL) {
        return "this is not a token. A token begins with " KIND
               ", and marmot token prints it on any host of the cluster";
    }
    is_named = strncmp(start, NAMED_PREFIX, strlen(NAMED_PREFIX)) == 0;
    if (!is_named && strncmp(start, PREFIX, strlen(PREFIX)) != 0) {
        return strchr(start, '.') == NULL
                   ? damaged
                   : "the token is from a newer version of Marmot. Use that "
                     "version on this host too";
    }
    body = start + strlen(PREFIX);
    dot = body + strcspn(body, ".");
    check_of(body, (size_t)(dot - body), check);
    return *dot == '.' && strncmp(dot + 1, check, CHECK_DIGITS) == 0 &&
                   decode_body(body, (size_t)(dot - body), is_named, out)
               ? NULL
               : damaged;
}

const char *token_decode(const char *text, struct token_content *out)
{
    char *word = without_blanks(text);
    const char *defect = decode_word(word, out);

    free(word);
    return defect;
}

void token_content_close(struct token_content *t)
{
    free(t->settings);
    free(t->secret);
    free(t->user);
    free(t->name);
    free(t->archive_keys);
}
