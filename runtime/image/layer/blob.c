/*
 * Reading a blob and passing it through its decoder. See blob.h.
 */
#include "runtime/image/layer/blob.h"

#include <assert.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/image/layer/decoder_remote.h"

struct blob {
	struct blob_source from;
	uint64_t position;            /* bytes read from the source */
	bool ended;                   /* the source has no more */
	uint8_t *block;               /* the latest of them, which `d.in` points into */
	uint8_t *own_block, *own_out; /* the buffers that do not belong to a process */
	enum tar_compression compression;
	void *decoder; /* its state, if it runs in this process */
	struct decoder_remote remote;
	struct unpack_process process; /* unless the source has one */
	struct decoding d;
	bool broken; /* the decoder has failed, and the rest of the source is discarded */
};

static ssize_t blob_read_file(const struct blob *blob, void *p, size_t max, struct err *e)
{
	const struct blob_arrival *arrival = blob->from.arrival;
	int64_t size =
		arrival ? arrival->wait(arrival->arg, blob->position, e) : (int64_t)blob->from.size;
	ssize_t n;

	if (size < 0)
		return (ssize_t)size;
	max = (size_t)MIN_OF((uint64_t)max, (uint64_t)size - blob->position);
	do
		n = pread(blob->from.fd, p, max, (off_t)(blob->from.start + blob->position));
	while (n < 0 && errno == EINTR);
	return n < 0 ? err_sys(e, "cannot read the archive") : n;
}

/* Reads until there are `enough` unconsumed bytes or the source ends, waiting if necessary. */
static int blob_fill(struct blob *blob, size_t enough, struct err *e)
{
	if (blob->d.in_n == 0)
		blob->d.in = blob->block;
	while (blob->d.in_n < enough && !blob->ended) {
		uint8_t *to = blob->d.in + blob->d.in_n;
		size_t max = LIMIT_UNPACK_BLOCK - (size_t)(to - blob->block);
		ssize_t n = blob->from.read ? blob->from.read(blob->from.arg, to, max, e)
					    : blob_read_file(blob, to, max, e);

		if (n < 0)
			return (int)n;
		blob->ended = n == 0;
		blob->position += (uint64_t)n;
		blob->d.in_n += (size_t)n;
	}
	return 0;
}

/* Provides a block: the memory of `reader` if that is not NULL, and otherwise a new `*own`. */
static int block_provide(struct unpack_process *reader, uint8_t **own, uint8_t **ret, struct err *e)
{
	int rc = 0;

	if (!reader || !unpack_is_confined())
		*ret = *own = xmalloc(LIMIT_UNPACK_BLOCK);
	else if ((rc = unpack_process_map(reader, e)) == 0)
		*ret = reader->memory->request;
	return rc;
}

int blob_open(const struct blob_source *from, struct blob **ret, struct err *e)
{
	auto_blob *blob = xcalloc(1, sizeof *blob);
	int rc;

	blob->from = *from;
	rc = block_provide(from->process, &blob->own_block, &blob->block, e);
	if (rc == 0)
		rc = blob_fill(blob, TAR_MAGIC_MAX, e);
	if (rc < 0)
		return rc;
	blob->compression = tar_compression_of(blob->d.in, blob->d.in_n);
	if (blob->compression != TAR_PLAIN) {
		if (!unpack_is_confined())
			blob->decoder = decoder_of(blob->compression)->create();
		blob->remote = (struct decoder_remote){.process = from->process ? from->process
										: &blob->process,
						       .check = from->check,
						       .compression = blob->compression};
		rc = block_provide(from->consumer, &blob->own_out, &blob->d.out, e);
		blob->d.out_max = LIMIT_UNPACK_BLOCK;
	}
	if (rc == 0)
		*ret = TAKE_PTR(blob);
	return rc;
}

int blob_open_file(int fd, bool verified, struct blob **ret, struct err *e)
{
	struct blob_source from = {.fd = fd, .verified = verified};
	struct stat st;

	if (fstat(fd, &st) < 0)
		return err_sys(e, "cannot stat the layer's blob");
	from.size = (uint64_t)st.st_size;
	return blob_open(&from, ret, e);
}

void blob_close(struct blob *blob)
{
	if (!blob)
		return;
	if (blob->decoder)
		decoder_of(blob->compression)->destroy(blob->decoder);
	unpack_process_done(&blob->process);
	free(blob->own_block);
	free(blob->own_out);
	free(blob);
}

void blob_close_at(struct blob **blob)
{
	blob_close(*blob);
	*blob = NULL;
}

enum tar_compression blob_compression(const struct blob *blob)
{
	return blob->compression;
}

/* Runs the decoder once. Returns the number of bytes that it produced, or -errno. */
static ssize_t blob_decode(struct blob *blob, struct err *e)
{
	struct decoding *d = &blob->d;
	bool at_end = d->in_n == 0;
	struct err why = ERR_INIT;
	int rc;

	d->out_n = 0;
	rc = blob->decoder ? decoder_of(blob->compression)->run(blob->decoder, d, &why)
			   : decoder_remote_run(&blob->remote, d, &why);
	if (rc < 0)
		unpack_process_stop(blob->remote.process);
	if (rc == 0 && at_end && d->out_n == 0 && d->within)
		rc = decoder_corrupt("unexpected end of file", &why);
	blob->broken = rc == -EBADMSG && blob->from.verified;
	return rc < 0 && !blob->broken ? err_set(e, rc, "%s", err_text(&why)) : (ssize_t)d->out_n;
}

ssize_t blob_next(struct blob *blob, const void **ret, struct err *e)
{
	struct decoding *d = &blob->d;
	ssize_t n;

	do {
		n = blob_fill(blob, 1, e);
		if (n < 0 || (d->in_n == 0 && (!d->within || blob->broken)))
			return n;
		*ret = blob->compression == TAR_PLAIN ? d->in : d->out;
		if (blob->compression != TAR_PLAIN && !blob->broken) {
			n = blob_decode(blob, e);
		} else {
			n = blob->broken ? 0 : (ssize_t)d->in_n;
			decoding_advance(d, 0);
		}
	} while (n == 0);
	return n;
}

ssize_t blob_tar_input(void *blob, const void **ret, struct err *e)
{
	return blob_next(blob, ret, e);
}

uint64_t blob_position(const struct blob *blob)
{
	return blob->position - blob->d.in_n;
}

bool blob_skip(struct blob *blob, uint64_t n)
{
	assert(blob->compression == TAR_PLAIN && !blob->from.read && !blob->from.arrival &&
	       blob->d.in_n == 0);
	if (n > blob->from.size - blob->position)
		return false;
	blob->position += n;
	return true;
}
