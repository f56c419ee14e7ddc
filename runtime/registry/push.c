/*
 * Pushing images. See push.h.
 *
 * Each push has a few threads that take one layer at a time. The limit on concurrent uploads is
 * kept in struct registry and applies to all pushes together.
 */
#include "runtime/registry/push.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/format/oci_document.h"
#include "runtime/image/export/outgoing.h"
#include "runtime/registry/registry_impl.h"
#include "runtime/registry/upload.h"

#define DOCKER_MANIFEST "application/vnd.docker.distribution.manifest.v2+json"
#define DOCKER_CONFIG "application/vnd.docker.container.image.v1+json"
#define DOCKER_LAYER "application/vnd.docker.image.rootfs.diff.tar.gzip"
#define OCI_MANIFEST "application/vnd.oci.image.manifest.v1+json"
#define OCI_CONFIG "application/vnd.oci.image.config.v1+json"
#define OCI_LAYER "application/vnd.oci.image.layer.v1.tar"

struct layer {
	const struct outgoing_layer *layer;
	const struct oci_descriptor *original; /* its entry in the stored manifest, or NULL */
	struct outgoing_blob blob;             /* the form that the registry has; `fd` is unused */
	struct push_layer shown;
};

struct push {
	struct image_store *store;
	struct registry *registry;
	struct image_ref ref;
	struct registry_login creds;
	bool has_creds;
	struct cancel cancel;
	struct outgoing *outgoing;
	LIST_OF(struct push_result) results;
	/* The image being pushed. The upload threads and push_poll() take the lock. */
	pthread_mutex_t lock;
	unsigned image;
	struct layer *layers;
	size_t n, next;
	struct err err; /* the first error of any upload thread */
};

int push_new(struct image_store *store, struct registry *registry, const char *ref,
	     const struct registry_login *creds, struct push **ret, struct err *e)
{
	struct push *p = xcalloc(1, sizeof *p);
	int rc = image_ref_parse(ref, &p->ref, e);

	if (rc == 0 && p->ref.digest)
		rc = err_set(e, -EINVAL, "cannot push a digest reference: give the image a tag");
	if (rc < 0) {
		image_ref_done(&p->ref);
		free(p);
		return rc;
	}
	p->store = store;
	p->registry = registry;
	if (creds) {
		table_copy(&registry_login_table, &p->creds, creds);
		p->has_creds = true;
	}
	(void)pthread_mutex_init(&p->lock, NULL);
	cancel_init(&p->cancel);
	*ret = p;
	return 0;
}

void push_free(struct push *p)
{
	if (!p)
		return;
	LIST_EACH (result, &p->results) {
		free(result->name);
		free(result->tag);
		free(result->digest);
	}
	free(p->results.v);
	free(p->layers);
	cancel_done(&p->cancel);
	(void)pthread_mutex_destroy(&p->lock);
	registry_login_done(&p->creds);
	image_ref_done(&p->ref);
	free(p);
}

void push_cancel(struct push *p)
{
	cancel_signal(&p->cancel);
	registry_upload_wake(p->registry);
}

const struct push_result *push_results(const struct push *p, size_t *ret_n)
{
	*ret_n = p->results.n;
	return p->results.v;
}

void push_poll(struct push *p, struct push_view *ret)
{
	(void)pthread_mutex_lock(&p->lock);
	*ret = (struct push_view){.image = p->image, .n = p->n};
	ret->layers = xcalloc(p->n + 1, sizeof *ret->layers);
	for (size_t i = 0; i < p->n; i++)
		ret->layers[i] = p->layers[i].shown;
	(void)pthread_mutex_unlock(&p->lock);
}

void push_view_done(struct push_view *v)
{
	free(v->layers);
	*v = (struct push_view){0};
}

/* ---- One layer, on an upload thread ---- */

struct pusher {
	struct push *push;
	struct repository repo;
	struct registry_conn *conn;
	struct layer *layer;
	pthread_t thread;
};

static void push_set_progress(struct pusher *w, enum push_phase phase, uint64_t done,
			      uint64_t total)
{
	(void)pthread_mutex_lock(&w->push->lock);
	w->layer->shown.phase = phase;
	w->layer->shown.done = done;
	w->layer->shown.total = total;
	(void)pthread_mutex_unlock(&w->push->lock);
}

static void push_sent(void *arg, uint64_t n)
{
	struct pusher *w = arg;

	push_set_progress(w, PUSH_PUSHING, n, w->layer->blob.size);
}

