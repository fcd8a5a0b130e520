#include "hosting/companion/inspection.h"

#include <signal.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/out_of_memory.h"
#include "base/subprocess.h"
#include "hosting/companion/history.h"

#define INTERVAL_US 30000000u
/* These intervals show soon that someone has fixed the host, or that a unit has
 * recovered before its restart is due. */
#define AFTER_PROBLEM_US 10000000u
#define AFTER_FAULT_US 3000000u
#define UNDECIDED_US 2000000u
/* A service that systemd restarts constantly is inspected no more often. */
#define AFTER_START_US 3000000u
/* Writers that were only waiting have got their locks by then. */
#define AFTER_OUTAGE_US 500000u
#define CHILD_US 30000000u
#define DRILL_CHILD_US 150000000u
/* One failure to inspect is not reported. */
#define DOUBTS_MIN 2u
#define CONFIRM_US 5000000u
/* A run that ends sooner without being confirmed shows nothing. */
#define TRIAL_US 7000000u
#define SAVE_S 600u

void inspection_init(struct inspection *i, inspector_fn *inspector, int state)
{
    i->inspector = inspector;
    i->state = state;
    i->draft = mmap(NULL, sizeof *i->draft, PROT_READ | PROT_WRITE,
                    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (i->draft == MAP_FAILED) {
        out_of_memory(sizeof *i->draft);
    }
    i->observed.present = true;
    history_load(&i->observed.history, state);
}

void inspection_close(struct inspection *i)
{
    if (i->child != 0) {
        kill(i->child, SIGKILL);
        (void)waitpid(i->child, NULL, 0);
    }
    munmap(i->draft, sizeof *i->draft);
}

/* ---- the child ----------------------------------------------------------- */

static struct timespec last_reload(void)
{
    struct stat st;

    return stat(LOAD_STAMP, &st) == 0 ? st.st_mtim : (struct timespec){0};
}

static bool has_new_start(const struct inspection *i,
                          const struct unit_watch *w)
{
    for (unsigned k = 0; k < w->application->n_units; k++) {
        if (!w->application->units[k].on_demand && !w->units[k].is_job &&
            w->units[k].pid != 0 && w->units[k].starts != i->began.starts[k]) {
            return true;
        }
    }
    return false;
}

static bool is_due(const struct inspection *i, const struct inspection_facts *f,
                   uint64_t now_us)
{
    uint64_t confirm_us = i->steady_us + CONFIRM_US;
    struct timespec loaded = last_reload();

    return now_us >= i->next_us ||
           (i->is_outage
                ? now_us - i->began.us >= AFTER_FAULT_US
                : i->began.us < i->settled_us && now_us >= i->settled_us) ||
           (f->drill_token != 0 && f->drill_token != i->observed.drill.token) ||
           loaded.tv_sec != i->began.loaded.tv_sec ||
           loaded.tv_nsec != i->began.loaded.tv_nsec ||
           i->began.us < i->steady_us ||
           (i->steady_us != 0 && i->began.us < confirm_us &&
            now_us >= confirm_us) ||
           (now_us - i->began.us >= AFTER_START_US &&
            has_new_start(i, f->watch));
}

static void begin_child(struct inspection *i, const struct inspection_facts *f,
                        uint64_t now_us)
{
    const struct application *a = f->watch->application;
    bool is_drill =
        f->drill_token != 0 && f->drill_token != i->observed.drill.token;
    const sigset_t none = SIGNAL_SET(0);

    i->began.us = now_us;
    i->began.drill_token = is_drill ? f->drill_token : 0;
    i->began.loaded = last_reload();
    for (unsigned k = 0; k < a->n_units; k++) {
        i->began.starts[k] = f->watch->units[k].starts;
    }
    i->next_us = now_us + AFTER_PROBLEM_US;
    i->observed.has_images = a->n_container_files > 0;
    memset(i->draft, 0, offsetof(struct findings, memo));
    memcpy(i->draft->memo, i->findings.memo, sizeof i->draft->memo);
    i->child = subprocess_fork(SIGKILL, &none);
    if (i->child == 0) {
        i->inspector(
            &(struct inspection_order){
                .application = a,
                .is_idle = f->is_idle,
                .follows_outage = i->settled_us != 0 && !i->is_settled,
                .is_drill = is_drill,
                .drill = f->drill_token / DRILL_ROUNDS,
                .suspect = i->suspect,
                .since_s = i->run_s},
            i->draft);
        _exit(0);
    }
    i->child = i->child > 0 ? i->child : 0;
}

/* A fault belongs to the start of the unit that the child has seen. */
static bool take_faults(struct inspection *i, struct unit_watch *w,
                        bool *has_any)
{
    bool has_changed = false;

    for (unsigned k = 0; k < w->application->n_units; k++) {
        enum unit_fault fault = i->findings.faults[k];

        *has_any |= fault != UNIT_FAULT_NONE;
        if (w->units[k].starts == i->began.starts[k]) {
            has_changed |= w->units[k].fault != fault;
            w->units[k].fault = fault;
        }
    }
    return has_changed;
}

static bool take_findings(struct inspection *i, struct unit_watch *w)
{
    const struct findings *found = &i->findings;
    bool is_unsettled = i->draft->is_early || i->draft->is_refuted, has_changed;

    i->findings = *i->draft;
    i->doubts = 0;
    i->is_settled = i->began.us >= i->settled_us;
    has_changed = take_faults(i, w, &is_unsettled);
    i->is_checked |= !is_unsettled && i->steady_us != 0 &&
                     i->began.us >= i->steady_us + CONFIRM_US;
    i->observed.uses_database = found->uses_database;
    i->next_us = i->began.us + (is_unsettled                ? AFTER_FAULT_US
                                : found->is_undecided       ? UNDECIDED_US
                                : found->problem[0] != '\0' ? AFTER_PROBLEM_US
                                                            : INTERVAL_US);
    if (history_note_version(&i->observed.history, found->version,
                             (uint64_t)time(NULL))) {
        history_save(&i->observed.history, i->state);
    }
    return has_changed;
}

static bool end_child(struct inspection *i, struct unit_watch *w, int status)
{
    i->child = 0;
    if (status != 0) {
        i->draft->drill.failed = true;
        snprintf(i->draft->doubt, sizeof i->draft->doubt,
                 "the inspection of its units does not finish. Check that "
                 "systemctl and the container engine answer on that host");
    }
    if (i->began.drill_token != 0) {
        i->observed.drill = i->draft->drill;
        i->observed.drill.token = i->began.drill_token;
    }
    if (i->draft->doubt[0] == '\0') {
        return take_findings(i, w);
    }
    i->doubts += i->began.drill_token != 0 ? DOUBTS_MIN : 1;
    memcpy(i->findings.doubt, i->draft->doubt, sizeof i->findings.doubt);
    return false;
}

/* ---- whether the application works --------------------------------------- */

static void watch_run(struct inspection *i, const struct inspection_facts *f,
                      uint64_t now_us)
{
    const struct unit_watch *w = f->watch;
    const struct watched_unit *main_unit = unit_watch_main(w);
    unsigned crashes = 0;

    if (f->run != i->run && i->trial_us != 0 &&
        now_us - i->trial_us >= TRIAL_US &&
        (i->steady_us == 0 || i->crashes > 0)) {
        i->observed.history.has_failed = true;
        history_save(&i->observed.history, i->state);
    }
    if (f->run != i->run) {
        i->trial_us = f->run != 0 ? now_us : 0;
    }
    if (f->run != i->run && f->run != 0) {
        i->run_s = (uint64_t)time(NULL);
        i->suspect = main_unit != NULL ? (unsigned)(main_unit - w->units) : 0;
    }
    for (unsigned k = w->application->n_units; k-- > 0;) {
        crashes += w->units[k].crashes;
        if (w->units[k].health > UNIT_STARTING &&
            (f->run != 0 || !w->application->units[k].singleton)) {
            i->suspect = k;
        }
    }
    if (!f->works || i->findings.is_refuted || f->run != i->run ||
        crashes > i->crashes) {
        i->steady_us = 0;
        i->is_checked = false;
    } else if (i->steady_us == 0) {
        i->steady_us = now_us;
    }
    i->run = f->run;
    i->crashes = crashes;
}

/* The running version is the one that was installed at the start. */
static void update_history(struct inspection *i)
{
    struct application_history *h = &i->observed.history;
    bool was_confirmed = i->observed.confirmed;
    uint64_t now_s = (uint64_t)time(NULL);

    i->observed.confirmed = i->is_checked;
    if (i->observed.confirmed && !was_confirmed) {
        h->worked_version = h->versions[0];
        h->has_failed &= i->run == 0;
        i->trial_us = 0;
    }
    if (i->observed.confirmed != was_confirmed ||
        (was_confirmed && now_s - h->worked_s >= SAVE_S)) {
        h->worked_s = now_s;
        history_save(h, i->state);
    }
}

bool inspection_step(struct inspection *i, const struct inspection_facts *f,
                     uint64_t now_us)
{
    uint64_t limit_us = i->began.drill_token != 0 ? DRILL_CHILD_US : CHILD_US;
    bool has_changed = false;
    int status;

    i->drill_token = f->drill_token;
    if (f->is_outage || i->is_outage) {
        inspection_unsettle(i, now_us + AFTER_OUTAGE_US);
    }
    i->is_outage = f->is_outage;
    watch_run(i, f, now_us);
    if (i->child != 0 && waitpid(i->child, &status, WNOHANG) == i->child) {
        has_changed = end_child(i, f->watch, status);
    } else if (i->child != 0 && now_us - i->began.us >= limit_us) {
        kill(i->child, SIGKILL);
    }
    if (i->child == 0 && is_due(i, f, now_us)) {
        begin_child(i, f, now_us);
    }
    update_history(i);
    return has_changed;
}

void inspection_unsettle(struct inspection *i, uint64_t until_us)
{
    i->settled_us = until_us;
    i->is_settled = false;
}

bool inspection_is_settled(const struct inspection *i)
{
    return i->is_settled;
}

void inspection_report(const struct inspection *i, struct companion_report *r)
{
    const struct findings *found = &i->findings;
    const char *warning = found->problem[0] != '\0' ? found->problem
                          : i->doubts >= DOUBTS_MIN ? found->doubt
                                                    : "";

    if (r->obstacle[0] == '\0' && found->is_obstacle) {
        memcpy(r->obstacle, found->problem, sizeof r->obstacle);
    }
    snprintf(r->health.warning, sizeof r->health.warning, "%s",
             r->obstacle[0] != '\0' ? r->obstacle : warning);
    if (found->uses_substitute) {
        r->health.is_broken = r->health.uses_substitute = true;
        memcpy(r->health.why, found->problem, sizeof r->health.why);
    }
    r->health.has_role_files = found->has_role_files;
    r->observed = i->observed;
    /* Log lines leave this host only during a drill. */
    if (i->drill_token == 0) {
        r->observed.drill = (struct drill_result){0};
    }
    memcpy(r->local_files, found->local_files, sizeof r->local_files);
}
