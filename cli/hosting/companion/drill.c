/* marmot drill: tries an application on every host.
 *
 *   1. Each companion inspects its host (hosting/companion/inspection.h). If
 * the application has units on all hosts, that includes a test commit.
 *   2. The role, if there is one, moves to each standby that has passed, and
 *      then back. After a failure or an interruption, it returns to a host on
 *      which the application has worked.
 *
 * A child process makes the moves, so that it can still return the role if the
 * command is killed. */
#include "cli/hosting/companion/drill.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "base/subprocess.h"
#include "cli/hosting/companion/companion.h"
#include "cli/question.h"
#include "cli/table.h"

static const char *const outcomes[] = {[DRILL_SKIPPED] = "skipped",
                                       [DRILL_WORKS] = "works",
                                       [DRILL_FAILED] = "failed"};

static const char *name_of(const struct drill *d)
{
    return d->call->argv[0];
}

static struct drill_host *find_holder(struct drill *d)
{
    for (struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        if (h->node == drill_holder(d)) {
            return h;
        }
    }
    return NULL;
}

static void take_log(const struct drill *d, struct drill_host *h)
{
    snprintf(h->log, sizeof h->log, "%s", drill_text(d, h, "log"));
}

/* ---- the plan ------------------------------------------------------------ */

static bool may_use_outdated(const struct drill *d, const struct drill_host *h)
{
    return call_has(d->call, "yes") ||
           (question_has_terminal() &&
            question_ask("%s has missed an update of %s, so an older version "
                         "would use the databases. Try that host anyway?",
                         h->label, name_of(d)));
}

/* Concludes what the inspection shows, and plans a move if that must decide. */
static void judge(struct drill *d, struct drill_host *h)
{
    const char *state = drill_text(d, h, "state");
    bool is_standby =
        strcmp(state, "standby") == 0 || strcmp(state, "waiting") == 0;

    if (!drill_flag(d, h, "inspected")) {
        drill_conclude(h, DRILL_FAILED, "%s",
                       strcmp(state, "unknown") == 0
                           ? "no companion reports from it. Start the host and "
                             "its companion, or run marmot connect there"
                           : "its companion has not answered. Restart it");
    } else if (drill_flag(d, h, "commit_failed")) {
        drill_conclude(h, DRILL_FAILED, "the test commit has failed");
        take_log(d, h);
    } else if ((!is_standby && !drill_confirm(d, h)) ||
               drill_text(d, h, "problem")[0] != '\0') {
        const char *problem = drill_text(d, h, "problem");

        drill_conclude(h, DRILL_FAILED, "%s",
                       problem[0] != '\0' ? problem : "it does not run there");
        h->wants_log = !is_standby && !drill_flag(d, h, "confirmed");
    } else if (!drill_flag(d, h, "needs_role") || h->node == drill_holder(d)) {
        drill_pass(d, h);
    } else if (drill_flag(d, h, "outdated") && !may_use_outdated(d, h)) {
        drill_conclude(h, DRILL_SKIPPED,
                       "it has missed an update. Update it, or add -yes to run "
                       "the older version");
    } else {
        h->is_planned = true;
    }
}

/* The role must be able to come back. Returns the number of planned moves. */
static unsigned plan(struct drill *d)
{
    const struct drill_host *origin;
    unsigned moves = 0;

    for (struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        judge(d, h);
    }
    origin = find_holder(d);
    for (struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        if (h->is_planned &&
            (origin == NULL || origin->outcome != DRILL_WORKS)) {
            h->is_planned = false;
            drill_conclude(h, DRILL_SKIPPED,
                           "the application must first work on an active host");
        }
        moves += h->is_planned;
    }
    return moves;
}

/* ---- the moves ----------------------------------------------------------- */

static bool move_back(struct drill *d, struct drill_host *h)
{
    if (drill_holder(d) != h->node) {
        drill_say("Moving %s back to %s.", name_of(d), h->label);
    }
    return drill_move(d, h, false);
}

/* Returns the host that has the role afterwards, or NULL. */
static struct drill_host *recover(struct drill *d, struct drill_host *preferred)
{
    if (preferred->outcome == DRILL_WORKS && move_back(d, preferred)) {
        return preferred;
    }
    for (struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        if (drill_is_starting(d, preferred)) {
            break; /* The user has stopped waiting for it. */
        }
        if (h->outcome == DRILL_WORKS && move_back(d, h)) {
            return h;
        }
    }
    return NULL;
}

static void make_moves(struct drill *d)
{
    struct drill_host *origin = find_holder(d), *at = origin;

    for (struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        if (h->is_planned && (at == NULL || drill_is_interrupted)) {
            drill_conclude(h, DRILL_SKIPPED, "the drill has ended early");
        } else if (h->is_planned) {
            drill_say("Moving %s to %s.", name_of(d), h->label);
            at = drill_move(d, h, true) ? h : NULL;
            drill_say("%s: %s%s%s", h->label, outcomes[h->outcome],
                      h->why[0] != '\0' ? ": " : "", h->why);
            at = at != NULL ? at : recover(d, origin);
        }
    }
    if (at != NULL && at != origin && !drill_is_interrupted) {
        at = recover(d, origin);
    }
    if (at == NULL) {
        cli_fail("%s %s. See marmot status", name_of(d),
                 origin != NULL && drill_is_starting(d, origin)
                     ? "is still starting"
                     : "works on no host now");
    }
}

