/* The state directory of a mirrored directory. It holds this host's index, and
 * the local files that the mirror has replaced without having had them. */
#ifndef HOSTING_MIRROR_SAVED_H
#define HOSTING_MIRROR_SAVED_H

#include "hosting/mirror/options.h"
#include "hosting/mirror/tree.h"

#define SAVED_DIRECTORY "saved"

struct state_directory {
    int fd; /* It is -1 while the directory is closed. */
    char path[PATH_MAX];
    char reported[NAME_MAX + 32]; /* Files were last saved here. */
    int64_t harmless_ms; /* The saved files last needed no attention then. */
};

/* Creates the directory if it is missing, and locks it. */
bool state_open(struct state_directory *s, const struct mirror_options *o,
                const struct mirror_root *root, struct failure *failure);
void state_close(struct state_directory *s);

/* Copies the file or link `name` from one directory to another, atomically and
 * durably. Returns 0 or an errno. */
int saved_copy(int from, const char *name, int to);

/* Moves a file of the tree to saved/TIME/PATH, and reports that. */
void saved_add(struct state_directory *s, struct tree *t, const char *path);

/* The tree's `directory` was renamed to `name`, because it cannot be moved.
 * Creates a link to it in saved/, so that status reports it too. */
void saved_add_link(const struct state_directory *s, struct tree *t,
                    const char *directory, const char *name);

/* Returns true if there is a saved file other than a pid or lock file. */
bool saved_needs_attention(struct state_directory *s, int64_t now_ms);

/* Moves a file of the tree to saved/LABEL/REST, where `target` is LABEL/REST.
 * If that exists, LABEL gets a number. */
void saved_add_as(struct state_directory *s, struct tree *t, const char *path,
                  const char *target);

#endif