/* Tries a cross-repository mount. Returns 1 if the blob was mounted, 0 if not, or -errno. */
static int push_mount(struct pusher *w, struct upload *u, struct err *e)
{
	struct strs names = {0};
	int rc = outgoing_sources(w->push->outgoing, w->layer->layer, &names, e);

	for (size_t i = 0; rc == 0 && i < names.n && !u->url; i++) {
		auto_ref from = {0};

		if (image_ref_parse(names.v[i], &from, NULL) < 0 ||
		    strcmp(from.domain, w->push->ref.domain) != 0 ||
		    strcmp(from.path, w->push->ref.path) == 0)
			continue;
		rc = upload_mount(u, from.path, NULL);
		if (rc <= 0) { /* on any failure, fall back to uploading */
			rc = 0;
			continue;
		}
		(void)pthread_mutex_lock(&w->push->lock);
		(void)snprintf(w->layer->shown.from, sizeof w->layer->shown.from, "%s", from.path);
		(void)pthread_mutex_unlock(&w->push->lock);
	}
	strs_done(&names);
	return rc;
}

/*
 * Returns 1 if the registry has this blob or has mounted it, 0 if it must be uploaded, or -errno.
 */
static int push_offer(struct pusher *w, struct upload *u, const struct outgoing_blob *blob,
		      struct err *e)
{
	int rc;

	if (strcmp(w->layer->blob.digest, blob->digest) == 0) /* already tried */
		return 0;
	w->layer->blob = *blob;
	w->layer->blob.fd = -1;
	rc = upload_has(&w->repo, w->conn, blob->digest, e);
	if (rc > 0)
		push_set_progress(w, PUSH_EXISTS, 0, 0);
	if (rc != 0)
		return rc;
	upload_done(u);
	rc = push_mount(w, u, e);
	if (rc > 0)
		push_set_progress(w, PUSH_MOUNTED, 0, 0);
	return rc;
}

/*
 * Tries the digests that are known without compressing the layer. The one from the original
 * manifest comes first, because it preserves the image's digest.
 */
static int push_offer_known(struct pusher *w, struct upload *u, struct err *e)
{
	const struct oci_descriptor *original = w->layer->original;
	struct outgoing_blob known = {0};

	if (original) {
		int rc;

		(void)snprintf(known.digest, sizeof known.digest, "%s", original->digest);
		known.size = (uint64_t)original->size;
		known.zstd = strstr(str_or_empty(original->media_type), "zstd");
		rc = push_offer(w, u, &known, e);
		if (rc != 0)
			return rc;
	}
	if (!outgoing_blob_known(w->push->outgoing, w->layer->layer, &known))
		return 0;
	return push_offer(w, u, &known, e);
}

static int push_send(struct pusher *w, struct upload *u, struct err *e)
{
	struct outgoing_blob blob;
	int rc = outgoing_blob_open(w->push->outgoing, w->layer->layer, &blob, e);

	if (rc < 0)
		return rc;
	u->fd = blob.fd;
	rc = push_offer(w, u, &blob, e);
	if (rc != 0)
		return rc;
	u->size = w->layer->blob.size = blob.size;
	push_set_progress(w, PUSH_PUSHING, 0, u->size);
	rc = upload_run(u, e);
	if (rc == 0)
		push_set_progress(w, PUSH_DONE, 0, 0);
	return rc;
}

static int push_layer(struct pusher *w, struct err *e)
{
	struct upload u = {.repo = &w->repo,
			   .conn = w->conn,
			   .digest = w->layer->blob.digest,
			   .fd = -1,
			   .sent = push_sent,
			   .arg = w};
	int rc = push_offer_known(w, &u, e);

	if (rc == 0)
		rc = push_send(w, &u, e);
	fd_close_at(&u.fd);
	upload_done(&u);
	return rc < 0 ? rc : 0;
}

static struct layer *push_next(struct push *p)
{
	struct layer *ret = NULL;

	(void)pthread_mutex_lock(&p->lock);
	if (p->next < p->n && !p->err.code)
		ret = &p->layers[p->next++];
	(void)pthread_mutex_unlock(&p->lock);
	return ret;
}

static void push_failed(struct push *p, const struct err *e)
{
	(void)pthread_mutex_lock(&p->lock);
	if (!p->err.code)
		p->err = *e;
	(void)pthread_mutex_unlock(&p->lock);
}

static void *pusher_run(void *arg)
{
	struct pusher *w = arg;
	struct push *p = w->push;

	repository_open(&w->repo, p->registry, &p->ref, p->has_creds ? &p->creds : NULL, true);
	w->conn = repository_conn(&w->repo, &p->cancel);
	while ((w->layer = push_next(p))) {
		struct err e = ERR_INIT;
		int rc;

		push_set_progress(w, PUSH_WAITING, 0, 0);
		rc = registry_upload_begin(p->registry, &p->cancel, &e);
		if (rc == 0) {
			rc = push_layer(w, &e);
			registry_upload_end(p->registry);
		}
		if (rc < 0)
			push_failed(p, &e);
	}
	registry_conn_free(w->conn);
	repository_close(&w->repo);
	return NULL;
}

