/* What AppArmor or SELinux imposes on a program.
 *
 * A *label* is the name of an enforcing AppArmor profile, or an SELinux context
 * whose domain is confined. A function that finds a label returns false if
 * there is none, as on a host without these modules. */
#ifndef CLI_CONFINEMENT_H
#define CLI_CONFINEMENT_H

#include <stddef.h>
#include <sys/types.h>

#define LABEL_BYTES 256
#define CONFINEMENT_TEXT_BYTES 2048

bool confinement_has_apparmor(void);
bool confinement_has_selinux(void);

/* `out` is "" if the kernel has not answered. */
bool confinement_of_process(pid_t pid, char out[LABEL_BYTES]);

/* Finds the label that the program gets as a service. The program runs no
 * instruction. */
bool confinement_of_program(const char *path, char out[LABEL_BYTES]);

/* Finds the label to which SELinux's policy switches when an unconfined
 * service, such as marmot run, executes the program. */
bool confinement_behind_wrapper(const char *path, char out[LABEL_BYTES]);

/* Confines this process, which must have one thread. Returns 0 or -errno. */
int confinement_enter(const char *label);

/* Gives the next program of this process the SELinux domain of `label`. An
 * AppArmor profile attaches by itself. Returns 0 or -errno. */
int confinement_enter_on_exec(const char *label);

/* These return static text. The first is "the AppArmor profile NAME" or "the
 * SELinux domain TYPE", and the second says how to let it use Marmot. */
const char *confinement_name(const char *label);
const char *confinement_remedy(const char *label);

/* Writes the first lines in which the kernel has denied something to `label`
 * since process `pid` began, or "". NULL stands for the labels of containers.
 * Usually only root can read these lines. They are not escaped. */
void confinement_denials(const char *label, pid_t pid,
                         char out[CONFINEMENT_TEXT_BYTES]);

#endif
