#include "cli/node_key.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/err.h"
#include "base/json_fields.h"
#include "cli/internal.h"
#include "pane/key_file.h"

/* The node's user owns both directories. */
static uid_t find_service_user(const struct config *service)
{
    struct stat st;

    return stat(service->raft_path, &st) == 0 ||
                   stat(service->node.state, &st) == 0
               ? st.st_uid
               : 0;
}

/* The service's key goes only to the pane that its configuration names. */
static int take_service_key(const struct call *c, struct node_key *out)
{
    const struct config *service = c->config;

    if (service == NULL || service->key[0] == '\0' ||
        strcmp(c->pane, service->pane) != 0 ||
        (c->key != NULL && c->key[0] != '\0')) {
        return ERR_NOT_FOUND;
    }
    *out = (struct node_key){.user = find_service_user(service),
                             .is_for_network = true};
    memcpy(out->text, service->key, sizeof out->text);
    return 0;
}

static int take_file_key(const char *path, const char *digest,
                         struct node_key *out, char *why, size_t size)
{
    struct node_key found = {.is_for_network = false};
    char actual[KEY_BYTES];
    int rv = key_file_read(path, found.text, &found.user);

    key_file_digest(found.text, actual);
    if (rv == 0 && strcmp(actual, digest) == 0) {
        *out = found;
        return 0;
    }
    snprintf(why, size,
             "cannot read the node's key from %s: %s. Run the command where "
             "the node runs, as root or the node's user, or set AUTH_KEY to "
             "the last word of that file. If that file was changed or deleted, "
             "restart the node",
             path,
             rv == 0 || rv == ERR_CORRUPT ? "the file has other content"
                                          : err_str(rv));
    return ERR_MISMATCH;
}

int node_key_find(const struct call *c, long status, const json_t *answer,
                  struct node_key *out, char *why, size_t size)
{
    const char *path = field_string(answer, "key_file");
    const char *digest = field_string(answer, "key_sha256");

    if (status == 401) {
        return take_service_key(c, out);
    }
    return status == 403 && path != NULL && digest != NULL
               ? take_file_key(path, digest, out, why, size)
               : ERR_NOT_FOUND;
}

/* Root and the caller can read the key anyway. */
bool node_key_may_go_to(const struct node_key *key, uid_t user)
{
    return user == key->user || user == 0 || user == geteuid();
}
