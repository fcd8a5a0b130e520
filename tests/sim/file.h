/* The database files of a node, as the checks and the operator see them. */
#ifndef TESTS_SIM_FILE_H
#define TESTS_SIM_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "tests/sim/exemptions.h"
#include "tests/sim/fs.h"

#define SIM_DBS 3 /* The last one shares a shard with the first. */
#define SIM_PAGE 512u
#define SIM_PAGES_MAX 24u
#define SIM_PATH_BYTES 64

struct sim;
struct sim_node;
struct long_reader;

/* The pages of a database. A missing or empty file has none. */
struct file_state {
    uint32_t pages;
    uint64_t sum;
    uint8_t images[SIM_PAGES_MAX][SIM_PAGE];
};

enum file_part { FILE_PART_DB, FILE_PART_WAL, FILE_PART_SHM, FILE_PARTS };

/* One path for a database on one node. It outlives the node. */
struct file {
    struct sim_node *node;
    unsigned place;
    /* These are the inodes at the paths as of `names_version`. */
    struct inode *parts[FILE_PARTS];
    uint64_t names_version;
    /* A power cut leaves this state of inode `synced_inode`, or a later one. */
    struct file_state synced;
    uint64_t synced_inode;
    struct file_state aside;    /* This was saved last because of a drop. */
    unsigned writers;           /* So many sessions hold the write lock. */
    struct long_reader *reader; /* It never ends its transaction, or is NULL. */
    uint64_t forbidden_until_us; /* The node lacks permissions until then. */
    /* A fault has changed the file, and the node has not repaired it yet. */
    bool tampered;
    uint64_t tamperings;     /* This counts such faults. */
    bool left_unsynced;      /* The last sync failed. */
    uint64_t sync_failed_us; /* A sync of any file of the host failed then. */
    enum exemption excused;  /* Why the log may not know the file's state. */
    uint64_t excused_sum;    /* A fetch has begun to replace this content. */
    uint64_t attached_when_full; /* This content was attached on a full disk. */
};

/* A program opens its database at one of these, whatever the cluster calls it.
 */
extern const char *const sim_places[SIM_DBS];

void path_of(const struct sim_node *n, unsigned place, char *out, size_t size);
/* Returns true if a member file says that the cluster's database is there. */
bool path_is_member(const struct sim_node *n, unsigned place);
/* Lists the places from `from` on as attached manually. */
void path_list_attached(struct sim_node *n, unsigned from);

uint64_t file_sum(const struct file_state *f);
/* Puts the pages of an encoded entry into a state. */
void file_put_entry(struct file_state *f, const void *bytes, size_t len);

/* Returns NULL if the part does not exist. */
struct inode *file_inode(struct file *f, enum file_part part);
struct location file_location(struct file *f, const char *suffix,
                              char path[SIM_PATH_BYTES]);
/* Returns what a reader of these inodes sees. Each may be NULL. The result is
 * valid until the next call for the same database inode. */
const struct file_state *file_view(struct inode *db, const struct inode *wal,
                                   const struct inode *shm);
/* Returns what a program sees that opens the path now. */
const struct file_state *file_now(struct file *f);
/* Returns the oldest state that a power cut can leave. */
const struct file_state *file_synced(struct file *f);

/* Returns the checksum that a reader of the first `frames` frames sees. */
uint64_t file_sum_at(const struct inode *db, const struct inode *wal,
                     uint32_t frames);
/* Returns true if a recovery would give the state that readers see. */
bool file_wal_is_valid(struct file *f);
/* Returns true if the node has open the three files that are at the paths. */
bool file_is_open_by_node(struct file *f);
/* Flips a bit at `offset` of the page, wherever readers find that page. */
void file_corrupt(struct file *f, uint32_t page, size_t offset);

/* The operator deletes the database with its -wal and -shm. */
void file_remove(struct file *f);
/* The operator puts a new, synced file with this content at the path. */
void file_put(struct file *f, const struct file_state *content);
void file_put_unsynced(struct file *f, const struct file_state *content);
/* As file_put with new, random content, which the cluster may enroll. */
void file_bring_new(struct file *f);
void file_sync(struct file *f);
/* Syncs the file, and lets the cluster enroll its content. */
void file_is_brought(struct file *f);

/* fs.c calls these three. A sync or a change of names has happened. */
void files_note_synced(struct sim_node *n);
void files_note_failed_sync(struct sim_node *n, const struct inode *i);
/* The node is about to give `i` the name `to`. */
void files_note_rename(struct sim_node *n, struct inode *i, const char *to);
/* The name has been removed. */
void files_note_unlink(struct sim_node *n, const char *name);

#endif
