/*
 * Blob downloads. See fetch.h.
 *
 * Threads are started on demand, up to the configured limit, and exit when the queue is empty. One
 * lock protects all shared state and is held only briefly.
 */
#include "runtime/registry/pull/fetch.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/image.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/ingest.h"
#include "runtime/registry/request.h"
#include "runtime/registry/registry_impl.h"

#define FLUSH_BYTES (2u << 20)

/* A repository that should have the blob. */
struct blob_source {
	struct blob_source *next;
	struct repository repo;
};

/* The download of one blob. */
struct blob_fetch {
	struct blob_fetch *next;
	struct fetcher *fetcher;
	char digest[DIGEST_TEXT_LEN + 1];
	struct blob_source *sources; /* all have the same registry and credentials */
	struct supply *supply;       /* we hold a reference; may be NULL */
	size_t layer;
	struct cancel cancel; /* signaled when the last user leaves */
	unsigned users;
	bool threaded; /* a thread is working on it */
	bool corrupt;
	char file[32];
	enum fetch_state state;
	uint64_t have, size;
	struct err err;
	/* These belong to the download thread. */
	int fd;
	struct digest *hash;
	struct response response;
	uint64_t skip; /* bytes of this response that the file already has */
};

struct fetch {
	struct blob_fetch *blob;
	struct cancel *cancel; /* the caller's */
	atomic_bool abandoned;
};

struct fetcher {
	struct image_store *store;
	struct registry *registry;
	pthread_mutex_t lock;
	pthread_cond_t changed; /* broadcast on every change */
	struct ingest *scratch; /* created on first use */
	/*
	 * makes file names unique, because a blob may be downloaded again while its old file is
	 * read
	 */
	unsigned files;
	struct blob_fetch *blobs;
	unsigned threads;
	bool closing;
};

struct fetcher *fetcher_new(struct image_store *store, struct registry *registry)
{
	struct fetcher *f = xcalloc(1, sizeof *f);

	f->store = store;
	f->registry = registry;
	(void)pthread_mutex_init(&f->lock, NULL);
	(void)pthread_cond_init(&f->changed, NULL);
	return f;
}

/* The caller holds the lock, and no thread is working on the blob. */
static void blob_fetch_free(struct blob_fetch *b)
{
	struct blob_fetch **at = &b->fetcher->blobs;

	while (*at != b)
		at = &(*at)->next;
	*at = b->next;
	(void)unlinkat(ingest_dir(b->fetcher->scratch), b->file, 0);
	fd_close_at(&b->fd);
	digest_free(b->hash);
	cancel_done(&b->cancel);
	while (b->sources) {
		struct blob_source *source = b->sources;

		b->sources = source->next;
		repository_close(&source->repo);
		free(source);
	}
	if (b->supply)
		b->supply->release(b->supply);
	free(b);
}

void fetcher_free(struct fetcher *f)
{
	if (!f)
		return;
	(void)pthread_mutex_lock(&f->lock);
	f->closing = true;
	for (struct blob_fetch *b = f->blobs; b; b = b->next)
		cancel_signal(&b->cancel);
	while (f->threads)
		(void)pthread_cond_wait(&f->changed, &f->lock);
	while (f->blobs)
		blob_fetch_free(f->blobs);
	(void)pthread_mutex_unlock(&f->lock);
	if (f->scratch)
		ingest_close(f->scratch);
	(void)pthread_cond_destroy(&f->changed);
	(void)pthread_mutex_destroy(&f->lock);
	free(f);
}

void fetcher_wake(struct fetcher *f)
{
	(void)pthread_mutex_lock(&f->lock);
	(void)pthread_cond_broadcast(&f->changed);
	(void)pthread_mutex_unlock(&f->lock);
	image_store_wake(f->store);
}

/* ---- Downloading one blob, on a download thread ---- */

static void blob_set_state(struct blob_fetch *b, enum fetch_state state)
{
	struct fetcher *f = b->fetcher;

	(void)pthread_mutex_lock(&f->lock);
	b->state = state;
	(void)pthread_cond_broadcast(&f->changed);
	(void)pthread_mutex_unlock(&f->lock);
}

/* Handles the start of a response. Some registries ignore Range and resend bytes that we have. */
static int blob_response_begin(struct blob_fetch *b)
{
	b->response.begun = true;
	if (b->response.from > b->have)
		return err_set(&b->err, -EPROTO,
			       "the registry sent a different byte range than was requested");
	b->skip = b->have - b->response.from;
	return 0;
}

