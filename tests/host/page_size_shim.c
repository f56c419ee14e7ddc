/*
 * An LD_PRELOAD library that makes getpagesize() report 64 KiB, the largest page size of arm64.
 */
#include <unistd.h>

int getpagesize(void)
{
	return 64 << 10;
}
