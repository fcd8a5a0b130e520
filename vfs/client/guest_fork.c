#include "vfs/client/guest_fork.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/list.h"
#include "vfs/client/guest_client.h"

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct list clients;

_Atomic pid_t *_Atomic guest_fork_own_pid;

static void before_fork(void)
{
    pthread_mutex_lock(&mutex);
}

static void in_parent(void)
{
    pthread_mutex_unlock(&mutex);
}

static void in_child(void)
{
    struct guest_client *c;

    for (struct list *l = clients.next; l != &clients; l = l->next) {
        c = LIST_ENTRY(l, struct guest_client, clients);
        guest_client_disown(c);
    }
    pthread_mutex_unlock(&mutex);
}

static void map_own_pid(void)
{
    size_t size = (size_t)sysconf(_SC_PAGESIZE);
    void *page = mmap(NULL, size, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (page == MAP_FAILED) {
        return;
    }
    if (madvise(page, size, MADV_WIPEONFORK) != 0) {
        munmap(page, size);
        return;
    }
    guest_fork_own_pid = page;
}

static void install(void)
{
    list_init(&clients);
    map_own_pid();
    pthread_atfork(before_fork, in_parent, in_child);
}

pid_t guest_fork_find_pid(void)
{
    pid_t pid = getpid();

    pthread_once(&once, install);
    if (guest_fork_own_pid != NULL) {
        *guest_fork_own_pid = pid;
    }
    return pid;
}

void guest_fork_watch(struct guest_client *c)
{
    pthread_once(&once, install);
    pthread_mutex_lock(&mutex);
    list_push(&clients, &c->clients);
    pthread_mutex_unlock(&mutex);
}

struct guest_client *guest_fork_find(bool (*is)(const struct guest_client *c,
                                                const void *arg),
                                     const void *arg)
{
    struct guest_client *found = NULL, *c;

    pthread_mutex_lock(&mutex);
    for (struct list *l = clients.next; l != &clients && found == NULL;
         l = l->next) {
        c = LIST_ENTRY(l, struct guest_client, clients);
        found = is(c, arg) ? c : NULL;
    }
    pthread_mutex_unlock(&mutex);
    return found;
}

void guest_fork_forget(struct guest_client *c)
{
    pthread_mutex_lock(&mutex);
    list_remove(&c->clients);
    pthread_mutex_unlock(&mutex);
}
