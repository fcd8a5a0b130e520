/* Counts the failed starts of a singleton's program on all hosts. Pure. */
#ifndef NODE_HOSTING_CRASH_LOOP_H
#define NODE_HOSTING_CRASH_LOOP_H

#include "base/addresses.h"
#include "wire/singleton_report.h"

/* A zeroed one is valid. */
struct crash_loop {
    unsigned failures; /* No instance has become stable since the first. */
    uint64_t failed;   /* This is the last generation that was counted. */
    uint64_t serving, serving_since_us; /* This generation was seen last. */
    char text[SINGLETON_FAILURE_BYTES + NODE_LABEL_BYTES + 128];
};

/* Takes every report of every node, also repeated ones. `node` is its label. */
void crash_loop_note(struct crash_loop *c, const char *node,
                     const struct singleton_report *report, uint64_t now_us);

/* Returns a description, or NULL if the program is not in a crash loop. */
const char *crash_loop_text(const struct crash_loop *c);

#endif
