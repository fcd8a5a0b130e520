#include "node/sessions/refused_programs.h"

#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "pane/conditions.h"

#define SHOWN_MS (UINT64_C(10) * 60 * 1000)
#define UNDONE_SHOWN_MS (UINT64_C(60) * 60 * 1000)
#define ENTRIES 16u

/* A job that runs again and again has one entry for each database. */
static struct entry {
    enum condition condition;
    uint64_t key;      /* This is a hash of the program's name and the path. */
    uint64_t until_ms; /* It is 0 in an unused entry. */
    char text[TEXT_MAX];
} entries[ENTRIES];

/* Returns the program's entry, or else the oldest one. */
static struct entry *take_entry(enum condition c, const char *path,
                                const char *name, size_t name_len)
{
    uint64_t key = XXH3_64bits_withSeed(name, name_len,
                                        XXH3_64bits(path, strlen(path)) + c);
    struct entry *chosen = &entries[0];

    for (struct entry *e = entries; e < entries + ENTRIES; e++) {
        if (chosen->key != key &&
            (e->key == key || e->until_ms < chosen->until_ms)) {
            chosen = e;
        }
    }
    chosen->condition = c;
    chosen->key = key;
    chosen->until_ms = clock_ms() + SHOWN_MS;
    return chosen;
}

void refused_programs_add_report(const char *path, const char *report)
{
    struct entry *e =
        take_entry(CONDITION_WRITE_REFUSED, path, report, strcspn(report, "("));

    snprintf(e->text, sizeof e->text, "a write to %s was refused for %s", path,
             report);
}

void refused_programs_add_restart(const char *path, const char *why)
{
    struct entry *e =
        take_entry(CONDITION_PROGRAM_RESTARTED, path, why, strcspn(why, "("));

    snprintf(e->text, sizeof e->text, "%s in %s", why, path);
}

void refused_programs_add_exited(const char *path, const char *name, pid_t pid)
{
    struct entry *e =
        take_entry(CONDITION_WITHOUT_MARMOT, path, name, strlen(name));

    snprintf(e->text, sizeof e->text,
             "%s (pid %d) had %s open without Marmot, so it could only read",
             name, (int)pid, path);
}

void refused_programs_add_undone(const char *path)
{
    struct entry *e = take_entry(CONDITION_DELETION_UNDONE, path, "", 0);

    e->until_ms = clock_ms() + UNDONE_SHOWN_MS;
    snprintf(e->text, sizeof e->text,
             "%s was deleted, renamed or replaced without Marmot, so the node "
             "has restored the database with all its rows",
             path);
}

void refused_programs_conditions(struct conditions *found)
{
    uint64_t now_ms = clock_ms();

    for (const struct entry *e = entries; e < entries + ENTRIES; e++) {
        if (now_ms < e->until_ms) {
            conditions_add(found, e->condition, "%s", e->text);
        }
    }
}
