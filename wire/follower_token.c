#include "wire/follower_token.h"

#include <ctype.h>

#include "base/err.h"
#include "base/match.h"
#include "base/out_of_memory.h"
#include "wire/entry.h"
#include "wire/pack.h"

enum { TOKEN_FIELDS = 4, ENTRY_FIELDS = 5 };

bool follower_label_valid(const char *label)
{
    return strlen(label) <= FOLLOWER_LABEL_MAX && db_name_valid(label);
}

bool follower_names_next(struct follower_names *n)
{
    size_t len;

    if (n->rest == NULL) {
        return false;
    }
    len = strcspn(n->rest, "\n");
    *(char *)mempcpy(n->text, n->rest, len) = '\0';
    n->rest = n->rest[len] == '\n' ? n->rest + len + 1 : NULL;
    n->index++;
    return true;
}

static bool is_pattern_valid(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if (iscntrl((unsigned char)*at)) {
            return false;
        }
    }
    return follower_name_is_pattern(text) && text[0] != '/' &&
           !ends_with(text, "/");
}

/* Returns 0 if the list is invalid. */
static unsigned count_names(const char *names)
{
    struct follower_names n = follower_names_of(names);

    if (strlen(names) >= sizeof n.text) {
        return 0;
    }
    while (follower_names_next(&n)) {
        if (n.index == FOLLOWER_NAMES_MAX ||
            !(db_name_valid(n.text) || is_pattern_valid(n.text))) {
            return 0;
        }
    }
    return n.index + 1;
}

bool follower_names_valid(const char *names)
{
    return count_names(names) > 0;
}

static bool is_valid(const struct follower_token *t)
{
    for (unsigned i = 0; i < FOLLOWER_NAMES_MAX; i++) {
        if (t->tenures[i] != TENURE_ANY && !tenure_valid(t->tenures[i])) {
            return false;
        }
    }
    return t->id != 0 && follower_label_valid(t->label) &&
           follower_names_valid(t->names);
}

/* Release 1.3.0 reads only a token for one name, and without a tenure. */
static unsigned count_tenures(const struct follower_token *t)
{
    return db_name_valid(t->names) && t->tenures[0] == TENURE_INITIAL
               ? 0
               : count_names(t->names);
}

void follower_token_pack(struct buf *out, const struct follower_token *t)
{
    unsigned tenures = count_tenures(t);

    if (out->err == 0 && !is_valid(t)) {
        out->err = ERR_CORRUPT;
    }
    pack_array(out, TOKEN_FIELDS + tenures);
    pack_uint(out, t->id);
    pack_bin(out, t->key, sizeof t->key);
    pack_str(out, t->label);
    pack_str(out, t->names);
    for (unsigned i = 0; i < tenures; i++) {
        pack_uint(out, t->tenures[i]);
    }
}

void follower_token_unpack(struct unpack *u, struct follower_token *t)
{
    uint32_t tenures = unpack_array(u) - TOKEN_FIELDS;

    memset(t, 0, sizeof *t);
    t->id = unpack_uint(u, UINT64_MAX);
    unpack_bin_exact(u, t->key, sizeof t->key);
    unpack_str(u, t->label, sizeof t->label);
    unpack_str(u, t->names, sizeof t->names);
    for (unsigned i = 0; i < tenures && i < FOLLOWER_NAMES_MAX; i++) {
        t->tenures[i] = unpack_uint(u, UINT64_MAX);
    }
    unpack_leave(u);
    if (!is_valid(t) || tenures != count_tenures(t)) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

int entry_encode_follower_token(const struct entry_follower_token *e,
                                struct buf *out)
{
    pack_array(out, ENTRY_FIELDS);
    pack_uint(out, ENTRY_FOLLOWER_TOKEN);
    pack_uint(out, ENTRY_VERSION);
    pack_uint(out, e->base);
    pack_bool(out, e->revokes);
    follower_token_pack(out, &e->token);
    return out->err;
}

int entry_decode_follower_token(struct unpack *u, uint32_t fields,
                                struct entry_follower_token *e)
{
    if (fields != ENTRY_FIELDS) {
        return ERR_CORRUPT;
    }
    e->base = unpack_uint(u, INT64_MAX);
    e->revokes = unpack_bool(u);
    follower_token_unpack(u, &e->token);
    return u->err;
}

const struct follower_token *follower_tokens_find(
    const struct follower_tokens *t, uint64_t id)
{
    for (unsigned i = 0; i < t->count; i++) {
        if (t->all[i].id == id) {
            return &t->all[i];
        }
    }
    return NULL;
}

const struct follower_token *follower_tokens_find_label(
    const struct follower_tokens *t, const char *label)
{
    for (unsigned i = 0; i < t->count; i++) {
        if (strcmp(t->all[i].label, label) == 0) {
            return &t->all[i];
        }
    }
    return NULL;
}

void follower_tokens_add(struct follower_tokens *t,
                         const struct follower_token *token)
{
    t->all = must_grow(t->all, (t->count + 1) * sizeof *t->all);
    t->all[t->count++] = *token;
}

void follower_tokens_apply(struct follower_tokens *t,
                           const struct entry_follower_token *e)
{
    const struct follower_token *same = follower_tokens_find(t, e->token.id);

    if (e->base != t->version) {
        return;
    }
    if (e->revokes && same != NULL) {
        size_t at = (size_t)(same - t->all);

        t->count--;
        memmove(t->all + at, same + 1, (t->count - at) * sizeof *same);
        t->version++;
    } else if (!e->revokes && same == NULL && t->count < FOLLOWER_TOKENS_MAX &&
               follower_tokens_find_label(t, e->token.label) == NULL) {
        follower_tokens_add(t, &e->token);
        t->version++;
    }
}

void follower_tokens_close(struct follower_tokens *t)
{
    free(t->all);
    *t = (struct follower_tokens){0};
}
