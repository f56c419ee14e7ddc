/*
 * Test fixture for jailed tools: as much of an engine as they use, and a temporary directory.
 */
#pragma once

#include "unit/test.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "agent/tool/tool.h"
#include "base/file.h"

static uv_loop_t loop;
static struct engine engine;
static char dir[] = "/var/tmp/shoal-tools-XXXXXX";

/* Returns a path in `dir`, which is valid for the next few calls. */
static const char *in_dir(const char *name)
{
	static char paths[8][256];
	static unsigned next;
	char *path = paths[next++ % ARRAY_LEN(paths)];

	(void)snprintf(path, sizeof *paths, "%s/%s", dir, name);
	return path;
}

static void file_put(const char *name, const char *text, mode_t mode)
{
	assert_int_equal(file_write_unsynced(AT_FDCWD, in_dir(name), text, strlen(text), mode), 0);
}

static int rig_setup(void **state)
{
	static char id[] = "0123456789abcdef";

	assert_non_null(mkdtemp(dir));
	assert_int_equal(uv_loop_init(&loop), 0);
	engine = (struct engine){.config = {.loop = &loop, .data_root = dir},
				 .id = id,
				 .shim_binary = open(SHIM_PATH, O_RDONLY | O_CLOEXEC)};
	return 0;
}

static int rig_teardown(void **state)
{
	assert_int_equal(engine.holds, 0);
	assert_int_equal(uv_loop_close(&loop), 0);
	return dir_remove(AT_FDCWD, dir, NULL);
}
