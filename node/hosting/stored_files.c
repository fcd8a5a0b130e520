#include "node/hosting/stored_files.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/out_of_memory.h"
#include "base/stored_record.h"
#include "node/hosting/applications.h"

/* A directory has this many slots, so its files displace few of the others. */
#define DIRECTORY_SLOTS 8u
/* Further samples are dropped while the disk stalls. */
#define WAITING_MAX 256u

struct sample {
    uv_work_t work;
    struct sample *next;
    char path[STORED_SLOT_BYTES];
};

static const struct node *node;
/* Only the first sample is on the pool, whose threads the databases need. */
static struct sample *first, *last;
static unsigned waiting;

void stored_files_init(const struct node *n)
{
    node = n;
}

static void write_slot(uv_work_t *work)
{
    const char *path = ((struct sample *)work)->path;
    const char *name = strrchr(path, '/');
    uint32_t slot = XXH32(path, (size_t)(name - path), 0) +
                    XXH32(name, strlen(name), 0) % DIRECTORY_SLOTS;
    char record[PATH_MAX + sizeof STORED_RECORD];
    int fd;

    if (applications_have_local(node, path)) {
        return;
    }
    snprintf(record, sizeof record, "%s" STORED_RECORD,
             node->options->raft_path);
    fd = open(record, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0) {
        (void)!pwrite(fd, path, STORED_SLOT_BYTES,
                      (off_t)(slot % STORED_SLOTS) * STORED_SLOT_BYTES);
        close(fd);
    }
}

static void on_written(uv_work_t *work, int status)
{
    (void)status;
    first = first->next;
    free(work);
    if (--waiting > 0) {
        (void)uv_queue_work(node->loop, &first->work, write_slot, on_written);
    }
}

bool stored_files_add_report(const char *text, size_t len)
{
    size_t skip = strlen(STORED_REPORT);
    struct sample *s;
    bool is_of_role;

    if (len <= skip || memcmp(text, STORED_REPORT, skip) != 0) {
        return false;
    }
    is_of_role = len > skip + 1 && memcmp(text + skip, "//", 2) == 0;
    skip += is_of_role;
    if (text[skip] != '/' || len - skip + 2 >= STORED_SLOT_BYTES ||
        waiting == WAITING_MAX) {
        return true;
    }
    s = must_alloc(sizeof *s);
    memcpy(s->path, text + skip, len - skip);
    s->path[len - skip + 1] = (char)is_of_role;
    if (waiting++ > 0) {
        last = last->next = s;
    } else {
        first = last = s;
        (void)uv_queue_work(node->loop, &s->work, write_slot, on_written);
    }
    return true;
}
