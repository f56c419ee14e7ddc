/*
 * The chunked upload of the distribution specification. See upload.h.
 *
 * A blob is sent in one chunk, because some registries accept no more. It is split only if the
 * registry rejects it as too large.
 */
#include "runtime/registry/upload.h"

#include <stdio.h>
#include <string.h>

#include "base/id.h"
#include "base/stream/backoff.h"

#define PIECE (32u << 20)  /* chunk size after a rejection */
#define FINISH_STALL_S 300 /* the registry may take this long to verify the blob */

int upload_has(struct repository *repo, struct registry_conn *conn, const char *digest,
	       struct err *e)
{
	auto_free char *what = xasprintf("blobs/%s", digest);
	struct response a;
	int rc = repository_request(repo, conn, what, &(struct exchange){.method = "HEAD"}, &a, e);

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	response_done(&a);
	return 1;
}

void upload_done(struct upload *u)
{
	free(u->url);
	u->url = NULL;
}

/* Each response gives the URL for the next request. */
static void upload_follow(struct upload *u, struct response *a)
{
	if (a->location) {
		free(u->url);
		u->url = TAKE_PTR(a->location);
	}
}

int upload_mount(struct upload *u, const char *from, struct err *e)
{
	auto_free char *what = xasprintf("blobs/uploads/?mount=%s&from=%s", u->digest, from);
	struct response a;
	int rc;

	u->repo->from = from;
	rc = repository_request(u->repo, u->conn, what,
				&(struct exchange){.method = "POST", .text = ""}, &a, e);
	u->repo->from = NULL;
	if (rc < 0)
		return rc;
	rc = a.status == 201;
	if (!rc) /* the registry has started an upload session instead */
		upload_follow(u, &a);
	response_done(&a);
	return rc;
}

static int upload_begin(struct upload *u, struct err *e)
{
	struct response a;
	int rc = repository_request(u->repo, u->conn, "blobs/uploads/",
				    &(struct exchange){.method = "POST", .text = ""}, &a, e);

	if (rc < 0)
		return rc;
	upload_follow(u, &a);
	response_done(&a);
	u->at = 0;
	return u->url ? 0 : err_set(e, -EPROTO, "the registry did not return an upload URL");
}

/* Parses the Range header, such as "0-1023", into the number of bytes received. */
static bool upload_range(const struct response *a, uint64_t *ret)
{
	const char *dash = a->range ? strrchr(a->range, '-') : NULL;
	uint64_t last = dash ? strtoull(dash + 1, NULL, 10) : 0;

	*ret = last ? last + 1 : 0;
	return dash != NULL;
}

/* Queries the offset after an error. If the registry has lost the session, the upload restarts. */
static void upload_resume(struct upload *u)
{
	const struct exchange x = {.url = u->url};
	struct response a;
	uint64_t at;
	bool known = false;

	if (!u->url || repository_request(u->repo, u->conn, NULL, &x, &a, NULL) < 0) {
		upload_done(u);
		return;
	}
	known = upload_range(&a, &at) && at <= u->size;
	upload_follow(u, &a);
	response_done(&a);
	if (known)
		u->at = at;
	else
		upload_done(u);
}

static void upload_sent(void *arg, uint64_t n)
{
	struct upload *u = arg;

	if (u->sent)
		u->sent(u->arg, u->at + n);
}

static int upload_piece(struct upload *u, struct err *e)
{
	uint64_t n = u->size - u->at;
	char range[64];
	struct exchange x = {.method = "PATCH",
			     .url = u->url,
			     .type = "application/octet-stream",
			     .sends = true,
			     .file = u->fd,
			     .at = u->at,
			     .sent = upload_sent,
			     .arg = u};
	struct response a;
	int rc;

	if (u->piece && n > u->piece)
		n = u->piece;
	x.size = (int64_t)n;
	(void)snprintf(range, sizeof range, "%llu-%llu", (unsigned long long)u->at,
		       (unsigned long long)(u->at + n - 1));
	if (n < u->size) /* some registries do not support Content-Range */
		x.range = range;
	rc = repository_request(u->repo, u->conn, NULL, &x, &a, e);
	if (rc < 0)
		return rc;
	upload_follow(u, &a);
	response_done(&a);
	u->at += n;
	return 0;
}

static int upload_finish(struct upload *u, struct err *e)
{
	auto_free char *url =
		xasprintf("%s%cdigest=%s", u->url, strchr(u->url, '?') ? '&' : '?', u->digest);
	const struct exchange x = {
		.method = "PUT", .url = url, .text = "", .stall_s = FINISH_STALL_S};
	struct response a;
	int rc = repository_request(u->repo, u->conn, NULL, &x, &a, e);

	if (rc == 0)
		response_done(&a);
	return rc;
}

static int upload_try(struct upload *u, struct err *e)
{
	int rc = u->url ? 0 : upload_begin(u, e);

	while (rc == 0 && u->at < u->size)
		rc = upload_piece(u, e);
	return rc < 0 ? rc : upload_finish(u, e);
}

int upload_run(struct upload *u, struct err *e)
{
	struct backoff backoff = {.min_ms = 500, .max_ms = 10000};
	int64_t tries = 0;

	for (;;) {
		uint64_t before = u->at;
		struct err why = ERR_INIT;
		int rc = upload_try(u, &why);

		if (rc == 0)
			return 0;
		if (rc == -EMSGSIZE && !u->piece)
			u->piece = PIECE;
		else if (!request_is_retryable(rc) || ++tries >= u->repo->settings.attempts)
			return err_set(e, rc, "%s", err_text(&why));
		else if (cancel_wait(registry_conn_cancel(u->conn),
				     backoff_next_ms(&backoff, random_u64()), e) < 0)
			return -ECANCELED;
		upload_resume(u);
		if (u->at > before) {
			tries = 0;
			backoff_reset(&backoff);
		}
	}
}
