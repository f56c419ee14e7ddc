/*
 * The rendezvous of a build and its upload. See classic_upload.h.
 */
#include "api/build/classic_upload.h"

#include <string.h>
#include <utlist.h>

#include "base/limits/build/classic.h"

/* A request that waits for its counterpart. It lives on the stack of its thread. */
struct waiter {
	const char *id;
	struct upload *upload; /* what is offered, or what a build has received */
	bool offers, matched;
	struct cancel wake;
	struct waiter *next;
};

struct upload {
	struct build_stream stream;
	struct http_direct *connection;
	struct cancel released;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct waiter *waiters;

/* Pairs `w` with a waiting counterpart, or else adds it to the list. The caller holds the lock. */
static void waiter_match(struct waiter *w)
{
	struct waiter *other;

	LL_FOREACH (waiters, other) {
		if (other->matched || other->offers == w->offers || strcmp(other->id, w->id) != 0)
			continue;
		w->upload = other->upload = w->offers ? w->upload : other->upload;
		w->matched = other->matched = true;
		cancel_signal(&other->wake);
		cancel_signal(&w->wake);
		break;
	}
	LL_PREPEND(waiters, w);
}

static int waiter_run(struct waiter *w, struct cancel *cancel, struct err *e)
{
	struct cancel_watch watch = {0};

	cancel_init(&w->wake);
	cancel_forward(cancel, &watch, &w->wake);
	(void)pthread_mutex_lock(&lock);
	waiter_match(w);
	(void)pthread_mutex_unlock(&lock);
	(void)cancel_wait(&w->wake, LIMIT_CLASSIC_UPLOAD_MS, NULL);
	(void)pthread_mutex_lock(&lock);
	LL_DELETE(waiters, w);
	(void)pthread_mutex_unlock(&lock);
	cancel_unwatch(&watch);
	cancel_done(&w->wake);
	if (w->matched)
		return 0;
	if (cancel_is_signaled(cancel))
		return cancel_check(cancel, e);
	return err_set(e, -ETIMEDOUT, "%s of build %.100s did not arrive within %d seconds",
		       w->offers ? "the request" : "the context", w->id,
		       LIMIT_CLASSIC_UPLOAD_MS / 1000);
}

static ssize_t upload_read(struct build_stream *s, void *p, size_t n, struct err *e)
{
	return http_direct_read(container_of(s, struct upload, stream)->connection, p, n, e);
}

static void upload_release(struct build_stream *s)
{
	cancel_signal(&container_of(s, struct upload, stream)->released);
}

int classic_upload_offer(const char *id, struct http_direct *connection, struct cancel *cancel,
			 struct err *e)
{
	struct upload u = {.stream = {.read = upload_read, .free = upload_release},
			   .connection = connection};
	int rc;

	cancel_init(&u.released);
	rc = waiter_run(&(struct waiter){.id = id, .upload = &u, .offers = true}, cancel, e);
	/* The build uses `u` until then. Its reads fail if this request is cancelled. */
	while (rc == 0 && cancel_wait(&u.released, LIMIT_CLASSIC_UPLOAD_MS, NULL) == 0)
		;
	cancel_done(&u.released);
	return rc;
}

int classic_upload_take(const char *id, struct cancel *cancel, struct build_stream **ret,
			struct err *e)
{
	struct waiter w = {.id = id};
	int rc = waiter_run(&w, cancel, e);

	if (rc == 0)
		*ret = &w.upload->stream;
	return rc;
}
