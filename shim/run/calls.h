/* Decides how to answer each system call that the filter has stopped. */
#ifndef SHIM_CALLS_H
#define SHIM_CALLS_H

#include "shim/filter.h"

struct seccomp_notif;

void calls_begin(int listener, const struct regions *regions);
void calls_answer(const struct seccomp_notif *call);

#endif