static int push_layers(struct push *p, struct err *e)
{
	struct pusher workers[LIMIT_PUSHERS];
	size_t n = 0;

	while (n < MIN_OF(p->n, (size_t)LIMIT_PUSHERS)) {
		workers[n] = (struct pusher){.push = p};
		if (pthread_create(&workers[n].thread, NULL, pusher_run, &workers[n]) != 0)
			break;
		n++;
	}
	if (n == 0 && p->n > 0)
		return err_set(e, -EAGAIN, "cannot start an upload thread");
	for (size_t i = 0; i < n; i++)
		(void)pthread_join(workers[i].thread, NULL);
	if (p->err.code)
		*e = p->err;
	return p->err.code;
}

/* ---- Configuration and manifest ---- */

static int push_config(struct repository *repo, struct registry_conn *conn,
		       const struct outgoing_image *image, struct err *e)
{
	auto_free char *url = NULL;
	struct response a;
	int rc = upload_has(repo, conn, image->id, e);

	if (rc != 0)
		return rc < 0 ? rc : 0;
	rc = repository_request(repo, conn, "blobs/uploads/",
				&(struct exchange){.method = "POST", .text = ""}, &a, e);
	if (rc < 0)
		return rc;
	url = a.location ? xasprintf("%s%cdigest=%s", a.location,
				     strchr(a.location, '?') ? '&' : '?', image->id)
			 : NULL;
	response_done(&a);
	if (!url)
		return err_set(e, -EPROTO, "the registry did not return an upload URL");
	rc = repository_request(repo, conn, NULL,
				&(struct exchange){.method = "PUT",
						   .url = url,
						   .type = "application/octet-stream",
						   .text = image->config,
						   .size = (int64_t)image->config_n},
				&a, e);
	if (rc == 0)
		response_done(&a);
	return rc;
}

/* Returns whether the manifest lists exactly the blobs that the registry now has. */
static bool manifest_holds(const struct push *p, const struct oci_document *d)
{
	if (!d->config || d->layers.n != p->n)
		return false;
	for (size_t i = 0; i < p->n; i++)
		if (strcmp(str_or_empty(d->layers.v[i].digest), p->layers[i].blob.digest) != 0)
			return false;
	return true;
}

/* Uses Docker's format, which even old registries accept, unless a zstd layer requires OCI's. */
static void manifest_make(const struct push *p, const struct outgoing_image *image, struct buf *ret,
			  const char **ret_type)
{
	bool oci = false;

	for (size_t i = 0; i < p->n; i++)
		oci = oci || p->layers[i].blob.zstd;
	*ret_type = oci ? OCI_MANIFEST : DOCKER_MANIFEST;
	(void)buf_addf(ret,
		       "{\"schemaVersion\":2,\"mediaType\":\"%s\",\"config\":{\"mediaType\":\"%s\","
		       "\"size\":%zu,\"digest\":\"%s\"},\"layers\":[",
		       *ret_type, oci ? OCI_CONFIG : DOCKER_CONFIG, image->config_n, image->id);
	for (size_t i = 0; i < p->n; i++) {
		const struct outgoing_blob *b = &p->layers[i].blob;

		(void)buf_addf(ret, "%s{\"mediaType\":\"%s\",\"size\":%llu,\"digest\":\"%s\"}",
			       i ? "," : "",
			       !oci      ? DOCKER_LAYER
			       : b->zstd ? OCI_LAYER "+zstd"
					 : OCI_LAYER "+gzip",
			       (unsigned long long)b->size, b->digest);
	}
	(void)buf_adds(ret, "]}");
}

static int push_tag(struct push *p, struct repository *repo, struct registry_conn *conn,
		    const char *tag, const struct buf *manifest, const char *type, struct err *e)
{
	auto_free char *what = xasprintf("manifests/%s", tag);
	struct image_ref ref = {
		.domain = p->ref.domain, .path = p->ref.path, .tag = (char *)(uintptr_t)tag};
	char digest[DIGEST_TEXT_LEN + 1];
	struct response a;
	int rc = repository_request(repo, conn, what,
				    &(struct exchange){.method = "PUT",
						       .type = type,
						       .text = buf_text(manifest),
						       .size = (int64_t)manifest->len},
				    &a, e);

	if (rc < 0)
		return rc;
	response_done(&a);
	digest_of(buf_text(manifest), manifest->len, digest);
	*LIST_ADD(&p->results) = (struct push_result){.name = image_ref_familiar(&ref),
						      .tag = xstrdup(tag),
						      .digest = xstrdup(digest),
						      .size = manifest->len};
	return 0;
}