static int blob_keep(void *arg, const void *p, size_t n)
{
	struct blob_fetch *b = arg;
	const char *at = p;
	int rc;

	if (n > b->size - b->have)
		return err_set(&b->err, -EBADMSG,
			       "blob %s is larger than its declared size of %llu bytes", b->digest,
			       (unsigned long long)b->size);
	rc = file_check_space(b->fd, n);
	if (rc < 0)
		return err_code(&b->err, rc, "cannot write the downloaded blob");
	for (size_t done = 0; done < n;) {
		ssize_t written = pwrite(b->fd, at + done, n - done, (off_t)(b->have + done));

		if (written < 0 && errno != EINTR)
			return err_sys(&b->err, "cannot write the downloaded blob");
		done += written > 0 ? (size_t)written : 0;
	}
	/* Start writeback now, so that the sync before the image is published is short. */
	if ((b->have + n) / FLUSH_BYTES != b->have / FLUSH_BYTES)
		(void)sync_file_range(b->fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	digest_add(b->hash, at, n);
	(void)pthread_mutex_lock(&b->fetcher->lock);
	b->have += n;
	(void)pthread_cond_broadcast(&b->fetcher->changed);
	(void)pthread_mutex_unlock(&b->fetcher->lock);
	return 0;
}

static int blob_take(void *arg, const void *p, size_t n)
{
	struct blob_fetch *b = arg;
	int rc = b->response.begun ? 0 : blob_response_begin(b);
	size_t over = (size_t)MIN_OF((uint64_t)n, b->skip);

	if (rc < 0)
		return rc;
	b->skip -= over;
	return blob_keep(b, (const char *)p + over, n - over);
}

static int blob_verify(struct blob_fetch *b)
{
	char text[DIGEST_TEXT_LEN + 1];

	digest_end(b->hash, text);
	if (strcmp(text, b->digest) == 0)
		return 0;
	return err_set(&b->err, -EBADMSG,
		       "filesystem layer verification failed for digest %s: it is %s", b->digest,
		       text);
}

/* Requests the rest of the blob once. */
static int blob_request(struct blob_fetch *b, struct repository *repo, struct registry_conn *conn)
{
	auto_free char *what = xasprintf("blobs/%s", b->digest);
	const struct exchange x = {.from = &b->have, .once = true, .take = blob_take, .arg = b};
	bool whole;
	int rc;

	rc = repository_request(repo, conn, what, &x, &b->response, &b->err);
	if (rc < 0)
		return rc;
	whole = b->response.length >= 0;
	response_done(&b->response);
	if (b->have < b->size && whole) /* the response was complete, so a retry cannot help */
		return err_set(&b->err, -EBADMSG,
			       "the registry has only %llu of the declared %llu bytes of blob %s",
			       (unsigned long long)b->have, (unsigned long long)b->size, b->digest);
	if (b->have == b->size)
		return 0;
	b->response.failure = (struct failure){.kind = FAILURE_BROKEN, .served = true};
	return err_set(&b->err, -ECONNRESET, "the connection was lost after %llu of %llu bytes",
		       (unsigned long long)b->have, (unsigned long long)b->size);
}

static int blob_from_repository(struct blob_fetch *b, struct repository *repo)
{
	struct registry_conn *conn = repository_conn(repo, &b->cancel);
	struct retry retry = {0};
	int rc = 0;

	while (rc == 0 && b->have < b->size) {
		uint64_t before = b->have;

		blob_set_state(b, FETCH_RUNNING);
		if (blob_request(b, repo, conn) == 0)
			break;
		if (b->have > before) /* progress resets the retry budget */
			retry = (struct retry){0};
		if (policy_is_transient(&b->response.failure))
			blob_set_state(b, FETCH_PAUSED);
		rc = repository_retry(repo, conn, &retry, &b->response.failure, &b->err);
	}
	registry_conn_free(conn);
	return rc;
}

/* A repository that lacks the blob or denies access must not fail the pulls from other ones. */
static int blob_from_registry(struct blob_fetch *b)
{
	for (struct blob_source *source = b->sources;;) {
		int rc = blob_from_repository(b, &source->repo);

		if (rc == 0 || b->response.failure.kind != FAILURE_STATUS)
			return rc;
		(void)pthread_mutex_lock(&b->fetcher->lock);
		source = source->next;
		if (!source) /* under the same lock, so that no pull joins in between */
			b->state = FETCH_FAILED;
		(void)pthread_mutex_unlock(&b->fetcher->lock);
		if (!source)
			return rc;
	}
}

/* Tries other nodes first. The registry resumes at the offset where they stopped. */
static int blob_fetch_all(struct blob_fetch *b)
{
	const struct supply_part part = {
		.digest = b->digest, .layer = b->layer, .take = blob_keep, .arg = b};
	int rc = b->supply ? b->supply->blob(b->supply, &part, &b->cancel, &b->err)
			   : SUPPLY_REGISTRY;

	if (rc == SUPPLY_REGISTRY)
		rc = blob_from_registry(b);
	return rc < 0 ? rc : blob_verify(b);
}

static void blob_run(struct blob_fetch *b)
{
	int rc;

	b->hash = digest_new();
	b->fd = openat(ingest_dir(b->fetcher->scratch), b->file,
		       O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
	rc = b->fd < 0 ? err_sys(&b->err, "cannot create a file for the download")
		       : blob_fetch_all(b);
	blob_set_state(b, rc < 0 ? FETCH_FAILED : FETCH_DONE);
}

/* ---- Download threads ---- */

static struct blob_fetch *next_waiting(struct fetcher *f)
{
	struct blob_fetch *b = f->blobs;

	while (b && b->state != FETCH_WAITING)
		b = b->next;
	return b;
}

static void *fetcher_run(void *arg)
{
	struct fetcher *f = arg;
	struct blob_fetch *b;

	(void)pthread_mutex_lock(&f->lock);
	while (!f->closing && (b = next_waiting(f))) {
		b->state = FETCH_RUNNING;
		b->threaded = true;
		(void)pthread_mutex_unlock(&f->lock);
		blob_run(b);
		(void)pthread_mutex_lock(&f->lock);
		b->threaded = false;
		if (b->users == 0)
			blob_fetch_free(b);
	}
	f->threads--;
	(void)pthread_cond_broadcast(&f->changed);
	(void)pthread_mutex_unlock(&f->lock);
	return NULL;
}

/* Starts a thread unless the limit has been reached. The caller holds the lock. */
static int fetcher_add_thread(struct fetcher *f, struct err *e)
{
	struct registry_settings settings;
	pthread_t thread;
	int64_t max;
	int rc;

	registry_settings_get(f->registry, &settings);
	max = MIN_OF(settings.downloads, (int64_t)LIMIT_FETCHES);
	table_done(&registry_settings_table, &settings);
	if (f->threads >= max)
		return 0;
	rc = pthread_create(&thread, NULL, fetcher_run, f);
	if (rc != 0)
		return f->threads ? 0 : err_code(e, -rc, "cannot start a download thread");
	(void)pthread_detach(thread);
	f->threads++;
	return 0;
}

/* ---- Handles ---- */

static struct blob_fetch *blob_fetch_new(struct fetcher *f, const struct fetch_source *from,
					 const char *digest, uint64_t size)
{
	struct blob_fetch *b = xcalloc(1, sizeof *b), **end = &f->blobs;

	b->fetcher = f;
	b->fd = -1;
	b->supply = from->supply;
	b->layer = from->layer;
	if (b->supply)
		b->supply->hold(b->supply);
	b->size = size;
	memcpy(b->digest, digest, sizeof b->digest);
	(void)snprintf(b->file, sizeof b->file, "blob-%u", ++f->files);
	cancel_init(&b->cancel);
	while (*end)
		end = &(*end)->next;
	*end = b;
	return b;
}

/* Finds a download of the blob that can still succeed: any, or one that `repo` may share. */
static struct blob_fetch *blob_fetch_find(struct fetcher *f, const char *digest, uint64_t size,
					  const struct repository *repo)
{
	for (struct blob_fetch *b = f->blobs; b; b = b->next)
		if (strcmp(b->digest, digest) == 0 && b->size == size && b->state != FETCH_FAILED &&
		    b->users > 0 && !b->corrupt &&
		    (!repo || repository_same_user(repo, &b->sources->repo)))
			return b;
	return NULL;
}

static void blob_source_add(struct blob_fetch *b, const struct repository *repo)
{
	struct blob_source **end = &b->sources;

	for (; *end; end = &(*end)->next)
		if (strcmp((*end)->repo.path, repo->path) == 0)
			return;
	*end = xcalloc(1, sizeof **end);
	repository_share(&(*end)->repo, repo);
}

/* The caller holds the lock. */
static int fetch_join(struct fetcher *f, const struct fetch_source *from, const char *digest,
		      uint64_t size, struct blob_fetch **ret, struct err *e)
{
	struct blob_fetch *b;

	if (!f->scratch && ingest_open(f->store, &f->scratch, e) < 0)
		return e->code;
	b = blob_fetch_find(f, digest, size, from->repo);
	*ret = b ? b : blob_fetch_new(f, from, digest, size);
	blob_source_add(*ret, from->repo);
	(*ret)->users++;
	return b ? 0 : fetcher_add_thread(f, e);
}

int fetch_begin(struct fetcher *f, const struct fetch_source *from, const char *digest,
		uint64_t size, struct cancel *cancel, struct fetch **ret, struct err *e)
{
	struct blob_fetch *b = NULL;
	int rc;

	*ret = NULL;
	if (!digest_valid(str_or_empty(digest)))
		return err_set(e, -EINVAL, "unsupported digest %.100s: only sha256 is supported",
			       str_or_empty(digest));
	(void)pthread_mutex_lock(&f->lock);
	rc = fetch_join(f, from, digest, size, &b, e);
	(void)pthread_mutex_unlock(&f->lock);
	if (b) {
		*ret = xcalloc(1, sizeof **ret);
		**ret = (struct fetch){.blob = b, .cancel = cancel};
	}
	return rc;
}

struct fetch *fetch_watch(struct fetcher *f, const char *digest, uint64_t size,
			  struct cancel *cancel)
{
	struct fetch x = {.cancel = cancel};

	(void)pthread_mutex_lock(&f->lock);
	x.blob = blob_fetch_find(f, digest, size, NULL);
	if (x.blob)
		x.blob->users++;
	(void)pthread_mutex_unlock(&f->lock);
	return x.blob ? xmemdup(&x, sizeof x) : NULL;
}

void fetch_end(struct fetch *x)
{
	struct fetcher *f;

	if (!x)
		return;
	f = x->blob->fetcher;
	(void)pthread_mutex_lock(&f->lock);
	if (--x->blob->users == 0 && x->blob->threaded)
		cancel_signal(&x->blob->cancel);
	else if (x->blob->users == 0)
		blob_fetch_free(x->blob);
	(void)pthread_mutex_unlock(&f->lock);
	free(x);
}

void fetch_mark_corrupt(struct fetch *x)
{
	(void)pthread_mutex_lock(&x->blob->fetcher->lock);
	x->blob->corrupt = true;
	(void)pthread_mutex_unlock(&x->blob->fetcher->lock);
}

int fetch_dir(const struct fetch *x)
{
	return ingest_dir(x->blob->fetcher->scratch);
}

const char *fetch_file(const struct fetch *x)
{
	return x->blob->file;
}

static bool arrival_is_over(void *arg)
{
	const struct fetch *x = arg;

	return x->abandoned || cancel_is_signaled(x->cancel);
}

static void arrival_abandon(void *arg)
{
	struct fetch *x = arg;

	x->abandoned = true;
	fetcher_wake(x->blob->fetcher);
}

/* Reports end of file only after the digest has been verified. */
static int64_t arrival_wait(void *arg, uint64_t at, struct err *e)
{
	struct fetch *x = arg;
	struct blob_fetch *b = x->blob;
	int64_t ret;

	(void)pthread_mutex_lock(&b->fetcher->lock);
	while (b->have <= at && b->state != FETCH_DONE && b->state != FETCH_FAILED &&
	       !arrival_is_over(x))
		(void)pthread_cond_wait(&b->fetcher->changed, &b->fetcher->lock);
	if (arrival_is_over(x))
		ret = err_set(e, -ECANCELED, "the operation was cancelled");
	else if (b->state == FETCH_FAILED)
		ret = err_set(e, b->err.code, "%s", err_text(&b->err));
	else
		ret = (int64_t)b->have;
	(void)pthread_mutex_unlock(&b->fetcher->lock);
	return ret;
}

struct blob_arrival fetch_arrival(struct fetch *x)
{
	return (struct blob_arrival){.wait = arrival_wait,
				     .is_over = arrival_is_over,
				     .abandon = arrival_abandon,
				     .arg = x,
				     .size = x->blob->size};
}

struct fetch_view fetch_poll(const struct fetch *x)
{
	struct blob_fetch *b = x->blob;
	struct fetch_view ret;

	(void)pthread_mutex_lock(&b->fetcher->lock);
	ret = (struct fetch_view){.state = b->state, .have = b->have, .size = b->size};
	(void)pthread_mutex_unlock(&b->fetcher->lock);
	return ret;
}
