/* In systemd's store, both descriptors of a database have one name, which
 * begins with PREFIX. sd_notify(3) and sd_listen_fds(3) describe the protocol.
 * A new node takes the locks over in these steps:
 *
 * 1. It collects the pairs from the store, the parcel and the previous keeper,
 *    and reduces their locks to those of an idle node. It closes a pair that is
 *    incomplete, or whose database has no valid header. The other pairs get a
 *    holder at once, because this node may crash too.
 * 2. When it opens a database, it finds the pair by the inode of the -shm. The
 *    new handle takes a shared lock on the write slot before the pair releases
 *    its own, so no writer gets in between.
 * 3. If the open succeeds, the handle's descriptors replace the pair. If it
 *    fails, the pair locks writers out again.
 * 4. At the end of its start, the node releases the pairs that are left. */
#include "vfs/file/lock_store.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/hash_table.h"
#include "base/list.h"
#include "base/match.h"
#include "base/out_of_memory.h"
#include "base/service_manager.h"
#include "vfs/file/base_files.h"
#include "vfs/file/db_handle.h"
#include "vfs/file/lock_keeper.h"
#include "vfs/shared/db_header.h"

#define PREFIX "marmot-locks-"
#define PARCEL_NAME PREFIX "parcel"
#define NAME_BYTES 40
#define FIRST_INHERITED 3
/* systemd needs a free descriptor number between the count of stored ones and
 * 1,024, or it cannot start the node. The stored ones can have those numbers.
 */
#define STORED_DATABASES_MAX 256

enum holder { NO_HOLDER, SYSTEMD, KEEPER, HOLDERS };

struct entry {
    struct list link;        /* It is in `inherited` or in `opened`. */
    struct hash_link by_shm; /* It is in `table`. */
    struct file_identity shm;
    sqlite3_file *db;      /* It is NULL in an inherited entry. */
    struct handle_fds fds; /* An inherited entry owns them. */
    enum holder holder;
    char name[NAME_BYTES]; /* It is valid if systemd is the holder. */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct list inherited = {&inherited, &inherited};
static struct list opened = {&opened, &opened};
static struct hash_table table;
static long held[HOLDERS]; /* The number of databases that each holder has. */
static long capacity;      /* The number that systemd accepts. */
static const char *manager;
static char raft_directory[PATH_MAX]; /* It is "" before lock_store_init(). */
static int keeper = -1;

/* ---- holders ------------------------------------------------------------- */

static bool tell_systemd(const char *request, const char *name, const int *fds,
                         unsigned count)
{
    char text[NAME_BYTES + 32];

    snprintf(text, sizeof text, "%s=1\nFDNAME=%s", request, name);
    return service_manager_send(manager, text, fds, count);
}

/* The parcel is a datagram socket, because systemd closes a stored socket that
 * reports the exit of its peer. */
static void start_keeper(void)
{
    int parcel[2] = {-1, -1};

    if (manager != NULL &&
        socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, parcel) == 0) {
        (void)tell_systemd("FDSTOREREMOVE", PARCEL_NAME, NULL, 0);
        (void)tell_systemd("FDSTORE", PARCEL_NAME, parcel, 1);
    }
    keeper = lock_keeper_start(raft_directory, parcel[1]);
    close(parcel[0]);
    close(parcel[1]);
}

static void set_holder(struct entry *e, enum holder holder)
{
    held[e->holder]--;
    e->holder = holder;
    held[holder]++;
}

static void hold(struct entry *e)
{
    static unsigned count;

    if (held[SYSTEMD] < capacity) {
        snprintf(e->name, sizeof e->name, PREFIX "%" PRIx64 "-%x", clock_us(),
                 count++);
        if (tell_systemd("FDSTORE", e->name, (int[]){e->fds.file, e->fds.shm},
                         2)) {
            set_holder(e, SYSTEMD);
            return;
        }
    }
    if (keeper < 0) {
        start_keeper();
    }
    if (lock_keeper_hold(keeper, e->fds)) {
        set_holder(e, KEEPER);
    }
}

static void withdraw(struct entry *e)
{
    if (e->holder == SYSTEMD) {
        (void)tell_systemd("FDSTOREREMOVE", e->name, NULL, 0);
    } else if (e->holder == KEEPER) {
        lock_keeper_forget(keeper, e->fds);
    }
    set_holder(e, NO_HOLDER);
}

