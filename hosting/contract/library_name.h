/* The file name of the library that programs get through LD_PRELOAD. */
#ifndef HOSTING_CONTRACT_LIBRARY_NAME_H
#define HOSTING_CONTRACT_LIBRARY_NAME_H

#define LIBRARY_PRELOAD "libmarmot-preload.so"

#endif
