/*
 * Fuzzes ignore files. The first line of the input is a path, and the rest is the file.
 *
 * A directory whose result cannot vary must have the same result as the path below it.
 *
 * Input: `.dockerignore` and the patterns of `COPY`
 * Runs in: `shoald`, as root
 * Covers: base/path/path_pattern.c
 */
#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "base/mem.h"
#include "base/path/path_pattern.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	const char *text = (const char *)data, *end = size ? memchr(text, '\n', size) : NULL;
	CLEANUP(strs_done) struct strs list = {0};
	auto_path_patterns *p = NULL;

	if (!end ||
	    ignore_file_parse("f", end + 1, size - (size_t)(end + 1 - text), &list, NULL) < 0)
		return 0;
	/* Cleaning can turn a valid line into an invalid pattern, such as "/ !" into "!". */
	if (path_patterns_new(&list, &p, NULL) < 0)
		return 0;

	auto_free char *line = xstrndup(text, (size_t)(end - text));
	auto_free char *path = path_normalize(line), *again = path_normalize(path);
	bool matches = path_patterns_match(p, path);

	assert(strcmp(path, again) == 0);
	STRS_EACH (pattern, &list)
		(void)path_name_matches(pattern, path);
	for (char *slash; path[0] != '/' && (slash = strrchr(path, '/'));) {
		*slash = '\0';
		assert(path_patterns_vary_below(p, path) ||
		       path_patterns_match(p, path) == matches);
	}
	return 0;
}
