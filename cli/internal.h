/* The parts of the command line, for its own files.
 *
 *   cli.c      what is typed
 *   call.c     the flags that a command has received
 *   config.c   the node's configuration file
 *   host_node.c the nodes of this host
 *   node_choice.c, target.c which node a command asks
 *   print.c    what all commands say things with
 *   commands.c all commands, flags.c all flags: the reference
 *   help.c     help, version
 *   http.c     one request to the pane
 *   status.c   status, info, list
 *   overview.c what is asked first
 *   copies.c   on which nodes each database is
 *   lead.c     move, shuffle
 *   members.c  remove, promote, demote
 *   databases.c attach, detach, drop
 *   rename.c    rename
 *   shards.c    shards
 *   backup.c   backup
 *   restore.c  restore
 *   verify.c   verify
 *   doctor*.c  doctor
 *   run.c      run
 *   library.c  where the libraries are
 *   progress.c how far it is
 *   table.c    columns for people */
#ifndef CLI_INTERNAL_H
#define CLI_INTERNAL_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/command_error.h"

struct cli_node;
struct command;
struct config;
struct flag;
struct mirror_flags;

struct call_flag {
    const struct command_flag *row;
    char *value; /* It is "" for a switch. */
};

/* What was given besides the command. */
struct call {
    const struct command *command;
    const struct cli_node *node;
    const char *pane;            /* host:port or URL */
    const char *ca;              /* file; NULL: the system's */
    bool pinned;                 /* `ca` is the pane's own certificate. */
    const char *key;             /* The AUTH_KEY may be NULL. */
    const struct config *config; /* It describes this host's node. */
    bool json;                   /* answers for programs */
    bool quiet;                  /* nothing is said when it fails */
    bool all;                    /* The command handles every database. */
    struct mirror_flags *files;  /* These are -files and its related flags. */
    unsigned timeout_s;
    uint64_t retry_ms; /* Retry-After is followed for this much longer. */
    int argc;          /* of the command, without flags */
    char **argv;
    char **program;          /* See COMMAND_STARTS_PROGRAM; it may be NULL. */
    struct call_flag *flags; /* They are in the order of the command line. */
    unsigned flag_count;
};

/* ---- call.c ---- */

/* Returns the last value of the flag `name`, or NULL if it is not given. */
const char *call_value(const struct call *c, const char *name);
bool call_has(const struct call *c, const char *name);
/* Returns true if a flag asks for an earlier state of a database. */
bool call_selects_state(const struct call *c);
void call_close(struct call *c);

/* ---- print.c ---- */

/* As it came, with line breaks. Returns 0. */
int show_json(const json_t *document);

/* Never NULL: "-" where there is nothing. `room` holds numbers. */
const char *show_text(const json_t *object, const char *key, char room[32]);
uint64_t show_number(const json_t *object, const char *key);

/* Returns the database `name` in a status document, or NULL. */
const json_t *status_database(const json_t *document, const char *name);

/* ---- help.c ---- */

int help_command(const struct call *c);
int version_command(const struct call *c);
void help_print_command(const struct command *about);
/* Describes the flag that `word` names, with or without dashes. Returns false
 * for a command, an unknown word, or a flag of `marmot help` itself. */
bool help_print_flag(const struct flag *node_flags, const char *word);

/* ---- http.c ---- */

/* Ask the pane. On 2xx, and on 503 with `any`, returns the document, which the
 * caller lets go; otherwise says what is wrong on stderr and returns NULL. */
json_t *http_get(const struct call *c, const char *path, bool any);
json_t *http_post(const struct call *c, const char *path);
/* Also sets *refused if the request has certainly had no effect. */
json_t *http_post_outcome(const struct call *c, const char *path,
                          bool *refused);

/* The same, with a call about once a second while the answer is awaited. */
json_t *http_post_watched(const struct call *c, const char *path,
                          void (*tick)(void *arg), void *arg);

/* Takes an answer as it comes. */
struct http_sink {
    void *arg;
    void (*header)(void *arg, const char *name, const char *value);
    /* Not 0: stop; it has said why. */
    int (*bytes)(void *arg, const void *bytes, size_t len);
};

/* Returns 0, or 1 after a line on stderr. */
int http_stream(const struct call *c, const char *path, struct http_sink *sink);

/* Writes "/ROUTE/NAME?path=PATH", with up to 3 bytes for each of `path`. */
void http_path_query(char *out, size_t size, const char *route,
                     const char *name, const char *path);

