/*
 * The sending side of patching: threads that each take a request, and compare its span. See
 * patch_impl.h.
 */
#include <fcntl.h>
#include <string.h>

#include "agent/mover/files/patch_impl.h"
#include "base/limits/swarm/passes.h"

struct patch_sender {
	struct patching x;
	pthread_mutex_t reading, writing; /* the socket */
	bool ended;                       /* PATCH_END was read; `reading` protects this */
};

/* What one thread has. */
struct comparison {
	struct patch_record request;
	uint8_t theirs[PATCH_SPAN_DIGESTS];
	uint8_t data[PATCH_READ];
	struct buf output;
};

/* Returns 1 if it has read a request, 0 if there are no more, or -errno. */
static int request_parse(struct patch_sender *s, struct comparison *c)
{
	const struct patch_record *r = &c->request;
	int rc = s->ended ? 0 : patch_record_read(&s->x, &c->request);

	s->ended = s->ended || rc < 0 || r->file == PATCH_END;
	if (s->ended)
		return rc;
	if (r->file >= s->x.files.n || r->offset >= s->x.files.v[r->file].size ||
	    r->len > sizeof c->theirs)
		return -EPROTO;
	rc = patch_read(&s->x, c->theirs, r->len);
	return rc < 0 ? rc : 1;
}

static int output_flush(struct patch_sender *s, struct comparison *c)
{
	int rc;

	(void)pthread_mutex_lock(&s->writing);
	rc = patch_write(&s->x, c->output.p, c->output.len);
	(void)pthread_mutex_unlock(&s->writing);
	buf_reset(&c->output);
	return rc;
}

/* Adds the differing blocks of `data` to the output. It has `n` bytes from `at` in the span. */
static void data_compare(const struct patch_sender *s, struct comparison *c, size_t at, size_t n)
{
	uint8_t ours[PATCH_READ / PATCH_BLOCK * GMAC_LEN];

	gmac_blocks(s->x.key, c->data, n, PATCH_BLOCK, ours);
	for (size_t i = 0; i < n; i += PATCH_BLOCK) {
		size_t theirs = patch_digests_len(at + i), len = MIN_OF(n - i, PATCH_BLOCK);

		if (theirs + GMAC_LEN <= c->request.len &&
		    memcmp(ours + patch_digests_len(i), c->theirs + theirs, GMAC_LEN) == 0)
			continue;
		patch_record_add(
			&c->output,
			(struct patch_record){c->request.file, c->request.offset + at + i, len});
		(void)buf_add(&c->output, c->data + i, len);
	}
}

static int span_send(struct patch_sender *s, struct comparison *c, const struct patch_file *f)
{
	const struct patch_record *r = &c->request;
	size_t span = (size_t)MIN_OF(f->size - r->offset, PATCH_SPAN);
	struct stat st;
	auto_close int fd = patch_file_open(&s->x, f, O_RDONLY, &st);

	if (fd < 0)
		return fd;
	for (size_t at = 0; at < span; at += PATCH_READ) {
		size_t n = MIN_OF(span - at, PATCH_READ);
		int rc = patch_file_read(fd, c->data, n, r->offset + at);

		if (rc == 0 && c->output.len >= PATCH_READ)
			rc = output_flush(s, c);
		if (rc < 0)
			return rc;
		data_compare(s, c, at, n);
	}
	patch_record_add(&c->output, (struct patch_record){r->file, r->offset, 0});
	return output_flush(s, c);
}

static void *comparisons_run(void *arg)
{
	auto_free struct comparison *c = xcalloc(1, sizeof *c);
	struct patch_sender *s = arg;

	c->output = BUF_INIT(SIZE_MAX);
	for (;;) {
		const struct patch_file *f;
		int rc;

		(void)pthread_mutex_lock(&s->reading);
		rc = request_parse(s, c);
		patching_check(&s->x, rc, NULL);
		(void)pthread_mutex_unlock(&s->reading);
		if (rc <= 0)
			break;
		f = &s->x.files.v[c->request.file];
		patching_check(&s->x, span_send(s, c, f), f);
	}
	buf_done(&c->output);
	return NULL;
}

int patch_send(const struct patch_config *c, const struct buf *list, struct err *e)
{
	struct patch_sender s = {.x.config = c,
				 .reading = PTHREAD_MUTEX_INITIALIZER,
				 .writing = PTHREAD_MUTEX_INITIALIZER};
	pthread_t others[LIMIT_PATCH_THREADS - 1];
	struct patching *x = &s.x;
	size_t n = 0;

	patching_begin(x, list);
	patching_check(x, patch_record_write(x, (struct patch_record){.len = list->len}), NULL);
	patching_check(x, patch_write(x, list->p, list->len), NULL);
	patching_check(x, patch_read(x, x->key, sizeof x->key), NULL);
	while (!c->background && n < ARRAY_LEN(others) &&
	       pthread_create(&others[n], NULL, comparisons_run, &s) == 0)
		n++;
	(void)comparisons_run(&s);
	while (n > 0)
		(void)pthread_join(others[--n], NULL);
	patching_check(x, patch_record_write(x, (struct patch_record){.file = PATCH_END}), NULL);
	return patching_end(x, e);
}
