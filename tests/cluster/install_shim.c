/*
 * An LD_PRELOAD library that suspends a daemon in the middle of an installation.
 *
 * The file INSTALL_STOP has one byte for each rename that is still to succeed. The library sends
 * SIGSTOP before the next one, and removes the file. Used by test_handover.py.
 */
#define _GNU_SOURCE
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

__attribute__((constructor)) static void begin(void)
{
	unsetenv("LD_PRELOAD");
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int renameat2(int from_dir, const char *from, int to_dir, const char *to, unsigned flags)
{
	const char *file = getenv("INSTALL_STOP");
	struct stat st;

	if (file && strstr(from, "/.mover/") && stat(file, &st) == 0 &&
	    (st.st_size == 0 || truncate(file, st.st_size - 1) < 0)) {
		(void)unlink(file);
		(void)raise(SIGSTOP);
	}
	return (int)syscall(SYS_renameat2, from_dir, from, to_dir, to, flags);
}
