/* Both descriptors of a database are stored under one name, which begins with
 * PREFIX. sd_notify(3) and sd_listen_fds(3) describe the protocol. A new node
 * takes the locks over in these steps:
 *
 * 1. It pairs the inherited descriptors by name, and reduces their locks to
 *    those of an idle node. It closes a pair that is incomplete, or whose
 *    database has no valid header.
 * 2. When it opens a database, it finds the pair by the inode of the -shm. The
 *    new handle takes a shared lock on the write slot before the pair releases
 *    its own, so no writer gets in between.
 * 3. If the open succeeds, the handle's descriptors replace the pair in the
 *    store. If it fails, the pair locks writers out again.
 * 4. At the end of its start, the node releases the pairs that are left. */
#include "vfs/file/lock_store.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/service_manager.h"
#include "vfs/file/base_files.h"
#include "vfs/file/db_handle.h"
#include "vfs/shared/db_header.h"

#define PREFIX "marmot-locks-"
#define NAME_BYTES 48
#define FIRST_INHERITED 3

struct entry {
    char name[NAME_BYTES]; /* It is empty in a free entry. */
    sqlite3_file *db;      /* It is NULL in an inherited entry. */
    struct handle_fds inherited;
    struct file_identity shm; /* It identifies inherited.shm. */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct entry entries[LOCK_STORE_DATABASES_MAX];
static unsigned capacity; /* It is constant after lock_store_init(). */
static const char *manager;

static bool send_entry(const char *request, const char *name, const int *fds,
                       unsigned count)
{
    char text[NAME_BYTES + 32];

    snprintf(text, sizeof text, "%s=1\nFDNAME=%s", request, name);
    return service_manager_send(manager, text, fds, count);
}

static void remove_entry(struct entry *e)
{
    (void)send_entry("FDSTOREREMOVE", e->name, NULL, 0);
    if (e->db == NULL) {
        handle_fds_close(e->inherited);
    }
    *e = (struct entry){0};
}

/* The empty name finds a free entry. */
static struct entry *find_name(const char *name)
{
    for (unsigned i = 0; i < capacity; i++) {
        if (strcmp(entries[i].name, name) == 0) {
            return &entries[i];
        }
    }
    return NULL;
}

static struct entry *find_stored(const sqlite3_file *db)
{
    for (unsigned i = 0; i < capacity; i++) {
        if (entries[i].db == db) {
            return &entries[i];
        }
    }
    return NULL;
}

static bool is_inherited(const struct entry *e)
{
    return e->name[0] != '\0' && e->db == NULL;
}

static struct entry *find_inherited(sqlite3_file *db)
{
    struct stat st;

