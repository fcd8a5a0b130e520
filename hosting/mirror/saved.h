/* The state directory of a mirrored directory. It holds this host's index, and
 * the local files that the mirror has replaced without having had them. */
#ifndef HOSTING_MIRROR_SAVED_H
#define HOSTING_MIRROR_SAVED_H

#include "hosting/mirror/options.h"
#include "hosting/mirror/tree.h"

#define SAVED_DIRECTORY "saved"
#define SAVED_NAMES_BYTES 88

struct state_directory {
    int fd; /* It is -1 while the directory is closed. */
    char path[PATH_MAX];
    char reported[NAME_MAX + 32]; /* Files were last saved here. */
    int64_t searched_ms;          /* The saved files were last searched then. */
    char names[SAVED_NAMES_BYTES]; /* That search has found these. */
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

/* Returns some names of the saved files that need attention, or "". Empty
 * files, logs, and pid and lock files need none. */
const char *saved_list_important(struct state_directory *s, int64_t now_ms);

/* Moves a file of the tree to saved/LABEL/REST, where `target` is LABEL/REST.
 * If that exists, LABEL gets a number. */
void saved_add_as(struct state_directory *s, struct tree *t, const char *path,
                  const char *target);

#endif
