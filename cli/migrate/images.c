/*
 * Copying images.
 *
 * An image streams from `GET /images/{id}/get` into `POST /images/load`. The archive does not
 * contain the registry's manifest, so the digests that Docker knows are added as names afterwards.
 * Shoal cannot verify such a digest and does not share the image under it, so each node gets its
 * own copy.
 */
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>

#include "base/http/http_url.h"
#include "cli/call.h"
#include "cli/image/image_name.h"
#include "cli/migrate/migrate.h"

#define LOADED_PREFIX "Loaded image ID: "

int image_locate(struct migration *m, const struct move *v, const struct host *to,
		 struct host **ret_from, json_t **ret, struct err *e)
{
	*ret_from = NULL;
	/* A tag may name different images on different hosts. Prefer one that runs the service. */
	for (int runs = 1; runs >= 0; runs--)
		LIST_EACH (h, &m->docker.hosts) {
			int rc;

			if (!h->daemon || move_is_on(v, h) != runs ||
			    !doc_is(h->daemon->info, "Architecture",
				    doc_text(to->daemon->info, "Architecture")))
				continue;
			rc = daemon_get(h->daemon, ret, e, "/images/%/json",
					doc_text(v->spec, SPEC_IMAGE));
			if (rc == 0)
				*ret_from = h;
			if (rc != -ENOENT)
				return rc;
		}
	return 0;
}

int image_locate_missing(struct migration *m, const struct move *v, const struct host *to,
			 struct host **ret_from, json_t **ret, struct err *e)
{
	const char *reference = doc_text(v->spec, SPEC_IMAGE);
	json_auto_t *present = NULL;
	int rc = image_locate(m, v, to, ret_from, ret, e);

	if (rc < 0 || !*ret_from)
		return rc;
	rc = daemon_get(to->daemon, &present, e, "/images/%/json", reference);
	if (rc == 0 && (strchr(reference, '@') || doc_is(present, "Id", doc_text(*ret, "Id"))))
		*ret_from = NULL;
	return rc == -ENOENT ? 0 : rc;
}

/* The HTTP client blocks, so a second thread downloads while the first uploads. */
struct image_relay {
	struct daemon *from;
	const char *path;
	struct copy_progress progress;
	int ends[2];
	int status;
	struct err err;
};

static int relay_put(const void *p, size_t n, void *data)
{
	const struct image_relay *r = data;

	for (size_t sent = 0; sent < n;) {
		ssize_t more = send(r->ends[1], (const char *)p + sent, n - sent, MSG_NOSIGNAL);

		if (more < 0)
			return -errno;
		sent += (size_t)more;
	}
	return 0;
}

static ssize_t relay_get(void *p, size_t n, void *data)
{
	struct image_relay *r = data;
	ssize_t got = read(r->ends[0], p, n);

	if (got < 0)
		return -errno;
	copy_progress_add(&r->progress, (size_t)got);
	return got;
}

static void *relay_download(void *data)
{
	struct image_relay *r = data;
	const struct http_call call = {.method = "GET",
				       .path = r->path,
				       .sink = relay_put,
				       .data = r,
				       .idle_ms = r->from->timeout_ms};

	r->status = daemon_send(r->from, &call, NULL, &r->err);
	(void)shutdown(r->ends[1], SHUT_WR);
	return NULL;
}

/* Sets `*ret_id` to Shoal's ID of the image. It differs if Docker uses containerd's image store. */
static int image_upload(struct daemon *to, struct image_relay *r, char **ret_id, struct err *e)
{
	const struct http_call call = {.method = "POST",
				       .path = "/images/load?quiet=1",
				       .source = relay_get,
				       .data = r,
				       .idle_ms = to->timeout_ms};
	struct http_answer answer;
	const char *id;
	int rc = daemon_send(to, &call, &answer, e);

	if (rc < 0)
		return rc;
	id = strstr(buf_text(&answer.body), LOADED_PREFIX);
	if (id) {
		id += strlen(LOADED_PREFIX);
		*ret_id = xstrndup(id, strcspn(id, "\\\"\n"));
	} else {
		rc = err_set(e, -EREMOTEIO, "Shoal says: %s", buf_text(&answer.body));
	}
	http_answer_done(&answer);
	return rc;
}

static int image_transfer(struct migration *m, struct daemon *from, struct daemon *to,
			  const json_t *image, char **ret_id, struct err *e)
{
	struct image_relay r = {.from = from,
				.progress = copy_progress_start(m, doc_int(image, "Size"))};
	auto_buf path = CALL_PATH;
	pthread_t thread;
	char rest;
	bool drained;
	int rc;

	(void)buf_adds(&path, "/images/get?names=");
	(void)http_url_encode(&path, doc_text(image, "Id"));
	r.path = buf_text(&path);
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, r.ends) < 0)
		return err_sys(e, "cannot create a socket pair");
	rc = -pthread_create(&thread, NULL, relay_download, &r);
	if (rc == 0) {
		rc = image_upload(to, &r, ret_id, e);
		copy_progress_end(&r.progress);
		/* If the download ended first, its failure is the cause of the upload's. */
		drained = recv(r.ends[0], &rest, 1, MSG_DONTWAIT) == 0;
		(void)shutdown(r.ends[0], SHUT_RD);
		(void)pthread_join(thread, NULL);
		if (r.status < 0 && drained)
			rc = err_set(e, r.status, "%s", r.err.msg);
	} else {
		(void)err_code(e, rc, "cannot start a thread");
	}
	close(r.ends[0]);
	close(r.ends[1]);
	return rc;
}

static int image_name_add(struct daemon *to, const char *id, const char *reference, struct err *e)
{
	struct image_name name;
	int rc;

	image_name_read(reference, &name);
	if (name.digest)
		rc = daemon_post(to, NULL, NULL, e, "/images/%/tag?repo=%&digest=%", id,
				 name.repository, name.digest);
	else
		rc = daemon_post(to, NULL, NULL, e, "/images/%/tag?repo=%&tag=%", id,
				 name.repository, name.tag ? name.tag : "latest");
	image_name_done(&name);
	return rc;
}

static int image_copy(struct migration *m, const struct move *v, const struct host *to,
		      struct err *e)
{
	const char *reference = doc_text(v->spec, SPEC_IMAGE);
	json_auto_t *image = NULL, *present = NULL;
	auto_free char *id = NULL;
	struct host *from;
	int rc = image_locate_missing(m, v, to, &from, &image, e);

	if (rc < 0 || !from)
		return rc;
	report_step(m, "Copying image %s to %s", reference, to->name);
	if (image_transfer(m, from->daemon, to->daemon, image, &id, e) < 0)
		return e->code;
	DOC_EACH (digest, doc_at(image, "RepoDigests"))
		if (image_name_add(to->daemon, id, str_or_empty(json_string_value(digest)), e) < 0)
			return e->code;
	/* The service's own reference comes last, because it marks the copy as complete. */
	if (strncmp(reference, "sha256:", strlen("sha256:")) != 0 &&
	    image_name_add(to->daemon, id, reference, e) < 0)
		return e->code;
	return daemon_get(to->daemon, &present, e, "/images/%/json", reference);
}

int images_copy(struct migration *m, const struct move *v, struct err *e)
{
	LIST_EACH (to, &m->shoal.hosts)
		if (image_copy(m, v, to, e) < 0)
			return err_wrap(e, "cannot copy the image of service %s to node %s",
					v->name, to->name);
	return 0;
}
