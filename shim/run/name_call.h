/* Answers a stopped call that renames or deletes a file (shim/names/names.h).
 */
#ifndef SHIM_RUN_NAME_CALL_H
#define SHIM_RUN_NAME_CALL_H

struct seccomp_notif;

/* Returns false, without an answer, for any other call. */
bool name_call_answer(const struct seccomp_notif *call);

#endif
