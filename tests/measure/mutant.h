/*
 * Switches one of the compiled-in mutations on, and records which ones a test reaches.
 *
 * All processes of a test map one file, so this also works in a process that has no environment,
 * changes its root directory or is killed. Byte 0 is the number of the active mutant, or 0 for
 * none. Byte N becomes 1 when mutant N is reached.
 */
#pragma once

#include <fcntl.h>
#include <stdbool.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#ifndef MUTANT_FILE
#define MUTANT_FILE "/tmp/mutant-state" /* each test has a /tmp of its own */
#endif
#define MUTANT_FILE_SIZE 256

__attribute__((weak)) unsigned char *mutant_state;

/* Uses raw system calls, because unit tests override functions of libc. */
__attribute__((constructor)) static void mutant_map(void)
{
	long fd = mutant_state ? -1 : syscall(SYS_openat, AT_FDCWD, MUTANT_FILE, O_RDWR);
	long address;

	if (fd < 0)
		return;
	address = syscall(SYS_mmap, NULL, MUTANT_FILE_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd,
			  0L);
	if (address != -1)
		mutant_state = (unsigned char *)address;
	(void)syscall(SYS_close, fd);
}

static inline bool mutant_is_on(unsigned char number)
{
	if (!mutant_state)
		return false;
	mutant_state[number] = 1;
	return mutant_state[0] == number;
}
