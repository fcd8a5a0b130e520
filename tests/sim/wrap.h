/* Replaces a function at the link.
 *
 * WRAP(type, name, parameters) declares sim_NAME, which receives all calls of
 * NAME from other object files, and real_NAME, which is the original. The
 * Makefile passes --wrap to the linker for every name that it finds here. */
#ifndef TESTS_SIM_WRAP_H
#define TESTS_SIM_WRAP_H

#define WRAP(type, name, parameters)                      \
    type real_##name parameters __asm__("__real_" #name); \
    type sim_##name parameters __asm__("__wrap_" #name)

#endif
