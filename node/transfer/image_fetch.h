/* What image_fetch.c (the talk with the node that sends) and image_load.c (what
 * becomes of the pages, on the pool) share. */
#ifndef NODE_IMAGES_IMAGE_FETCH_H
#define NODE_IMAGES_IMAGE_FETCH_H

#include "node/node.h"
#include "node/transfer/image_pace.h"
#include "replication/copy/copy.h"
#include "vfs/file/image/image.h"
#include "vfs/file/image/image_patch.h"
#include "wire/node_message.h"

enum fetch_state {
    FETCH_ASKING,
    FETCH_PREPARING,
    FETCH_ADVANCING, /* The image waits for the log to reach the snapshot. */
    FETCH_LOADING,
    FETCH_INSTALLING
};

/* Pages that have come and are not written yet. */
struct image_answer {
    struct list link;
    uint32_t first, count;     /* the pages among which they are */
    struct db_version version; /* They come from this snapshot. */
    size_t len;
    uint8_t part[]; /* an encoded ENTRY_PART */
};

/* On the loop's thread; while a job runs, the job alone uses `writer` and
 * `patch`, except that the loop may read hashes of pages that are not being
 * written. */
struct image_fetch {
    enum fetch_state state;
    uint64_t peer, id;
    uint64_t heard_us, spoke_us;
    uint64_t helped_us; /* a node had something for us */

    unsigned turn;               /* which member is asked next */
    unsigned refusals;           /* after which it was asked again soon, */
    bool soon;                   /* as just now */
    struct image_writer *writer; /* a new file, or */
    struct image_patch *patch;   /* in place; both outlive the sender */
    bool may_patch; /* The file may be patched, if the page sizes agree. */
    bool in_place;
    struct db_version version;
    struct file_access access; /* A new file gets these permissions. */
    uint32_t page_size;
    uint32_t next;       /* the page that comes next */
    uint32_t asked;      /* asked for, not answered; 0: nothing is due */
    uint32_t covered;    /* answered of the same request */
    unsigned parts;      /* so many answers may follow */
    uint32_t range;      /* as many are asked for next */
    uint32_t part_bytes; /* One answer may have this many bytes of pages. */
    uint64_t asked_us;   /* The current request left at this time. */
    struct list held;    /* answers that wait for the job that writes */
    struct image_progress progress;
    /* A patch has filled the disk. See lacks_space() in image_fetch.c. */
    struct {
        uint64_t until_us, free_bytes;
    } full;

    /* image_advance.c explains these. */
    uint64_t txid; /* The image has no use for transactions up to this one. */
    bool renewing; /* The next snapshot continues the current pass. */
    bool mixed;    /* The current pass has used more than one snapshot. */
    bool served;   /* The snapshot has answered, or -image-rate delays it. */
};

/* image_fetch.c shares these with image_stream.c. */
/* Adds the hashes of its range to a MESSAGE_IMAGE_MORE, and sends it. */
bool image_fetch_request(struct node *n, struct database *db,
                         struct image_message *m);
/* Appends an answer to f->held. Returns 0 or -ENOMEM. */
int image_fetch_keep(struct image_fetch *f, const struct image_message *m);
void image_fetch_note_progress(struct database *db);
void image_fetch_install(struct node *n, struct database *db);

/* A follower does these in place of MESSAGE_IMAGE_ASK and of its requests. */
void image_stream_begin(struct node *n, struct database *db);
void image_stream_step(struct node *n, struct database *db);

/* If no node has the database, the status and the log say what to do. */
void image_look_in_vain(struct node *n, struct database *db);

/* The hashes of what is here. */
const struct checksum *image_load_sum(const struct image_fetch *f);

/* Writes one page to the new file or the patch. Only a job may call it. */
int image_load_page(void *fetch, uint32_t number, const uint8_t *image);
/* Gives the new file or the patch this size. Only a job may call it. */
int image_load_resize(struct image_fetch *f, uint32_t pages);

/* Copies into `out` the pending transactions that lead from the image to the
 * source's snapshot, and counts them as applied. */
void image_advance_take(struct database *db, struct list *out);
/* Applies them to the image, if there is one. Only a job may call it. */
int image_advance_apply(struct image_fetch *f, const struct list *commits);
void image_advance_free(struct database *db, struct list *commits);

/* Jobs. Each ends with the function of image_fetch.c of its name. */
void image_load_prepare(struct node *n, struct database *db);
/* Takes the held answers that come from the same snapshot as the first. */
void image_load_write(struct node *n, struct database *db);
void image_answers_free(struct list *answers);
void image_load_install(struct node *n, struct database *db);
/* Let go of what was received; a new file's pages stay on the disk. */
void image_load_drop(struct image_fetch *f);

void image_fetch_prepared(struct node *n, struct database *db, int rv);
void image_fetch_written(struct node *n, struct database *db, int rv,
                         uint32_t pages);
/* Not installed. */
void image_fetch_failed(struct node *n, struct database *db, int rv,
                        const char *text);

#endif
