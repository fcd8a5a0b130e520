#include "follow/token_text.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/addresses.h"
#include "base/bytes.h"
#include "base/match.h"
#include "wire/ids.h"

#define FOR_ONE FOLLOWER_TOKEN_PREFIX "1/"
#define FOR_MANY FOLLOWER_TOKEN_PREFIX "2/"
#define CHECK_BYTES 4u

enum { KIND, TITLE, SOURCES, ID, KEY, CHECK, PARTS };

static bool is_address(const char *address)
{
    char host[ADDRESS_MAX], *end;
    const char *port = address_split(address, host);
    unsigned long number;

    for (const char *c = address; *c != '\0'; c++) {
        if (!isalnum((unsigned char)*c) && strchr(".-_:[]%", *c) == NULL) {
            return false;
        }
    }
    if (port == NULL || host[0] == '\0' || !isdigit((unsigned char)*port)) {
        return false;
    }
    number = strtoul(port, &end, 10);
    return *end == '\0' && number > 0 && number <= UINT16_MAX;
}

bool follower_sources_parse(const char *list, struct follower_sources *out)
{
    struct follower_sources found = {0};

    do {
        size_t len = strcspn(list, ",");
        char host[ADDRESS_MAX];

        if (found.count == FOLLOWER_SOURCES_MAX || len >= sizeof host) {
            return false;
        }
        snprintf(host, sizeof host, "%.*s", (int)len, list);
        if (!address_with_port(host, FOLLOWER_PORT,
                               found.address[found.count]) ||
            !is_address(found.address[found.count++])) {
            return false;
        }
        list += len;
    } while (*list++ == ',');
    *out = found;
    return true;
}

void follower_sources_format(const struct follower_sources *sources,
                             char out[FOLLOWER_SOURCES_TEXT_BYTES])
{
    out[0] = '\0';
    for (unsigned i = 0; i < sources->count; i++) {
        out = stpcpy(stpcpy(out, i == 0 ? "" : ","), sources->address[i]);
    }
}

bool follower_sources_have(const struct follower_sources *sources,
                           const char *address)
{
    for (unsigned i = 0; i < sources->count; i++) {
        if (strcmp(sources->address[i], address) == 0) {
            return true;
        }
    }
    return false;
}

void follower_sources_add(struct follower_sources *sources, const char *address)
{
    if (sources->count < FOLLOWER_SOURCES_MAX &&
        !follower_sources_have(sources, address)) {
        snprintf(sources->address[sources->count++], ADDRESS_MAX, "%s",
                 address);
    }
}

/* Writes a slash and the bytes in hexadecimal, and returns the new end. */
static char *put_part(char *at, const uint8_t *bytes, size_t len)
{
    *at++ = '/';
    for (size_t i = 0; i < len; i++) {
        at += snprintf(at, 3, "%02x", bytes[i]);
    }
    return at;
}

void follower_token_format(const struct follower_token *token,
                           const struct follower_sources *sources,
                           char out[FOLLOWER_TOKEN_TEXT_BYTES])
{
    bool is_for_one = db_name_valid(token->names);
    char *at = stpcpy(out, is_for_one ? FOR_ONE : FOR_MANY);
    uint8_t id[sizeof token->id], check[CHECK_BYTES];

    at = stpcpy(stpcpy(at, is_for_one ? token->names : token->label), "/");
    follower_sources_format(sources, at);
    at += strlen(at);
    put_le64(id, token->id);
    at = put_part(at, id, sizeof id);
    at = put_part(at, token->key, sizeof token->key);
    put_le32(check, (uint32_t)XXH3_64bits(out, (size_t)(at - out)));
    put_part(at, check, sizeof check);
}

static bool read_hex(const char *text, uint8_t *bytes, size_t len)
{
    if (strlen(text) != 2 * len ||
        strspn(text, "0123456789abcdef") != 2 * len) {
        return false;
    }
    for (size_t i = 0; i < len; i++) {
        const char pair[] = {text[2 * i], text[2 * i + 1], '\0'};

        bytes[i] = (uint8_t)strtoul(pair, NULL, 16);
    }
    return true;
}

/* Splits `word` in place. */
static bool read_parts(char *word, struct follower_token *token,
                       char database[DB_NAME_MAX + 1],
                       struct follower_sources *sources)
{
    const char *last = strrchr(word, '/'), *part[PARTS];
    uint32_t expected = (uint32_t)XXH3_64bits(word, (size_t)(last - word));
    struct follower_token found = {.names = "*", .tenures = {TENURE_ANY}};
    bool is_for_one = starts_with(word, FOR_ONE);
    uint8_t id[sizeof found.id], check[CHECK_BYTES];

    for (unsigned i = 0; i < PARTS; i++) {
        part[i] = strsep(&word, "/");
    }
    if (part[CHECK] == NULL || word != NULL ||
        !read_hex(part[CHECK], check, sizeof check) ||
        get_le32(check) != expected || !read_hex(part[ID], id, sizeof id) ||
        !read_hex(part[KEY], found.key, sizeof found.key) ||
        !(is_for_one ? db_name_valid : follower_label_valid)(part[TITLE]) ||
        !follower_sources_parse(part[SOURCES], sources)) {
        return false;
    }
    found.id = get_le64(id);
    snprintf(found.label, sizeof found.label, "%s",
             is_for_one ? "" : part[TITLE]);
    snprintf(database, DB_NAME_MAX + 1, "%s", is_for_one ? part[TITLE] : "");
    *token = found;
    return true;
}

const char *follower_token_parse(const char *text, struct follower_token *token,
                                 char database[DB_NAME_MAX + 1],
                                 struct follower_sources *sources)
{
    static const char incomplete[] =
        "the token is incomplete or corrupt. Copy the whole line again, or "
        "create another token with marmot follow-token";
    const char *at = strstr(text, FOLLOWER_TOKEN_PREFIX);
    char word[FOLLOWER_TOKEN_TEXT_BYTES];
    size_t len = 0;

    if (at == NULL && strstr(text, "marmot-token-") != NULL) {
        return "this token is for marmot join, and contains the cluster's "
               "secret. Delete it from this host, and create a token with "
               "marmot follow-token";
    }
    if (at == NULL) {
        return "the file has no token. On a member, run: marmot follow-token "
               "-o FILE LABEL DATABASE";
    }
    for (; *at != '\0' && len < sizeof word - 1; at++) {
        if (!isspace((unsigned char)*at)) {
            word[len++] = *at;
        }
    }
    word[len] = '\0';
    if (strchr(word, '/') == NULL) {
        return incomplete;
    }
    if (!starts_with(word, FOR_ONE) && !starts_with(word, FOR_MANY)) {
        return "the token is from a newer version of Marmot. Use that version "
               "on this host too";
    }
    return read_parts(word, token, database, sources) ? NULL : incomplete;
}
