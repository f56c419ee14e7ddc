/*
 * The chunked upload of the distribution specification. See upload.h.
 *
 * A blob is sent in one chunk, because some registries accept no more. It is split only if the
 * registry rejects it as too large.
 */
#include "runtime/registry/push/upload.h"

#include <stdio.h>
#include <string.h>

#define PIECE (32u << 20) /* chunk size after a rejection */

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

/* Makes one attempt. upload_run() retries, because only it knows where to resume. */
static int upload_request(struct upload *u, const char *what, struct exchange *x,
			  struct response *ret, struct err *e)
{
	int rc;

	x->once = true;
	x->upload = true;
	rc = repository_request(u->repo, u->conn, what, x, ret, e);
	u->failure = ret->failure;
	return rc;
}

static int upload_begin(struct upload *u, struct err *e)
{
	struct response a;
	int rc = upload_request(u, "blobs/uploads/",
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
static int upload_resume(struct upload *u, struct err *e)
{
	struct response a;
	uint64_t at;
	int rc = upload_request(u, NULL, &(struct exchange){.url = u->url}, &a, e);
	bool known = rc == 0 && upload_range(&a, &at) && at <= u->size;

	/* A 500 may be all that a registry without this request has to say. */
	if (rc < 0 && policy_is_transient(&u->failure) && a.status != 500)
		return rc;
	upload_follow(u, &a);
	response_done(&a);
	if (known)
		u->at = at;
	else
		upload_done(u);
	return 0;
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
	rc = upload_request(u, NULL, &x, &a, e);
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
	struct exchange x = {.method = "PUT",
			     .url = url,
			     .type = u->text ? "application/octet-stream" : NULL,
			     .text = str_or_empty(u->text),
			     .size = u->text ? (int64_t)u->size : 0};
	struct response a;
	int rc = upload_request(u, NULL, &x, &a, e);

	if (rc == 0)
		response_done(&a);
	return rc;
}

static int upload_try(struct upload *u, struct err *e)
{
	int rc = u->url && u->offset_unknown ? upload_resume(u, e) : 0;

	if (rc == 0 && !u->url)
		rc = upload_begin(u, e);
	while (rc == 0 && !u->text && u->at < u->size)
		rc = upload_piece(u, e);
	return rc < 0 ? rc : upload_finish(u, e);
}

/* Returns whether the registry has lost the session, or disagrees about a resumed one. */
static bool upload_is_lost(const struct upload *u)
{
	int status = u->failure.kind == FAILURE_STATUS ? u->failure.status : 0;

	return u->url && (status == 404 || status == 416 || (status == 400 && u->offset_unknown));
}

int upload_run(struct upload *u, struct err *e)
{
	struct retry retry = {0};
	uint64_t most = 0;

	for (;;) {
		struct err why = ERR_INIT;
		int rc = upload_try(u, &why);
		bool lost = upload_is_lost(u);

		if (rc == 0)
			return 0;
		if (u->at > most) { /* progress resets the retry budget */
			most = u->at;
			retry = (struct retry){0};
		}
		if (lost) /* a new session is worth as many attempts as a server error */
			u->failure.status = 500;
		if (lost || u->text)
			upload_done(u);
		u->offset_unknown = u->url != NULL;
		if (rc == -EMSGSIZE && !u->piece && !u->text)
			u->piece = PIECE;
		else if ((rc = repository_retry(u->repo, u->conn, &retry, &u->failure, &why)) < 0)
			return err_set(e, rc, "%s", err_text(&why));
	}
}
