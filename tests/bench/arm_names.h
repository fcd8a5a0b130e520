/* The names of the arms that workloads and reports refer to. */
#ifndef BENCH_ARM_NAMES_H
#define BENCH_ARM_NAMES_H

#define ARM_SQLITE "sqlite"
#define ARM_NORMAL "sqlite_normal"
#define ARM_CONTROL "sqlite_again"
#define ARM_MARMOT "marmot3"
#define ARM_BEFORE "marmot3_before"
#define ARM_NEVER "marmot3_never"
#define ARM_AUTO "marmot3_auto"
#define ARM_DQLITE "dqlite_nodelay"
#define ARM_POSTGRES "postgres"

#endif
