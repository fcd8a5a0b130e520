/* marmot: the node, and the commands to it. */
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/err.h"
#include "base/invariant.h"
#include "base/log.h"
#include "cli/cli.h"
#include "cli/library.h"
#include "consensus/transport/secrets.h"
#include "hosting/mirror/process.h"
#include "import/acting.h"
#include "node/archive/archiver.h"
#include "node/cleanup.h"
#include "node/copy/socket_path.h"
#include "node/core/owner.h"
#include "node/directory/folder_claim.h"
#include "node/directory/path_lock.h"
#include "node/follow/followers.h"
#include "node/init.h"
#include "node/node.h"
#include "node/offline.h"
#include "node/options/hide.h"
#include "node/options/options.h"
#include "node/options/table.h"
#include "node/process.h"
#include "node/recover.h"
#include "vfs/file/cut_file.h"
#include "vfs/file/lock_keeper.h"
#include "vfs/file/lock_store.h"

#define LAST_LINES_MS 1000

/* Smaller blocks are used again, which spares batches their page faults. What
 * is free goes back to the system once a second (admin/node_health.c). */
#define LARGE_BLOCK_BYTES (4 << 20)

/* `marmot secret`: for the file that all nodes have. */
static int print_secret(void)
{
    char secret[SECRET_CHARS + 1];

    if (secrets_make(secret) != 0) {
        fputs("marmot: the kernel provides no random numbers\n", stderr);
        return 1;
    }
    return puts(secret) < 0 || fflush(stdout) != 0;
}

/* The claims come first: a node can wait a long time for its peers, and
 * programs must not write to plain files meanwhile. */
static int run(struct options *options)
{
    const char *in_use;
    bool claimed;
    int status;

    socket_use_directory(options->socket_dir);
    if (options->cleanup || options->claim) {
        if (!offline_act_as_node(options->raft_path, options)) {
            return 1;
        }
        offline_make_directories(options);
    }
    status = socket_make_directory();
    if (status != 0) {
        log_error("socket_dir",
                  "path=%s why=\"%s. Create the directory, and let this user "
                  "write to it\"",
                  options->socket_dir, err_str(status));
        return 1;
    }
    folder_claim_read_scope(options);
    if (options->cleanup) {
        lock_store_release_stopped(options->raft_path);
        return cleanup_run(options);
    }
    owner_make_db_dir(options);
    if (!options->claim && archiver_check_directory(options) != 0) {
        return 2;
    }
    in_use = options->claim ? NULL : path_lock_all(options);
    if (in_use != NULL) {
        log_error("fatal", PATH_LOCK_REFUSAL, in_use);
        return 1;
    }
    claimed = folder_claim_all(options);
    if (options->claim) {
        return claimed ? 0 : 1;
    }
    if (options->follower == NULL) {
        options_log_unknown_variables();
    }
    if (archiver_acquire_lease(options) != 0) {
        return 1;
    }
    status = node_run(options);
    if (status != NODE_AGAIN && archiver_release_lease(status == 0) != 0) {
        status = 1;
    }
    owner_give_files(options->raft_path);
    return status;
}

/* main() asks before process_prepare() replaces a closed output with /dev/null.
 */
static bool backs_up_to_stdout(int argc, char **argv)
{
    for (int i = 2; i < argc; i++) {
        if (strcmp(argv[i], "-") == 0) {
            return strcmp(argv[1], "backup") == 0;
        }
    }
    return false;
}

static int run_node(struct options *options, char **argv);

/* A follower never restarts itself, so it needs no arguments for that. */
static int run_follower(const struct call *c)
{
    static struct options options;
    int status = follower_prepare(c, &options);

    return status != 0 ? status : run_node(&options, NULL);
}

static int run_command_line(int argc, char **argv)
{
    const struct cli_node node = {node_flag_texts(), node_flag_is_of_host,
                                  recover_run, print_secret, run_follower};

    return cli_main(argc, argv, &node);
}

/* A setup command's test commit, and the programs of marmot dev, need the
 * restrictions that the other commands lift. */
static void allow_own_files(const struct command *command)
{
    if (command != NULL && command->setup == NULL) {
        process_open_unsupervised();
        if ((command->traits & COMMAND_STARTS_PROGRAM) == 0) {
            process_allow_plain_files();
        }
    }
}

/* Returns the exit status, unless the node restarts itself. Closes `options`.
 */
static int run_node(struct options *options, char **argv)
{
    int status;

    init_fork_node(options);
    /* Scripts for log rotation commonly send these signals. */
    signal(SIGUSR1, SIG_IGN);
    signal(SIGUSR2, SIG_IGN);
    process_allow_plain_files();
    process_raise_descriptors();
    /* With -exec, the application would inherit systemd's descriptors. */
    if (!options->claim && !options->cleanup) {
        lock_store_init(options->raft_path, options->exec[0] == '\0');
    }
    mallopt(M_MMAP_THRESHOLD, LARGE_BLOCK_BYTES);
    mallopt(M_TRIM_THRESHOLD, 2 * LARGE_BLOCK_BYTES);
    log_set_level(options->verbose ? LOG_DEBUG : LOG_INFO);
    log_never_wait();
    invariant_set_fatal(getenv("MARMOT_ABORT_ON_BUG") != NULL);
    status = run(options);
    acting_end();
    log_finish(LAST_LINES_MS);
    options_close(options);
    lock_store_close();
    return status != NODE_AGAIN ? status : process_again(argv);
}

int main(int argc, char **argv)
{
    struct options options = {0};
    char why[1024];

    if (mirror_is_process(argc, argv)) {
        return mirror_process_run(argc, argv, library_load_vfs);
    }
    if (lock_keeper_is_process(argc, argv)) {
        lock_keeper_run();
    }
    if (argc < 2 && !options_in_environment()) {
        return cli_usage();
    }
    cli_move_command_first(argc, argv);
    if (argc > 1 && strcmp(argv[1], "run") == 0) {
        /* The program inherits the process unchanged. */
        return process_prepare_run(argv) != 0 ? 1
                                              : run_command_line(argc, argv);
    }
    if (backs_up_to_stdout(argc, argv) && fcntl(STDOUT_FILENO, F_GETFD) < 0) {
        fputs(
            "marmot: the standard output is closed: redirect it, or name a "
            "file\n",
            stderr);
        return 1;
    }
    if (process_prepare(argv) != 0) {
        return 1;
    }
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* The write fails with EFBIG instead. */
    cut_file_survive();
    if (argc == 2 && (strcmp(argv[1], "--version") == 0 ||
                      strcmp(argv[1], "-version") == 0)) {
        argv[1] = (char *)"version"; /* no flag: -v is -verbose */
    }
    if (argc > 1 && argv[1][0] != '-') {
        allow_own_files(command_find(argv[1]));
        return run_command_line(argc, argv);
    }
    options_hide_secrets(argc, argv);
    if (options_parse(&options, argc, argv, why, sizeof why) != 0) {
        fprintf(stderr, "marmot: %s\n", why);
        options_close(&options);
        return 2;
    }
    if (options.help) {
        cli_help();
        options_close(&options);
        return 0;
    }
    return run_node(&options, argv);
}
