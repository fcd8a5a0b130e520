/* Loads pane.crt and pane.key from -tls-dir, with which the control pane serves
 * HTTPS. The files are reloaded when they change. */
#ifndef NODE_ADMIN_PANE_FILES_H
#define NODE_ADMIN_PANE_FILES_H

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

struct node;

/* Part of struct watch. */
struct pane_files {
    bool used; /* The files have been loaded since the node started. */
    struct stat seen[2];
    int64_t expires; /* The certificate expires at this Unix time. */
    uint64_t looked_us;
    int64_t said, warned;
};

/* Reads both files into strings that the caller passes to pane_files_free().
 * Both strings are NULL if neither file exists. Returns 0, or < 0 with a
 * message in `why`. */
int pane_files_read(struct node *n, char **certificate, char **key, char *why,
                    size_t size);
void pane_files_free(char *certificate, char *key);

/* Reloads the files if they have changed. Call this once a second. */
void pane_files_look(struct node *n);

#endif
