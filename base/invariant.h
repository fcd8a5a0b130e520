/* Assertions for the node.
 *
 * ASSERT states what the program itself guarantees. Input from a client, a peer
 * or a file must be validated before it reaches one. A failed assertion aborts
 * the process, unless invariant_set_fatal(false) was called: it is then logged
 * once per call site and the code continues. */
#ifndef BASE_INVARIANT_H
#define BASE_INVARIANT_H

struct invariant {
    const char *file, *condition;
    int line;
    bool logged;
};

void invariant_set_fatal(bool fatal);
void invariant_failed(struct invariant *site) __attribute__((cold));

#define ASSERT(condition)                                                \
    do {                                                                 \
        static struct invariant site_ = {__FILE__, #condition, __LINE__, \
                                         false};                         \
        if (__builtin_expect(!(condition), 0)) {                         \
            invariant_failed(&site_);                                    \
        }                                                                \
    } while (0)

#endif
