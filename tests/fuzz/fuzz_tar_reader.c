/*
 * Fuzzes the CLI's tar parser.
 *
 * The members or the error must be the same however the input is split.
 */
#include <assert.h>
#include <string.h>

#include "base/tar/tar_reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int on_data(void *arg, const void *p, size_t n, struct err *e)
{
	uint64_t *hash = arg;

	for (size_t i = 0; i < n; i++)
		*hash = *hash * 31 + ((const uint8_t *)p)[i];
	return 0;
}

static int on_member(void *arg, const struct tar_member *m, struct err *e)
{
	assert(m->size >= 0 && (m->type == TAR_FILE || m->size == 0));
	for (size_t i = 0; i < m->n_xattrs; i++)
		(void)on_data(arg, m->xattrs[i].value, m->xattrs[i].n, e);
	(void)on_data(arg, m->link, strlen(m->link), e);
	return on_data(arg, m->name, strlen(m->name) + 1, e);
}

static uint64_t read_in_steps(const uint8_t *p, size_t n, size_t step)
{
	static const struct tar_reader_ops ops = {on_member, on_data, on_member};
	uint64_t hash = 0;
	struct tar_reader *r = tar_reader_new(&ops, &hash);
	int rc = 0;

	for (size_t at = 0; at < n && rc == 0; at += step)
		rc = tar_reader_feed(r, p + at, MIN_OF(step, n - at), NULL);
	if (rc == 0)
		rc = tar_reader_finish(r, NULL);
	tar_reader_free(r);
	return hash * 2 + (rc < 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint64_t whole = read_in_steps(data, size, size);

	assert(whole == read_in_steps(data, size, 1) && whole == read_in_steps(data, size, 509));
	return 0;
}