/* Finds a holder for each entry that has `former`. */
static void hold_again(enum holder former)
{
    struct list *const lists[] = {&inherited, &opened};

    for (int i = 0; i < 2; i++) {
        for (struct list *l = lists[i]->next; l != lists[i]; l = l->next) {
            struct entry *e = LIST_ENTRY(l, struct entry, link);

            if (e->holder == former) {
                withdraw(e);
                hold(e);
            }
        }
    }
}

void lock_store_tick(void)
{
    pthread_mutex_lock(&mutex);
    if (keeper >= 0 && lock_keeper_has_exited(keeper)) {
        close(keeper);
        start_keeper();
        hold_again(KEEPER);
    } else if (held[NO_HOLDER] > 0) {
        hold_again(NO_HOLDER);
    }
    pthread_mutex_unlock(&mutex);
}

void lock_store_leave_systemd(void)
{
    pthread_mutex_lock(&mutex);
    capacity = 0;
    hold_again(SYSTEMD);
    pthread_mutex_unlock(&mutex);
}

void lock_store_close(void)
{
    if (keeper >= 0 && held[KEEPER] == 0) {
        lock_keeper_stop(keeper);
        keeper = -1;
    }
}

/* ---- entries ------------------------------------------------------------- */

static struct file_identity identify(int fd)
{
    struct stat st = {0};

    (void)fstat(fd, &st);
    return (struct file_identity){st.st_dev, st.st_ino};
}

static struct entry *add_entry(sqlite3_file *db, struct handle_fds fds)
{
    struct entry *e = must_alloc(sizeof *e);

    *e = (struct entry){.db = db, .fds = fds, .shm = identify(fds.shm)};
    list_push(db != NULL ? &opened : &inherited, &e->link);
    hash_table_put(&table, &e->by_shm, (uint32_t)e->shm.inode);
    held[NO_HOLDER]++;
    return e;
}

/* The holder keeps its copies. */
static void free_entry(struct entry *e)
{
    list_remove(&e->link);
    hash_table_remove(&table, &e->by_shm);
    free(e);
}

static void remove_entry(struct entry *e)
{
    withdraw(e);
    held[NO_HOLDER]--;
    if (e->db == NULL) {
        handle_fds_close(e->fds);
    }
    free_entry(e);
}

/* Finds the entry of `owner` for the -shm of `db`. NULL is the owner of the
 * inherited entries. */
static struct entry *find_entry(sqlite3_file *db, const sqlite3_file *owner)
{
    struct file_identity shm;

