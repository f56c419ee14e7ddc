/*
 * Fuzzes the list of changed files that another node sends for a copy of volumes.
 *
 * The copy has links that lead out of it. No path may change or remove the file there.
 *
 * Input: The changed paths of a move or a standby copy, from another node
 * Runs in: `shoald`, as root
 * Covers: agent/mover/files/marks.c
 */
#include <sys/stat.h>

#include "agent/mover/files/marks.h"
#include "fuzz/input.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_fuzz_dir dir = fuzz_dir_create();
	auto_free char *next = xasprintf("%s/next", dir.path);
	auto_free char *top = xasprintf("%s/v/_data", next);
	CLEANUP(strmap_done) struct strmap volumes = {0};
	struct marking m = {.version = next, .volumes = &volumes};
	auto_buf paths = BUF_INIT(256);
	struct err e = ERR_INIT;
	struct stat before, after;

	strmap_set(&volumes, "v", "");
	strmap_set(&volumes, "link", "");
	assert(dir_make(top, 0700, &e) == 0);
	fuzz_dir_write(&dir, "outside", "x", 1);
	fuzz_dir_write(&dir, "next/v/_data/file", "x", 1);
	fuzz_dir_write(&dir, "next/v/_data/one", "x", 1);
	assert(linkat(dir.fd, "next/v/_data/one", dir.fd, "next/v/_data/two", 0) == 0);
	assert(symlinkat("../../..", dir.fd, "next/v/_data/up") == 0);
	assert(symlinkat("../../outside", dir.fd, "next/v/volume.json") == 0);
	assert(symlinkat("..", dir.fd, "next/link") == 0);
	assert(fstatat(dir.fd, "outside", &before, 0) == 0);

	for (size_t i = 0; i < size; i++)
		(void)buf_addc(&paths, data[i] == '\n' ? '\0' : (char)data[i]);
	assert(version_prune(next, &volumes, &e) == 0);
	assert(faccessat(dir.fd, "next/link", F_OK, 0) < 0);
	(void)marks_set(&m, &paths, &e);

	assert(fstatat(dir.fd, "outside", &after, 0) == 0);
	assert(memcmp(&before.st_mtim, &after.st_mtim, sizeof before.st_mtim) == 0);
	return 0;
}
