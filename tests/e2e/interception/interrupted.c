/* A program whose signal handler lacks SA_RESTART: interrupted MODE PATH.
 * It exits with 0 if all calls behave as on a plain file. */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#define SIGNALS 1500
#define EXPECT(condition) expect(condition, #condition)

static volatile sig_atomic_t signals;
static char *path;

static void expect(bool holds, const char *text)
{
    if (!holds) {
        printf("failed: %s: %s\n", text, strerror(errno));
        exit(1);
    }
}

static void count_signal(int number)
{
    signals += number == SIGALRM;
}

static void install_handler(int flags)
{
    struct sigaction action = {.sa_handler = count_signal, .sa_flags = flags};

    EXPECT(sigaction(SIGALRM, &action, NULL) == 0);
}

static void start_timer(void)
{
    const struct itimerval often = {{0, 400}, {0, 400}};

    EXPECT(setitimer(ITIMER_REAL, &often, NULL) == 0);
}

static void mask_alarm(int how)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, SIGALRM);
    pthread_sigmask(how, &set, NULL);
}

/* Prints the number of commits, and keeps the connection until input ends. */
static void commit(void)
{
    int rows = 0;
    sqlite3 *db;

    EXPECT(sqlite3_open(path, &db) == SQLITE_OK);
    sqlite3_busy_timeout(db, 600000); /* Signals shorten its sleeps. */
    EXPECT(sqlite3_exec(db, "CREATE TABLE t(a)", NULL, NULL, NULL) == 0);
    start_timer();
    for (; signals < SIGNALS || rows < 300; rows++) {
        EXPECT(sqlite3_exec(db, "INSERT INTO t VALUES(1); SELECT * FROM t",
                            NULL, NULL, NULL) == SQLITE_OK);
    }
    mask_alarm(SIG_BLOCK);
    printf("%d\n", rows);
    (void)getchar();
}

static void *change_files(void *unused)
{
    mask_alarm(SIG_UNBLOCK);
    start_timer();
    while (signals < SIGNALS) {
        EXPECT(close(open("a", O_RDWR | O_CREAT | O_EXCL, 0600)) == 0);
        EXPECT(close(open("/dev/null", O_WRONLY)) == 0);
        EXPECT(rename("a", "b") == 0 && unlink("b") == 0);
        EXPECT(mkdir("c", 0700) == 0 && rmdir("c") == 0);
        install_handler(0);
    }
    return unused;
}

static void change_files_in_thread_of_child(void)
{
    pthread_t thread;
    int status;

    mask_alarm(SIG_BLOCK);
    if (fork() == 0) {
        EXPECT(pthread_create(&thread, NULL, change_files, NULL) == 0);
        exit(pthread_join(thread, NULL));
    }
    EXPECT(wait(&status) > 0 && status == 0);
}

static void wait_in_vain(void)
{
    static char bytes[1 << 20];
    struct flock lock = {.l_type = F_WRLCK};
    int ends[2], holder = creat("locked", 0600), waiter = creat("locked", 0600);

    EXPECT(pipe(ends) == 0 && mkfifo("fifo", 0600) == 0);
    start_timer();
    EXPECT(read(ends[0], bytes, 1) < 0 && errno == EINTR);
    EXPECT(write(ends[1], bytes, sizeof bytes) > 0);
    EXPECT(write(ends[1], bytes, 1) < 0 && errno == EINTR);
    EXPECT(open("fifo", O_WRONLY) < 0 && errno == EINTR);
    EXPECT(fcntl(holder, F_OFD_SETLK, &lock) == 0);
    EXPECT(fcntl(waiter, F_OFD_SETLKW, &lock) < 0 && errno == EINTR);
    EXPECT(usleep(900000) < 0 && errno == EINTR);
}

int main(int argc, char **argv)
{
    EXPECT(argc == 3);
    setlinebuf(stdout);
    path = argv[2];
    install_handler(strcmp(argv[1], "restarting") == 0 ? SA_RESTART : 0);
    if (strcmp(argv[1], "commit") == 0) {
        commit();
        return 0;
    }
    EXPECT(chdir(path) == 0 && unlink("absent") < 0);
    if (strcmp(argv[1], "files") == 0) {
        change_files(NULL);
    } else if (strcmp(argv[1], "child") == 0) {
        change_files_in_thread_of_child();
    } else if (strcmp(argv[1], "wait") == 0) {
        wait_in_vain();
    } else {
        printf("%d\n", getpid());
        (void)getchar();
        execlp("grep", "grep", "TracerPid", "/proc/self/status", NULL);
    }
    return 0;
}
