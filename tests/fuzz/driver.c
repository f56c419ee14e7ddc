/*
 * Runs a fuzzer on every file of a directory or of a .tar.gz archive.
 *
 * This turns seeds and past crashes into regression tests for every build, including sanitized
 * ones. CMake renames each fuzzer's entry point and lists them in fuzzers.def, so that one program
 * can contain many.
 */
#include <archive.h>
#include <archive_entry.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

typedef int fuzzer_fn(const uint8_t *data, size_t size);

#define FUZZER(name) fuzzer_fn fuzzer_##name;
#include "fuzzers.def"
#undef FUZZER

static const struct {
	const char *name;
	fuzzer_fn *run;
} fuzzers[] = {
#define FUZZER(name) {#name, fuzzer_##name},
#include "fuzzers.def"
#undef FUZZER
};

static int input_run(fuzzer_fn *run, struct archive *corpus, struct archive_entry *entry)
{
	size_t size = (size_t)archive_entry_size(entry);
	/* Allocate the exact size, so that a sanitizer detects a read past the end. */
	auto_free uint8_t *data = xmalloc(size);

	(void)puts(archive_entry_pathname(entry));
	(void)fflush(stdout);
	if (archive_read_data(corpus, data, size) != (ssize_t)size)
		return ARCHIVE_FATAL;
	(void)run(data, size);
	return ARCHIVE_OK;
}

/* Returns the exit status. */
static int corpus_run(fuzzer_fn *run, const char *path)
{
	struct stat st;
	bool packed = stat(path, &st) == 0 && S_ISREG(st.st_mode);
	struct archive *corpus = packed ? archive_read_new() : archive_read_disk_new();
	struct archive_entry *entry;
	int count = 0, rc;

	if (packed) {
		(void)archive_read_support_filter_gzip(corpus);
		(void)archive_read_support_format_tar(corpus);
		rc = archive_read_open_filename(corpus, path, BUFSIZ);
	} else {
		rc = archive_read_disk_open(corpus, path);
	}
	while (rc == ARCHIVE_OK && (rc = archive_read_next_header(corpus, &entry)) == ARCHIVE_OK) {
		if (!packed && archive_read_disk_can_descend(corpus)) {
			rc = archive_read_disk_descend(corpus);
		} else {
			rc = input_run(run, corpus, entry);
			count++;
		}
	}
	if (rc != ARCHIVE_EOF || count == 0)
		(void)fprintf(stderr, "cannot replay %s: %s\n", path,
			      rc == ARCHIVE_EOF ? "it has no input" : archive_error_string(corpus));
	(void)archive_read_free(corpus);
	return rc != ARCHIVE_EOF || count == 0;
}

int main(int argc, char **argv)
{
	for (size_t i = 0; argc == 3 && i < ARRAY_LEN(fuzzers); i++)
		if (strcmp(argv[1], fuzzers[i].name) == 0)
			return corpus_run(fuzzers[i].run, argv[2]);
	(void)fprintf(stderr, "usage: %s FUZZER DIRECTORY|ARCHIVE\n", argv[0]);
	return 2;
}
