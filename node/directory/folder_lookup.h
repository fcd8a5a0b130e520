/* Answers a program's request for a file in -db-dir.
 *
 * A copy returns before its node has imported the file. So before a program may
 * create a database, its node asks the other voters whether they have a file of
 * that name. The copier cannot wait instead, because a -wal or a chmod may
 * still follow when it closes the file. */
#ifndef NODE_DIRECTORY_FOLDER_LOOKUP_H
#define NODE_DIRECTORY_FOLDER_LOOKUP_H

#include "node/node.h"
#include "wire/file_message.h"

/* Takes `reply`, and passes it to folder_news_answer() within a second. */
void folder_lookup_begin(struct folder *f, const char *file, int reply);
/* Handles FILE_MESSAGE_LOOKUP and its answers. */
void folder_lookup_receive(struct node *n, uint64_t peer,
                           const struct file_message *m);
/* Ends all lookups without attaching their files. */
void folder_lookup_close(struct folder *f);

#endif
