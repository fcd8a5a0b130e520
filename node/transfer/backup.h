/* Backups, for the pane (pane/pane.h has the contract). */
#ifndef NODE_IMAGES_BACKUP_H
#define NODE_IMAGES_BACKUP_H

#include "node/node.h"
#include "pane/pane.h"

int backup_open(struct node *n, const char *name, void (*wake)(void *arg),
                void *arg, struct pane_backup **out, char *why, size_t size);
int backup_head(struct pane_backup *b, struct pane_backup_head *out);
long backup_read(struct pane_backup *b, void *out, size_t max);
void backup_close(struct pane_backup *b);

#endif
