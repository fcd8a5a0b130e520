#include "hosting/companion/controller.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "vfs/client/guest_singleton.h"

/* systemd is asked often while units start or stop, and rarely on a standby. */
#define SHOW_SOON_US 50000u
#define SHOW_US 2000000u
#define SHOW_IDLE_US 10000000u
#define SILENCE_US 30000000u
#define DRAFT ".new"

/* ---- files --------------------------------------------------------------- */

static bool write_file(int directory, const char *name, const char *text)
{
    int fd = openat(directory, DRAFT, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
                    0644);
    bool written = fd >= 0 && dprintf(fd, "%s", text) >= 0 &&
                   renameat(directory, DRAFT, directory, name) == 0;

    if (!written) {
        fprintf(stderr, "marmot: cannot write the companion's file %s: %s\n",
                name, strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    return written;
}

static void publish_state(struct controller *c)
{
    char line[sizeof c->state_line];

    snprintf(line, sizeof line, "%s %.*s\n",
             application_state_name(c->request.state),
             (int)strcspn(c->request.text, "\n"), c->request.text);
    if (strcmp(line, c->state_line) != 0) {
        memcpy(c->state_line, line, sizeof line);
        (void)write_file(c->runtime, COMPANION_STATE, line);
    }
}

/* ---- the singleton units ------------------------------------------------- */

/* This does not wait for systemd, which may be busy with a reload. It needs
 * Linux 5.14, so STEP_KILL follows anyway. */
static void kill_cgroups(const struct controller *c)
{
    for (unsigned i = 0; i < c->application->n_units; i++) {
        const char *cgroup = c->watch.units[i].cgroup;
        char path[PATH_MAX];
        int fd;

        if (!c->application->units[i].singleton || cgroup[0] == '\0') {
            continue;
        }
        snprintf(path, sizeof path, "/sys/fs/cgroup%s/cgroup.kill", cgroup);
        fd = open(path, O_WRONLY | O_CLOEXEC);
        if (fd >= 0) {
            (void)!write(fd, "1", 1);
            close(fd);
        }
    }
}

/* Without its environment file, a unit cannot start a process even if systemd
 * skips the condition, as it does for an automatic restart. */
static void kill_units(struct controller *c)
{
    (void)unlinkat(c->runtime, COMPANION_ACTIVE, 0);
    (void)unlinkat(c->runtime, COMPANION_ENVIRONMENT, 0);
    kill_cgroups(c);
    systemctl_interrupt(&c->systemctl);
    systemctl_cancel(&c->systemctl, STEP_START);
    systemctl_add(&c->systemctl, STEP_KILL);
    systemctl_add(&c->systemctl, STEP_STOP);
    c->phase = RUN_KILLING;
}

static void start_units(struct controller *c)
{
    const struct singleton_instance *instance = &c->request.instance;
    char db[UUID_TEXT_BYTES], line[UUID_TEXT_BYTES + 64];

    uuid_text(&instance->db, db);
    snprintf(line, sizeof line, SINGLETON_VARIABLE "=%" PRIu64 ":%s\n",
             instance->generation, db);
    if (!write_file(c->runtime, COMPANION_ENVIRONMENT, line) ||
        !write_file(c->runtime, COMPANION_ACTIVE, "")) {
        kill_units(c);
        return;
    }
    unit_watch_begin(&c->watch, true);
    if (c->systemctl.step == STEP_SHOW) {
        systemctl_interrupt(&c->systemctl);
    }
    systemctl_add(&c->systemctl, STEP_START);
    c->phase = RUN_RUNNING;
}

bool controller_has_deadline(const struct controller *c)
{
    return c->phase == RUN_RUNNING || c->phase == RUN_STOPPING;
}

static void follow_goal(struct controller *c, uint64_t now_us)
{
    const struct companion_request *r = &c->request;
    enum companion_goal goal =
        now_us < r->kill_at_us ? r->goal : COMPANION_KILL;
    enum run_phase before = c->phase;

    if (c->phase == RUN_IDLE && r->run != c->report.run) {
        c->report.run = r->run;
        c->report.crashed = false;
        if (goal == COMPANION_RUN) {
            start_units(c);
        }
    } else if (controller_has_deadline(c) && goal == COMPANION_KILL) {
        c->report.crashed = true;
        kill_units(c);
    } else if (c->phase == RUN_RUNNING && goal == COMPANION_STOP) {
        (void)unlinkat(c->runtime, COMPANION_ACTIVE, 0);
        systemctl_cancel(&c->systemctl, STEP_START);
        systemctl_add(&c->systemctl, STEP_STOP);
        c->phase = RUN_STOPPING;
    }
    if (c->phase != before) {
        c->changed_us = now_us;
    }
}

/* ---- the other units ----------------------------------------------------- */

static void follow_maintenance(struct controller *c, uint64_t now_us)
{
    bool is_on = c->request.maintenance == COMPANION_MAINTENANCE_ON;

    if (c->request.maintenance == COMPANION_MAINTENANCE_UNKNOWN ||
        is_on == c->maintenance) {
        return;
    }
    if (is_on) {
        (void)write_file(c->state, COMPANION_STOPPED, "");
        (void)fsync(c->state);
        systemctl_cancel(&c->systemctl, STEP_START_OTHERS);
        systemctl_add(&c->systemctl, STEP_STOP_OTHERS);
    } else {
        (void)unlinkat(c->state, COMPANION_STOPPED, 0);
        unit_watch_begin(&c->watch, false);
        systemctl_add(&c->systemctl, STEP_RESET_OTHERS);
        systemctl_add(&c->systemctl, STEP_START_OTHERS);
    }
    c->maintenance = is_on;
    c->changed_us = now_us;
}

/* ---- watching ------------------------------------------------------------ */

/* A command that has failed is repeated here until it has had its effect. */
static void on_shown(struct controller *c, uint64_t now_us)
{
    bool dead = unit_watch_all_dead(&c->watch, true);

    if (c->phase == RUN_STOPPING && !dead) {
        if (now_us - c->changed_us >= SHOW_US) {
            systemctl_add(&c->systemctl, STEP_STOP);
            c->changed_us = now_us;
        }
    } else if (c->phase == RUN_STOPPING) {
        c->report.crashed = unit_watch_any_killed(&c->watch);
        kill_units(c);
    } else if (c->phase == RUN_KILLING && dead) {
        systemctl_add(&c->systemctl, STEP_RESET);
        c->phase = RUN_IDLE;
    }
    c->shown_us = now_us;
}

static uint64_t show_interval_us(const struct controller *c, uint64_t now_us)
{
    const struct application *a = c->application;
    bool has_others = application_count_singletons(a) < a->n_units;
    uint64_t us = SHOW_SOON_US + (now_us - c->changed_us) / 4;

    if (c->phase == RUN_IDLE && !has_others) {
        return SHOW_IDLE_US;
    }
    return us < SHOW_US ? us : SHOW_US;
}

static void watch_units(struct controller *c, uint64_t now_us)
{
    char *text;

    if (systemctl_is_idle(&c->systemctl) && now_us >= c->show_at_us) {
        systemctl_add(&c->systemctl, STEP_SHOW);
        if (c->phase == RUN_KILLING) {
            kill_units(c);
        }
        if (c->maintenance && !unit_watch_all_dead(&c->watch, false)) {
            systemctl_add(&c->systemctl, STEP_STOP_OTHERS);
        }
    }
    while ((text = systemctl_continue(&c->systemctl)) != NULL) {
        if (unit_watch_read(&c->watch, text, now_us)) {
            on_shown(c, now_us);
        }
        c->show_at_us = now_us + show_interval_us(c, now_us);
    }
}

static void update_report(struct controller *c, uint64_t now_us)
{
    const struct application *a = c->application;
    struct units_health *h = &c->report.health;
    bool runs = c->phase == RUN_RUNNING;

    unit_watch_report(&c->watch, runs, &c->report);
    /* The supervisor sees this report when it has just asked for a start. */
    if (!runs && application_count_singletons(a) == a->n_units) {
        *h = (struct units_health){.main = UNIT_STARTING,
                                   .all = UNIT_STARTING,
                                   .why = "the units are starting"};
    } else if (now_us - c->shown_us >= SILENCE_US) {
        h->all = h->all > UNIT_DOUBTFUL ? h->all : UNIT_DOUBTFUL;
        snprintf(h->why, sizeof h->why,
                 "systemd has not answered the companion for 30 s. Try "
                 "systemctl status on that host");
    }
    if (c->edits.edited != NULL) {
        snprintf(h->edited, sizeof h->edited,
                 "%s has been edited. Repeat marmot connect on that host, so "
                 "that the change takes effect",
                 c->edits.edited);
    }
    c->report.ended = c->phase == RUN_IDLE;
    c->report.stopped = c->maintenance && unit_watch_all_dead(&c->watch, false);
}

void controller_init(struct controller *c, const struct application *a,
                     int runtime, int state, uint64_t now_us)
{
    c->application = a;
    c->runtime = runtime;
    c->state = state;
    c->maintenance = faccessat(state, COMPANION_STOPPED, F_OK, 0) == 0;
    c->shown_us = c->changed_us = now_us;
    c->request = (struct companion_request){
        .state = APPLICATION_WAITING,
        .text = "waiting: the directory of its role does not exist"};
    systemctl_init(&c->systemctl, a);
    unit_watch_init(&c->watch, a);
    kill_units(c);
}

void controller_close(struct controller *c)
{
    systemctl_close(&c->systemctl);
}

uint64_t controller_step(struct controller *c, uint64_t now_us)
{
    uint64_t due_us;

    follow_goal(c, now_us);
    follow_maintenance(c, now_us);
    watch_units(c, now_us);
    edit_watch_step(&c->edits, c->application);
    update_report(c, now_us);
    publish_state(c);
    if (c->phase == RUN_IDLE && c->request.run != c->report.run) {
        return now_us;
    }
    due_us =
        systemctl_is_idle(&c->systemctl) ? c->show_at_us : now_us + SHOW_US;
    return controller_has_deadline(c) && c->request.kill_at_us < due_us
               ? c->request.kill_at_us
               : due_us;
}
