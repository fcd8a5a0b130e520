/* A follower's token as the one word that `marmot follow-token` prints:
 *
 *   marmot-follow-1/DATABASE/HOST:PORT,.../ID/KEY/CHECK     for one name
 *   marmot-follow-2/LABEL/HOST:PORT,.../ID/KEY/CHECK        for any other
 *
 * FORMATS.md defines the parts. Pure. */
#ifndef FOLLOW_TOKEN_TEXT_H
#define FOLLOW_TOKEN_TEXT_H

#include "wire/follower_token.h"

#define FOLLOWER_PORT "8612"
#define FOLLOWER_TOKEN_PREFIX "marmot-follow-"
#define FOLLOWER_SOURCES_MAX 16u
#define FOLLOWER_SOURCES_TEXT_BYTES (FOLLOWER_SOURCES_MAX * ADDRESS_MAX)
#define FOLLOWER_TOKEN_TEXT_BYTES (FOLLOWER_SOURCES_TEXT_BYTES + 256)

/* The addresses at which a follower looks for a source. */
struct follower_sources {
    unsigned count;
    char address[FOLLOWER_SOURCES_MAX][ADDRESS_MAX];
};

/* Reads "HOST[:PORT],...". Returns false if the list is invalid. */
bool follower_sources_parse(const char *list, struct follower_sources *out);
void follower_sources_format(const struct follower_sources *sources,
                             char out[FOLLOWER_SOURCES_TEXT_BYTES]);
bool follower_sources_have(const struct follower_sources *sources,
                           const char *address);
/* Does nothing if the list has the address, or is full. */
void follower_sources_add(struct follower_sources *sources,
                          const char *address);

void follower_token_format(const struct follower_token *token,
                           const struct follower_sources *sources,
                           char out[FOLLOWER_TOKEN_TEXT_BYTES]);

/* Ignores white space, and any text before the token. Returns NULL, or a
 * sentence with the defect and its remedy. The sentence never quotes `text`.
 *
 * Only a source knows the names of a token, so the result has the pattern "*",
 * which lets a relay serve all that it has. Its label is the text's LABEL, or
 * is empty. `database` gets the text's DATABASE, or is empty. */
const char *follower_token_parse(const char *text, struct follower_token *token,
                                 char database[DB_NAME_MAX + 1],
                                 struct follower_sources *sources);

#endif