    if (capacity == 0 || fstat(db_handle_fds(db).shm, &st) != 0) {
        return NULL;
    }
    for (unsigned i = 0; i < capacity; i++) {
        struct entry *e = &entries[i];

        if (is_inherited(e) && e->shm.device == st.st_dev &&
            e->shm.inode == st.st_ino) {
            return e;
        }
    }
    return NULL;
}

/* ---- inheriting ---------------------------------------------------------- */

static bool is_wal_database(int fd)
{
    uint8_t header[DB_HEADER_BYTES];

    return pread(fd, header, sizeof header, 0) == (ssize_t)sizeof header &&
           db_header_has_magic(header) && db_header_is_wal(header);
}

static void inherit(const char *name, int fd)
{
    struct entry *e = find_name(name);
    int *place = NULL;

    if (e == NULL && (e = find_name("")) != NULL) {
        snprintf(e->name, sizeof e->name, "%s", name);
        e->inherited = (struct handle_fds){-1, -1};
    }
    if (e != NULL) {
        place = is_wal_database(fd) ? &e->inherited.file : &e->inherited.shm;
    }
    if (place != NULL && *place < 0 && fcntl(fd, F_SETFD, FD_CLOEXEC) == 0) {
        *place = fd;
    } else {
        (void)send_entry("FDSTOREREMOVE", name, NULL, 0);
        handle_fds_close((struct handle_fds){fd, -1});
    }
}

/* A node that has crashed may have left locks that keep readers out. A file
 * without a valid header needs a repair, which takes an exclusive lock. */
static void check_inherited(struct entry *e)
{
    struct stat st;

    if (e->inherited.file >= 0 && fstat(e->inherited.shm, &st) == 0 &&
        handle_fds_bar_writers(e->inherited)) {
        e->shm = (struct file_identity){st.st_dev, st.st_ino};
    } else {
        remove_entry(e);
    }
}

static long number_in(const char *variable)
{
    const char *text = getenv(variable);

    return text == NULL ? 0 : strtol(text, NULL, 10);
}

static void inherit_all(void)
{
    const char *listed = getenv("LISTEN_FDNAMES");
    char *names = strdup(listed != NULL ? listed : ""), *rest = names;
    long count = number_in("LISTEN_FDS");

    for (int i = 0; i < count && rest != NULL; i++) {
        const char *name = strsep(&rest, ":");

        if (strncmp(name, PREFIX, strlen(PREFIX)) == 0 &&
            strlen(name) < NAME_BYTES) {
            inherit(name, FIRST_INHERITED + i);
        }
    }
    free(names);
    for (unsigned i = 0; i < capacity; i++) {
        if (is_inherited(&entries[i])) {
            check_inherited(&entries[i]);
        }
    }
}

void lock_store_init(void)
{
    long databases = number_in("FDSTORE") / 2;

    manager = getenv("NOTIFY_SOCKET");
    if (manager != NULL && databases > 0) {
        capacity = databases < LOCK_STORE_DATABASES_MAX
                       ? (unsigned)databases
                       : LOCK_STORE_DATABASES_MAX;
    }
    if (number_in("LISTEN_PID") == getpid()) {
        inherit_all();
        /* The node keeps its process id when it restarts itself. */
        unsetenv("LISTEN_PID");
    }
}

void lock_store_release_inherited(void)
{
    pthread_mutex_lock(&mutex);
    for (unsigned i = 0; i < capacity; i++) {
        if (is_inherited(&entries[i])) {
            remove_entry(&entries[i]);
        }
    }
    pthread_mutex_unlock(&mutex);
}

/* ---- handles ------------------------------------------------------------- */

void lock_store_take_over(sqlite3_file *db)
{
    const struct entry *e;

    pthread_mutex_lock(&mutex);
    e = find_inherited(db);
    if (e != NULL && handle_fds_share_write_lock(db_handle_fds(db))) {
        handle_fds_admit_writers(e->inherited);
    }
    pthread_mutex_unlock(&mutex);
}

void lock_store_hand_back(sqlite3_file *db)
{
    const struct entry *e;

    pthread_mutex_lock(&mutex);
    e = find_inherited(db);
    if (e != NULL) {
        /* The handle may still have exclusive locks. */
        (void)handle_fds_bar_writers(db_handle_fds(db));
        (void)handle_fds_bar_writers(e->inherited);
    }
    pthread_mutex_unlock(&mutex);
}

static void log_full(void)
{
    static bool logged;

    if (capacity > 0 && !logged) {
        logged = true;
        log_info("lock_store_full",
                 "why=\"only %u databases stay locked while the node "
                 "restarts. Run every program that writes with Marmot\"",
                 capacity);
    }
}

static void store(struct entry *e, sqlite3_file *db)
{
    static unsigned count;
    struct handle_fds d = db_handle_fds(db);
    const int fds[] = {d.file, d.shm};
    struct entry added = {.db = db};

    snprintf(added.name, sizeof added.name, PREFIX "%" PRIx64 "-%x", clock_us(),
             count++);
    if (send_entry("FDSTORE", added.name, fds, 2)) {
        *e = added;
    }
}

void lock_store_add(sqlite3_file *db)
{
    struct entry *e;

    pthread_mutex_lock(&mutex);
    e = find_inherited(db);
    if (e != NULL) {
        remove_entry(e);
    } else {
        e = find_name("");
    }
    if (e != NULL) {
        store(e, db);
    } else {
        log_full();
    }
    pthread_mutex_unlock(&mutex);
}

bool lock_store_has(sqlite3_file *db)
{
    bool has;

    pthread_mutex_lock(&mutex);
    has = find_stored(db) != NULL;
    pthread_mutex_unlock(&mutex);
    return has;
}

void lock_store_remove(sqlite3_file *db)
{
    struct entry *e;

    pthread_mutex_lock(&mutex);
    e = find_stored(db);
    if (e != NULL) {
        remove_entry(e);
    }
    pthread_mutex_unlock(&mutex);
}
