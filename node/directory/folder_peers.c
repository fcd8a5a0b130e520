#include "node/directory/folder_peers.h"

#include <string.h>

#include "node/core/catalog.h"
#include "node/core/members.h"
#include "node/core/send.h"

enum { QUESTION = '?', ANSWER = '=' };

static void send_text(struct node *n, uint64_t to, char kind, const char *text)
{
    struct buf out;

    buf_init(&out, FOLDER_FILE_BYTES + 1);
    if (buf_append(&out, &kind, 1) == 0 &&
        buf_append(&out, text, strlen(text)) == 0) {
        send_to_node(n, to, MESSAGE_FILE_NAME, 0, &out);
    }
    buf_close(&out);
}

void folder_peers_ask(struct node *n, const char *name)
{
    send_text(n, ALL_PEERS, QUESTION, name);
}

/* Returns the end of the database's path that encodes to `name`, or "". */
static const char *file_of(const struct node *n, const char *name)
{
    const struct database *db = catalog_find(n, name);
    char encoded[DB_NAME_MAX + 1];

    for (const char *slash = db == NULL ? NULL : strchr(db->path, '/');
         slash != NULL; slash = strchr(slash + 1, '/')) {
        if (folder_names_encode(slash + 1, encoded) &&
            strcmp(encoded, name) == 0) {
            return slash + 1;
        }
    }
    return "";
}

bool folder_peers_heard(struct node *n, uint64_t peer, const char *message,
                        size_t len, char file[FOLDER_FILE_BYTES])
{
    if (len == 0 || len > FOLDER_FILE_BYTES) {
        return false;
    }
    memcpy(file, message + 1, len - 1);
    file[len - 1] = '\0';
    if (message[0] == QUESTION) {
        send_text(n, peer, ANSWER, file_of(n, file));
    }
    return message[0] == ANSWER && file[0] != '\0';
}

bool folder_peers_send(struct node *n, uint64_t to,
                       const struct file_message *m)
{
    struct buf out;

    if (to == n->env.node_id || !member_reached(n, to)) {
        return false;
    }
    buf_init(&out, PACKET_BYTES_MAX);
    if (file_message_encode(m, &out) == 0) {
        send_to_node(n, to, MESSAGE_EXTENSION, 0, &out);
    }
    buf_close(&out);
    return true;
}
