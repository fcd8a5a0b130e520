/* Decides what a follower asks its source for, and what it does with the
 * answers. It takes its clock, its connection and its file as functions.
 *
 * The *file* is what readers see. A *draft* is new content for it that readers
 * do not see until it is complete. A *sweep* fills a draft; follower.c has the
 * algorithm. */
#ifndef FOLLOW_FOLLOWER_H
#define FOLLOW_FOLLOWER_H

#include "follow/message.h"
#include "follow/page_set.h"
#include "vfs/file/checksum.h"

/* A follower leaves a source that has sent nothing for this long. */
#define FOLLOWER_SILENCE_MS 4000u

/* The functions that return int return 0 or an error. */
struct follower_storage {
    /* Returns the hashes of the draft, or else those of the file. The table has
     * no pages if there is neither. */
    const struct checksum *(*hashes)(void *file);
    /* Returns true while readers need a pause between commits. */
    bool (*is_paused)(void *file);
    /* Applies a COMMITS to the file as one transaction. If the result lacks the
     * expected checksum, it changes nothing and returns ERR_MISMATCH. */
    int (*apply)(void *file, const struct follower_message *commits);
    /* Opens the draft, or adapts it, so that it can hold `state`. */
    int (*draft)(void *file, const struct follower_state *state);
    int (*write)(void *file, uint32_t number, const uint8_t *image);
    /* Applies a COMMITS to the pages of the draft that are not in `skipped`. */
    int (*merge)(void *file, const struct follower_message *commits,
                 const struct page_set *skipped);
    /* Makes the draft, which has `state`, the content of the file. */
    int (*publish)(void *file, const struct follower_state *state);
    /* Closes the draft, if there is one. */
    void (*abandon)(void *file);
};

struct follower_env {
    void *data;
    uint64_t (*now_us)(void *data);
    /* It may call follower_disconnected(). */
    void (*send)(void *data, const struct follower_message *m);
    const struct follower_storage *storage;
    void *file;
};

struct follower_sweep {
    /* The pages of the draft that may differ from the state `checksum`. */
    struct page_set unchecked;
    uint64_t checksum; /* It is 0 while no page is checked. */
    /* The last range, and the state of the snapshot that it came from. */
    uint32_t first, count;
    struct follower_state goal;
    bool is_for_commit; /* It began as the fetch of one large commit. */
};

/* The caller may read the fields, and changes none. */
struct follower {
    struct follower_env env;
    enum {
        FOLLOWER_OFFLINE,
        FOLLOWER_IDLE,
        FOLLOWER_ASKING,
        FOLLOWER_HURRYING /* It is asking, and has sent HURRY. */
    } link;
    enum follower_message_type asked;
    uint64_t asked_us;
    struct follower_state state; /* The file has it; it is zero if unknown. */
    /* The file has all that the cluster had committed before this time. */
    uint64_t confirmed_us;
    uint64_t wanted_us; /* The follower hurries until this time is confirmed. */
    bool is_sweeping;
    struct follower_sweep sweep;
    uint64_t sweeps; /* This many have been completed. */
};

void follower_init(struct follower *f, const struct follower_env *env);
/* Forgets all about the file and the connection, and abandons the draft. Call
 * this if the file is lost, and at the end. */
void follower_reset(struct follower *f);

/* A sweep continues on the next connection. */
void follower_connected(struct follower *f);
void follower_disconnected(struct follower *f);

/* Takes any valid message but REFUSED. Returns 0, ERR_CONFLICT if the message
 * does not answer the request, or an error of the storage. After an error the
 * caller must disconnect. */
int follower_receive(struct follower *f, const struct follower_message *m);

/* Asks for a confirmation of `moment_us`, which must not be in the future. */
void follower_want(struct follower *f, uint64_t moment_us);

/* Sends what is due. Call it after each call above. If the link is still
 * FOLLOWER_IDLE afterwards, the file is paused, so call it again soon. */
void follower_step(struct follower *f);

#endif
