/* The member file of a database, beside the store: which database of which
 * cluster the local file follows, and where it stood (FORMATS.md). */
#ifndef NODE_FILES_MEMBER_FILE_H
#define NODE_FILES_MEMBER_FILE_H

#include "node/node.h"
#include "replication/copy/copy.h"

/* Records that the local file is part of this cluster. Returns false, with a
 * warning, if the record cannot be written. */
bool member_file_write(struct node *n, struct database *db);
/* Records the id of the enrollment that the node is about to propose. */
bool member_file_propose(struct node *n, struct database *db,
                         const struct uuid *id);
/* Removes such a record, if there is one. */
void member_file_withdraw(const struct node *n, struct database *db);
/* Write down where the local file stands, for a start after which the log no
 * longer tells. It must be durable up to there. Returns false if the file
 * could not be written. */
bool member_file_note(struct node *n, struct database *db);
/* Write down what the local file is about to become, before it is replaced by
 * an image. False: it could not be written. */
bool member_file_expect(struct node *n, struct database *db,
                        const struct db_version *version);
/* Where the file was when this node had it last, if that is another path than
 * now and something is there. */
bool member_file_was_at(const struct options *o, const struct database *db,
                        char old[PATH_MAX]);
void member_file_forget(const struct options *o, const char *name);
/* Removes the records of a dropped database, apart from `catalog.stem`. */
void member_file_dropped(struct node *n, struct database *db);
/* Reads the member file into a database that is being attached. With
 * `name_may_be_old`, the path decides, which can change the name. Returns 0, or
 * an error with a line in `why`. */
int member_file_load(const struct node *n, struct database *db,
                     bool name_may_be_old, char *why, size_t size);
/* db->name is to be `name`, also after a start with flags that name the old
 * one. False: it could not be written. */
bool member_file_rename(struct node *n, struct database *db, const char *name);
struct uuid member_file_cluster(const struct database *db);
/* Is it from this cluster? */
bool member_file_is_of_cluster(struct node *n, const struct database *db);
/* It was attached by hand, perhaps where another one was detached. A start must
 * not take the file for that one, which may have been dropped by then. */
void member_file_claim_path(struct node *n, struct database *db);

/* Returns true if the scanned file is still the foreign one that an image was
 * about to replace, and so has never held the database. */
bool member_file_was_not_replaced(const struct database *db);

/* Prints the member file as it will be once the file is at `path`. */
void member_file_print(FILE *f, const struct node *n, const struct database *db,
                       const struct copy_record *r, const char *path);
/* Removes a member file that has `path`, unless it has the name `own`. Returns
 * 0, or the error that prevented the search. */
int member_file_release_path(struct node *n, const char *path, const char *own);

/* The file no longer belongs to the database that its member file names. */
void member_file_disregard(const struct node *n, struct database *db);

/* The file is to follow another database, or none. Its member file changes only
 * when it gets that content. */
void member_file_retarget(struct database *db, const struct uuid *id);

/* Returns the id of the database that an unattached file follows, or none. */
struct uuid member_file_followed(const struct node *n, const char *name,
                                 const char *path);

#endif