/* Returns the status document, which lists at least the database `name` if
 * the node has it. Otherwise as http_get. */
json_t *http_status_of(const struct call *c, const char *name);

/* Finds the user whose process answers at the control pane's address. Returns
 * 0, -EREMOTE for an address of another host or container, or another error. */
int http_find_user(const struct call *c, uid_t *out);

/* ---- status.c ---- */

/* Returns the document that marmot status shows, as http_get() does. */
json_t *status_fetch(const struct call *c);
void status_print(const struct call *c, const json_t *document);
/* Returns true if status and list can search for `text`. An argument with a
 * slash is the path of one database instead. */
bool status_search_valid(const char *text);
int show_status(const struct call *c);
int show_info(const struct call *c);
int show_list(const struct call *c);

/* ---- copies.c ---- */

struct table;
/* Adds the cells COPIES, FAILURES-TOLERATED and ON-NODES. The last two are
 * empty unless `detailed` is set. */
void copies_add_cells(struct table *t, const json_t *database,
                      const json_t *peers, bool detailed);

/* ---- overview.c ---- */

void overview_verdict(const json_t *document);
/* `all` adds the totals, the commits and the disks. */
void overview_print(const json_t *document, bool all);
enum going_back {
    GOING_BACK_UNKNOWN,
    GOING_BACK_POSSIBLE,
    GOING_BACK_IMPOSSIBLE
};
/* Tells whether a release with the `supported` features could replace the node
 * of a status document, which may be NULL. */
enum going_back overview_going_back(const json_t *document, uint64_t supported);
/* The last ones, as a table. */
void overview_events(const json_t *document);

/* ---- lead.c ---- */

int lead_move(const struct call *c);
int lead_shuffle(const struct call *c);

/* ---- members.c ---- */

int members_remove(const struct call *c);
int members_promote(const struct call *c);
int members_demote(const struct call *c);

/* ---- waiting.c ---- */

/* Prints the status of a node that has no cluster yet. Returns false, and
 * prints nothing, for any other node. */
bool waiting_print(const json_t *document);
/* Waits up to -timeout for a starting node, if the command depends on the
 * node's logs or databases. The command itself reports any failure. */
void waiting_for_start(const struct call *c);

/* ---- databases.c ---- */

int databases_attach(const struct call *c);
int databases_detach(const struct call *c);
int databases_drop(const struct call *c);
int rename_command(const struct call *c);
int shards_command(const struct call *c);

/* ---- backup.c, restore.c, verify.c ---- */

int backup_command(const struct call *c);
int restore_command(const struct call *c);
/* Returns true if a database of /status has never had any pages. */
bool status_has_no_pages(const json_t *database);
int import_command(const struct call *c);
int verify_command(const struct call *c);

/* ---- doctor.c ---- */

int doctor_command(const struct call *c);

/* ---- run.c ---- */

int run_command(const struct call *c);

/* ---- singleton.c ---- */

int retire_command(const struct call *c);
int switchover_command(const struct call *c);
/* Finds the path of the database of -singleton. Returns 0 or an exit status. */
int singleton_path(const struct call *c, char *out, size_t size);
/* Returns true if `node` has a role. Warns if that role has no standby. */
bool singleton_runs_on(const struct call *c, uint64_t node);
/* Returns how long a host may take to give up a role. */
uint64_t singleton_handover_ms(const struct call *c);
/* Repeats a POST for up to `wait_ms`. Returns true if an answer says "done". */
bool singleton_post_until_done(const struct call *c, const char *path,
                               uint64_t wait_ms);

/* ---- progress.c ---- */

/* "backup main: 45 % of 1.2 GiB, 80.0 MiB/s" on a terminal, now and then. */
struct progress {
    const char *what, *name;
    uint64_t shown_ms, begun_ms;
};
bool progress_wanted(void);
/* Erases the terminal's current line. */
void progress_erase(void);
/* `progress` is a struct progress, so that this can be a callback. */
void progress_show(void *progress, uint64_t done, uint64_t all);
/* The same in pages. */
void progress_pages(struct progress *p, uint64_t done, uint64_t all,
                    uint64_t page_size);
/* Announces a step whose progress is not known. */
void progress_note(const char *what, const char *name);
/* Clear the line. */
void progress_end(struct progress *p);

/* "1.2 GiB" */
const char *progress_bytes(uint64_t bytes, char room[32]);

#endif
