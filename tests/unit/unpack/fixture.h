/*
 * What the tests of shoal-unpack share. Each test program is its own shoal-unpack, with the real
 * startup and confinement but with tasks that misbehave.
 *
 * A test runs in a scratch directory that has the destination "root" and the file "outside".
 */
#pragma once

#include "unit/test.h"

#include <fcntl.h>
#include <sys/wait.h>

#include "base/file.h"
#include "main/unpack_main.h"

static struct err e;
static char *scratch;
static int root;

static int configure(unsigned stall_ms)
{
	return unpack_configure(&(struct unpack_config){"/proc/self/exe", NULL, stall_ms}, &e);
}

static int setup(void **state)
{
	scratch = xstrdup("/tmp/shoal-unpack-XXXXXX");
	assert_non_null(mkdtemp(scratch));
	assert_int_equal(chdir(scratch), 0);
	assert_int_equal(mkdir("root", 0755), 0);
	assert_int_equal(file_write_unsynced(AT_FDCWD, "outside", "x", 1, 0644), 0);
	root = open("root", O_RDONLY | O_DIRECTORY); /* without O_CLOEXEC, as a leak would be */
	return configure(LIMIT_UNPACK_STALL_MS);
}

static int teardown(void **state)
{
	close(root);
	assert_ok(dir_remove(AT_FDCWD, scratch, &e), &e);
	free(scratch);
	assert_int_equal(waitpid(-1, NULL, WNOHANG), -1); /* no process is left */
	return 0;
}

#define CASE(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)

static _Noreturn void spin(void)
{
	for (;;)
		(void)getpid();
}
