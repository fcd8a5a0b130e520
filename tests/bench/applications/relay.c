/* relay FROM_PORT TO_PORT DELAY_US: runs delay.h until it is terminated. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "tests/bench/delay.h"

int main(int argc, char **argv)
{
    if (argc != 4) {
        fputs("usage: relay FROM_PORT TO_PORT DELAY_US\n", stderr);
        return 2;
    }
    if (delay_start((unsigned)strtoul(argv[1], NULL, 10),
                    (unsigned)strtoul(argv[2], NULL, 10),
                    strtoull(argv[3], NULL, 10)) < 0) {
        perror("relay: cannot listen");
        return 1;
    }
    wait(NULL);
    return 1;
}
