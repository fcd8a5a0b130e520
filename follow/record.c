#include "follow/record.h"

#include "base/err.h"
#include "base/path.h"
#include "vfs/shared/directory_rules.h"
#include "wire/pack.h"
#include "wire/page.h"

enum { RECORD_FIELDS = 11 };

void follower_record_pack(struct buf *out, const struct follower_record *r)
{
    pack_array(out, RECORD_FIELDS);
    pack_bin(out, r->db.b, sizeof r->db.b);
    pack_str(out, r->name);
    pack_str(out, r->path);
    pack_uint(out, r->tenure);
    pack_uint(out, r->version.position.txid);
    pack_uint(out, r->version.position.hash);
    pack_uint(out, r->version.checksum);
    pack_uint(out, r->version.pages);
    pack_uint(out, r->page_size);
    file_access_pack(out, &r->access);
    pack_uint(out, r->chmods);
}

void follower_record_unpack(struct unpack *u, struct follower_record *r)
{
    unpack_array_of(u, RECORD_FIELDS);
    unpack_bin_exact(u, r->db.b, sizeof r->db.b);
    unpack_str(u, r->name, sizeof r->name);
    unpack_str(u, r->path, sizeof r->path);
    r->tenure = unpack_uint(u, UINT64_MAX);
    r->version.position.txid = unpack_uint(u, INT64_MAX);
    r->version.position.hash = unpack_uint(u, UINT64_MAX);
    r->version.checksum = unpack_uint(u, UINT64_MAX);
    r->version.pages = (uint32_t)unpack_uint(u, PAGE_NUMBER_MAX);
    r->page_size = (uint32_t)unpack_uint(u, PAGE_SIZE_MAX);
    file_access_unpack(u, &r->access);
    r->chmods = unpack_uint(u, INT64_MAX);
    unpack_leave(u);
    if (u->err == 0 && (uuid_is_none(&r->db) || !db_name_valid(r->name) ||
                        !path_is_plain(r->path) || r->version.pages == 0 ||
                        !page_size_valid(r->page_size))) {
        unpack_fail(u, ERR_CORRUPT);
    }
}

bool follower_record_is_alike(const struct follower_record *a,
                              const struct follower_record *b)
{
    return strcmp(a->name, b->name) == 0 && strcmp(a->path, b->path) == 0 &&
           a->tenure == b->tenure && a->access.mode == b->access.mode &&
           strcmp(a->access.owner, b->access.owner) == 0 &&
           a->chmods == b->chmods;
}

bool follower_token_matches(const struct follower_token *token,
                            const char *path)
{
    struct follower_names names = follower_names_of(token->names);

    while (follower_names_next(&names)) {
        if (follower_name_is_pattern(names.text) &&
            directory_pattern_matches(names.text, path)) {
            return true;
        }
    }
    return false;
}

bool follower_token_grants(const struct follower_token *token,
                           const struct follower_record *r)
{
    struct follower_names names = follower_names_of(token->names);

    while (follower_names_next(&names)) {
        if (follower_name_is_pattern(names.text)
                ? directory_pattern_matches(names.text, r->path)
                : strcmp(names.text, r->name) == 0 &&
                      tenure_grants(token->tenures[names.index], r->tenure)) {
            return true;
        }
    }
    return false;
}
