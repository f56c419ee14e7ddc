/*
 * Fuzzes the tar parser.
 *
 * The members or the error must be the same however the input is split and interrupted, and a
 * member's blocks must be in order and lie within its size.
 *
 * Input: The tar headers of layers, build contexts and copied files
 * Runs in: `shoal-unpack`, confined to its destination; `shoal` for downloads
 * Covers: base/tar/tar_reader.c base/tar/tar_decode.c base/tar/tar_pax.c base/tar/tar_sparse.c
 * Options: -max_len=16384
 */
#include <assert.h>
#include <string.h>

#include "base/tar/tar_reader.h"
#include "fuzz/tar_input.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct input {
	const uint8_t *p;
	size_t n, step;
	bool interrupted;
	void *block; /* a copy, so that ASan sees a read beyond it */
};

static ssize_t input_next(void *arg, const void **ret, struct err *e)
{
	struct input *in = arg;
	size_t n = MIN_OF(in->n, in->step);

	in->interrupted = !in->interrupted;
	if (in->interrupted)
		return -EAGAIN;
	if (n == 0)
		return 0;
	free(in->block);
	*ret = in->block = memcpy(xmalloc(n), in->p, n);
	in->p += n;
	in->n -= n;
	return (ssize_t)n;
}

static void hash_add(uint64_t *hash, const void *p, size_t n)
{
	for (size_t i = 0; i < n; i++)
		*hash = *hash * 31 + ((const uint8_t *)p)[i];
}

static int member_read(struct tar_reader *r, const struct tar_member *m, uint64_t *hash)
{
	int64_t at, end = 0;
	const void *p;
	ssize_t n;

	assert(m->type >= TAR_FILE && m->type <= TAR_FIFO);
	assert(m->size >= 0 && (m->type == TAR_FILE || m->size == 0));
	while ((n = tar_reader_data(r, &p, &at, NULL)) > 0 || n == -EAGAIN) {
		if (n < 0)
			continue;
		assert(at >= end && n <= m->size - at && (at == end || tar_reader_is_sparse(r)));
		end = at + n;
		hash_add(hash, p, (size_t)n);
	}
	for (size_t i = 0; i < m->n_xattrs; i++)
		hash_add(hash, m->xattrs[i].value, m->xattrs[i].n);
	hash_add(hash, m->link, strlen(m->link));
	hash_add(hash, m->name, strlen(m->name) + 1);
	return (int)n;
}

static uint64_t read_in_steps(const uint8_t *p, size_t n, size_t step)
{
	struct input in = {.p = p, .n = n, .step = step};
	struct tar_reader *r = tar_reader_new(input_next, &in);
	const struct tar_member *m;
	uint64_t hash = 0;
	int rc;

	do
		rc = tar_reader_next(r, &m, NULL);
	while (rc == -EAGAIN || (rc > 0 && (rc = member_read(r, m, &hash)) == 0));
	assert(rc == 0 || rc == -EBADMSG);
	tar_reader_free(r);
	free(in.block);
	return hash * 2 + (rc < 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_buf tar = BUF_INIT(TAR_INPUT_MAX);
	uint64_t whole;

	tar_input_repair(data, size, &tar);
	data = (const uint8_t *)buf_text(&tar);
	whole = read_in_steps(data, size, size);
	assert(whole == read_in_steps(data, size, 1 + size % 64) &&
	       whole == read_in_steps(data, size, 509));
	return 0;
}
