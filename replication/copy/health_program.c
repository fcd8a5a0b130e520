/* Names a program for a message. These functions of health.h are apart from
 * health.c, so that the code which health.c examines can call them too. */
#include <stdio.h>
#include <string.h>

#include "replication/commit/session.h"
#include "replication/copy/health.h"

void health_program(uint32_t pid, char *out, size_t size)
{
    char path[64], name[32];
    FILE *f;

    snprintf(path, sizeof path, "/proc/%u/comm", pid);
    snprintf(out, size, "pid %u", pid);
    f = fopen(path, "re");
    if (f != NULL) {
        if (fgets(name, sizeof name, f) != NULL) {
            name[strcspn(name, "\n")] = '\0';
            snprintf(out, size, "pid %u (%s)", pid, name);
        }
        fclose(f);
    }
}

void health_session_program(const struct session *s, char *out, size_t size)
{
    if (s->seen_pid != 0) {
        health_program(s->seen_pid, out, size);
    } else {
        snprintf(out, size, "pid %u of another container", s->pid);
    }
}
