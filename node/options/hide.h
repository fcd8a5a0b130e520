/* Keeps the secrets in -publish values out of `ps`. */
#ifndef NODE_OPTIONS_HIDE_H
#define NODE_OPTIONS_HIDE_H

/* Points each -publish argument in `argv` at a private copy, and overwrites the
 * original, which every user can read in /proc, with its public form. The
 * copies last as long as the process. */
void options_hide_secrets(int argc, char **argv);

#endif
