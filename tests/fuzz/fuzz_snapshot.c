/* Snapshots: what is accepted comes back the same after encoding it. */
#include "tests/fuzz/fuzz.h"
#include "wire/snapshot.h"

static void encode(const uint8_t *data, size_t size, struct buf *out)
{
    static struct former_name names[FORMER_NAMES_MAX];
    static struct follower_token tokens[FOLLOWER_TOKENS_MAX];
    static struct name_reservation reservations[NAME_RESERVATIONS_MAX];
    static struct role_move role_moves[ROLE_MOVES_MAX];
    struct snapshot_head h;
    struct snapshot_db db;
    struct unpack u;

    buf_init(out, SNAPSHOT_BYTES_MAX);
    snapshot_begin(&u, data, size, &h);
    for (unsigned i = 0; i < h.former_names.count; i++) {
        former_name_unpack(&h.former_names.packed, &names[i]);
    }
    h.former_names.all = names;
    for (unsigned i = 0; i < h.tokens.count; i++) {
        follower_token_unpack(&h.packed_tokens, &tokens[i]);
        for (unsigned name = 0; name < FOLLOWER_NAMES_MAX; name++) {
            uint64_t tenure = tokens[i].tenures[name];

            CHECK(tenure == TENURE_ANY || tenure_valid(tenure));
        }
    }
    h.tokens.all = tokens;
    for (unsigned i = 0; i < h.catalog.n_drops; i++) {
        CHECK(h.catalog.drops[i].tenure != TENURE_ANY);
    }
    for (unsigned i = 0; i < h.role_moves.count; i++) {
        role_move_unpack(&h.packed_role_moves, &role_moves[i]);
    }
    h.role_moves.all = role_moves;
    for (unsigned i = 0; i < h.name_reservations.count; i++) {
        name_reservation_unpack(&h.packed_name_reservations, &reservations[i]);
    }
    h.name_reservations.all = reservations;
    CHECK(snapshot_encode_head(&h, out) == 0);
    for (uint32_t i = 0; i < h.n_dbs; i++) {
        snapshot_next(&u, &db);
        CHECK(u.err == 0 && tenure_valid(db.tenure));
        CHECK(snapshot_encode_db(&db, out) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf once, twice;

    if (snapshot_check(data, size) != 0) {
        return 0;
    }
    encode(data, size, &once);
    CHECK(snapshot_check(once.data, once.len) == 0);
    encode(once.data, once.len, &twice);
    check_equal(&twice, once.data, once.len);
    buf_close(&once);
    buf_close(&twice);
    return 0;
}