/* ---- One image ---- */

static void layers_set(struct push *p, const struct outgoing_image *image,
		       const struct oci_document *d)
{
	struct layer *layers = xcalloc(image->layers.n + 1, sizeof *layers);

	for (size_t i = 0; i < image->layers.n; i++) {
		const struct outgoing_layer *l = &image->layers.v[i];

		layers[i].layer = l;
		layers[i].blob.fd = -1;
		if (d->layers.n == image->layers.n &&
		    digest_valid(str_or_empty(d->layers.v[i].digest)))
			layers[i].original = &d->layers.v[i];
		(void)snprintf(layers[i].shown.id, sizeof layers[i].shown.id, "%s",
			       l->diff_id + strlen("sha256:"));
	}
	(void)pthread_mutex_lock(&p->lock);
	free(p->layers);
	p->layers = layers;
	p->n = image->layers.n;
	p->next = 0;
	p->image++;
	(void)pthread_mutex_unlock(&p->lock);
}

static int push_tags(struct push *p, struct repository *repo, struct registry_conn *conn,
		     const struct outgoing_image *image, const struct oci_document *d,
		     struct err *e)
{
	auto_buf manifest = BUF_INIT(LIMIT_IMAGE_CONFIG);
	const char *type = str_is_set(d->media_type) ? d->media_type : OCI_MANIFEST;
	auto_free char *name = image_ref_name(&p->ref);
	int rc = 0;

	if (manifest_holds(p, d))
		(void)buf_add(&manifest, image->manifest, image->manifest_n);
	else
		manifest_make(p, image, &manifest, &type);
	if (buf_status(&manifest) < 0)
		return err_set(e, -EMSGSIZE, "the manifest would be larger than %u bytes",
			       LIMIT_IMAGE_CONFIG);
	for (size_t i = 0; rc == 0 && i < image->names.n; i++) {
		const char *tag = strrchr(image->names.v[i], ':') + 1;

		rc = push_tag(p, repo, conn, tag, &manifest, type, e);
	}
	return rc < 0 ? rc
		      : outgoing_done(p->outgoing, image, name,
				      p->results.v[p->results.n - 1].digest, buf_text(&manifest),
				      manifest.len, e);
}

static int push_image(struct push *p, const struct outgoing_image *image, struct err *e)
{
	struct oci_document document = {0};
	struct repository repo;
	struct registry_conn *conn;
	int rc;

	if (image->manifest)
		(void)json_read(&oci_document_table, image->manifest, image->manifest_n, &document,
				NULL);
	layers_set(p, image, &document);
	repository_open(&repo, p->registry, &p->ref, p->has_creds ? &p->creds : NULL, true);
	conn = repository_conn(&repo, &p->cancel);
	rc = push_layers(p, e);
	if (rc == 0)
		rc = push_config(&repo, conn, image, e);
	if (rc == 0)
		rc = push_tags(p, &repo, conn, image, &document, e);
	registry_conn_free(conn);
	repository_close(&repo);
	(void)pthread_mutex_lock(&p->lock); /* `original` points into `document` */
	for (size_t i = 0; i < p->n; i++)
		p->layers[i].original = NULL;
	(void)pthread_mutex_unlock(&p->lock);
	table_done(&oci_document_table, &document);
	return rc;
}

static int push_error(struct push *p, int rc, struct err *e)
{
	auto_free char *name = image_ref_familiar_name(&p->ref);
	struct err why = *e;

	if (rc == -EACCES)
		return err_set(e, rc,
			       "push access denied for %s: log in with 'docker login', and check "
			       "that you have write access: %.250s",
			       name, err_text(&why));
	return request_advise(rc, e);
}

int push_run(struct push *p, struct err *e)
{
	auto_free char *text = image_ref_text(&p->ref);
	const struct outgoing_image *images;
	size_t n;
	int rc = outgoing_open(p->store, text, &p->outgoing, e);

	if (rc == -ENOENT) {
		auto_free char *name = image_ref_familiar(&p->ref);

		return err_set(e, rc, "An image does not exist locally with the tag: %s", name);
	}
	if (rc < 0)
		return rc;
	images = outgoing_images(p->outgoing, &n);
	for (size_t i = 0; rc == 0 && i < n; i++)
		rc = images[i].names.n ? push_image(p, &images[i], e) : 0;
	outgoing_close(p->outgoing);
	return rc < 0 ? push_error(p, rc, e) : 0;
}