    if (table.count == 0) {
        return NULL;
    }
    shm = identify(db_handle_fds(db).shm);
    for_each_hashed (l, &table, (uint32_t)shm.inode) {
        struct entry *e = LIST_ENTRY(l, struct entry, by_shm);

        if (e->db == owner && e->shm.device == shm.device &&
            e->shm.inode == shm.inode) {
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

/* A node that has crashed may have left locks that keep readers out. A file
 * without a valid header needs a repair, which takes an exclusive lock. */
static bool is_usable(struct handle_fds d)
{
    return is_wal_database(d.file) && handle_fds_bar_writers(d) &&
           fcntl(d.file, F_SETFD, FD_CLOEXEC) == 0 &&
           fcntl(d.shm, F_SETFD, FD_CLOEXEC) == 0;
}

static void inherit_from_keeper(struct handle_fds d)
{
    if (is_usable(d)) {
        (void)add_entry(NULL, d);
    } else {
        handle_fds_close(d);
    }
}

/* `second` is -1 if only one descriptor has the name. */
static void inherit_from_store(const char *name, int first, int second)
{
    struct handle_fds d = is_wal_database(first)
                              ? (struct handle_fds){first, second}
                              : (struct handle_fds){second, first};
    struct entry *e;

    if (strcmp(name, PARCEL_NAME) == 0) {
        lock_keeper_unpack(first, inherit_from_keeper);
    }
    if (!is_usable(d)) {
        (void)tell_systemd("FDSTOREREMOVE", name, NULL, 0);
        handle_fds_close(d);
        return;
    }
    e = add_entry(NULL, d);
    snprintf(e->name, sizeof e->name, "%s", name);
    set_holder(e, SYSTEMD);
}

static long number_in(const char *variable)
{
    const char *text = getenv(variable);

    return text == NULL ? 0 : strtol(text, NULL, 10);
}

/* systemd passes the descriptors of one message next to each other. */
static void read_store(void)
{
    const char *listed = getenv("LISTEN_FDNAMES");
    char *names = strdup(listed != NULL ? listed : ""), *rest = names;
    const char *next = strsep(&rest, ":");
    long end = FIRST_INHERITED + number_in("LISTEN_FDS");

    for (int fd = FIRST_INHERITED; fd < end && next != NULL; fd++) {
        const char *name = next;
        int first = fd, second = -1;

        next = strsep(&rest, ":");
        if (next != NULL && strcmp(next, name) == 0) {
            second = ++fd;
            next = strsep(&rest, ":");
        }
        if (starts_with(name, PREFIX) && strlen(name) < NAME_BYTES) {
            inherit_from_store(name, first, second);
        }
    }
    free(names);
}

void lock_store_init(const char *raft_path, bool uses_systemd)
{
    long pairs = (number_in("FDSTORE") - 1) / 2; /* The parcel needs one. */

    snprintf(raft_directory, sizeof raft_directory, "%s", raft_path);
    manager = uses_systemd && pairs > 0 ? getenv("NOTIFY_SOCKET") : NULL;
    if (manager != NULL) {
        capacity = pairs < STORED_DATABASES_MAX ? pairs : STORED_DATABASES_MAX;
    }
    if (number_in("LISTEN_PID") == getpid()) {
        read_store();
        /* The node keeps its process id when it restarts itself. */
        unsetenv("LISTEN_PID");
    }
    lock_keeper_ask(raft_path, inherit_from_keeper);
    hold_again(NO_HOLDER);
}

void lock_store_release_stopped(const char *raft_path)
{
    lock_keeper_ask(raft_path, handle_fds_close);
}

bool lock_store_has_inherited(void)
{
    bool has;

    pthread_mutex_lock(&mutex);
    has = !list_empty(&inherited);
    pthread_mutex_unlock(&mutex);
    return has;
}

void lock_store_release_inherited(void)
{
    struct list *l;

    pthread_mutex_lock(&mutex);
    while ((l = list_pop(&inherited)) != NULL) {
        remove_entry(LIST_ENTRY(l, struct entry, link));
    }
    pthread_mutex_unlock(&mutex);
}

/* ---- handles ------------------------------------------------------------- */

bool lock_store_take_over(sqlite3_file *db)
{
    const struct entry *e;
    bool moves;

    pthread_mutex_lock(&mutex);
    e = find_entry(db, NULL);
    moves = e != NULL && handle_fds_share_write_lock(db_handle_fds(db));
    if (moves) {
        handle_fds_admit_writers(e->fds);
    }
    pthread_mutex_unlock(&mutex);
    return moves;
}

void lock_store_hand_back(sqlite3_file *db)
{
    const struct entry *e;

    pthread_mutex_lock(&mutex);
    e = find_entry(db, NULL);
    if (e != NULL) {
        /* The handle may still have exclusive locks. */
        (void)handle_fds_bar_writers(db_handle_fds(db));
        (void)handle_fds_bar_writers(e->fds);
    }
    pthread_mutex_unlock(&mutex);
}

void lock_store_add(sqlite3_file *db)
{
    struct entry *e;

    pthread_mutex_lock(&mutex);
    e = find_entry(db, NULL);
    if (e != NULL) {
        remove_entry(e);
    }
    if (raft_directory[0] != '\0') {
        hold(add_entry(db, db_handle_fds(db)));
    }
    pthread_mutex_unlock(&mutex);
}

void lock_store_remove(sqlite3_file *db)
{
    struct entry *e;

    pthread_mutex_lock(&mutex);
    e = find_entry(db, db);
    if (e != NULL) {
        remove_entry(e);
    }
    pthread_mutex_unlock(&mutex);
}

bool lock_store_keep(sqlite3_file *db, bool is_requested)
{
    struct entry *e;
    bool keeps;

    pthread_mutex_lock(&mutex);
    e = find_entry(db, db);
    keeps = e != NULL && e->holder != NO_HOLDER &&
            (!is_requested || manager != NULL || db_handle_has_others(db));
    if (keeps) {
        free_entry(e);
    }
    pthread_mutex_unlock(&mutex);
    return keeps;
}