/* This comes last, so that it does not lengthen a pause. */
static void read_logs(struct drill *d)
{
    bool is_asked = false;

    for (struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        if (h->wants_log && !is_asked) {
            d->token++;
            drill_inspect(d);
            is_asked = true;
        }
        if (h->wants_log) {
            take_log(d, h);
        }
    }
}

/* ---- the report ---------------------------------------------------------- */

static bool has_passed(const struct drill *d)
{
    for (unsigned i = 0; i < d->count; i++) {
        if (d->hosts[i].outcome != DRILL_WORKS) {
            return false;
        }
    }
    return d->count > 0;
}

static json_t *text_or_null(const char *text)
{
    return text[0] != '\0' ? json_string(text) : json_null();
}

static void print_json(const struct drill *d)
{
    json_t *hosts = json_array(), *all;

    for (const struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        json_array_append_new(
            hosts,
            json_pack(
                "{s:I, s:s, s:s, s:o, s:o?, s:o, s:o, s:o}", "node",
                (json_int_t)h->node, "label", h->label, "result",
                outcomes[h->outcome], "pause_ms",
                h->pause_ms >= 0 ? json_integer(h->pause_ms) : json_null(),
                "why", text_or_null(h->why), "log", text_or_null(h->log),
                "local_files", text_or_null(drill_text(d, h, "local_files")),
                "uses_database", h->uses_database ? json_true() : json_null()));
    }
    all = json_pack("{s:s, s:b, s:o, s:o}", "application", name_of(d), "passed",
                    has_passed(d), "active",
                    drill_holder(d) != 0
                        ? json_integer((json_int_t)drill_holder(d))
                        : json_null(),
                    "hosts", hosts);
    show_json(all);
    json_decref(all);
}

static void print_table(const struct drill *d)
{
    struct table t;

    table_init(&t, "HOST RESULT PAUSE WHY");
    for (const struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        char pause[32] = "-";

        if (h->pause_ms >= 0) {
            snprintf(pause, sizeof pause, "%.1f s", (double)h->pause_ms / 1000);
        }
        table_add(&t, h->label);
        table_add(&t, outcomes[h->outcome]);
        table_add(&t, pause);
        table_add(&t, h->why[0] != '\0' ? h->why : "-");
    }
    table_print(&t, stdout);
}

static int report(struct drill *d)
{
    read_logs(d);
    if (d->call->json) {
        print_json(d);
        return !has_passed(d);
    }
    print_table(d);
    for (const struct drill_host *h = d->hosts; h < d->hosts + d->count; h++) {
        const char *files = drill_text(d, h, "local_files");

        if (h->log[0] != '\0') {
            printf("\nThe last log lines on %s:\n%s\n", h->label, h->log);
        }
        if (files[0] != '\0') {
            printf("Note: %s has files that other hosts do not get: %s\n",
                   h->label, files);
        }
    }
    if (has_passed(d) && d->count == 1) {
        printf("%s works, but no other host has it.\n", name_of(d));
    } else {
        printf(has_passed(d) ? "%s works on every host.\n"
                             : "%s has not passed the drill.\n",
               name_of(d));
    }
    return !has_passed(d);
}

/* ---- the processes ------------------------------------------------------- */

static volatile pid_t child;

static void on_signal(int number)
{
    (void)number;
    drill_is_interrupted = 1;
    if (child > 0) {
        kill(child, SIGTERM);
    }
}

/* In a session of its own, the child outlasts a kill of the process group. */
static int move_in_child(struct drill *d)
{
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
    const struct sigaction handler = {.sa_handler = on_signal,
                                      .sa_flags = SA_RESTART};
    int status;

    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++) {
        sigaction(signals[i], &handler, NULL);
    }
    signal(SIGPIPE, SIG_IGN);
    fflush(NULL);
    child = subprocess_fork(SIGTERM, NULL);
    if (child == 0) {
        (void)setsid();
        make_moves(d);
        status = report(d);
        fflush(NULL);
        _exit(status);
    }
    if (child < 0) {
        return cli_fail("cannot start a process: %s", strerror(errno));
    }
    return subprocess_wait(child) != 0;
}

static int run(struct drill *d)
{
    unsigned moves;

    if (!drill_begin(d)) {
        return 1;
    }
    if (strcmp(drill_text(d, d->hosts, "state"), "stopped") == 0) {
        return cli_fail(
            "%1$s is stopped for maintenance. Run marmot resume %1$s",
            name_of(d));
    }
    drill_say("Checking %s on each host.", name_of(d));
    drill_inspect(d);
    moves = plan(d);
    if (moves == 0) {
        return report(d);
    }
    drill_say(
        "The role moves %u times. Each move interrupts %s%s, as a switchover "
        "does.",
        moves + 1,
        drill_flag(d, d->hosts, "serves") &&
                drill_flag(d, d->hosts + 1, "serves")
            ? "the -only-one units of "
            : "",
        name_of(d));
    return move_in_child(d);
}

int drill_command(const struct call *c)
{
    struct drill *d;
    uint32_t id = 0;
    char *role;
    int status = application_take_argument(c, &role);

    if (status != 0) {
        return status;
    }
    (void)!getrandom(&id, sizeof id, 0);
    d = must_alloc(sizeof *d);
    d->call = c;
    d->role = role;
    d->token = (id + UINT64_C(1)) * DRILL_ROUNDS;
    status = run(d);
    json_decref(d->view);
    free(d);
    free(role);
    return status;
}
