/*
 * Pushing images. See push.h.
 *
 * Each push has a few threads that take one layer at a time. The limit on concurrent uploads is
 * kept in struct registry and applies to all pushes together.
 */
#include "runtime/registry/push/push.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/image.h"
#include "runtime/image/format/image_json.h"
#include "runtime/registry/registry_impl.h"
#include "runtime/registry/push/upload.h"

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
	const struct image_style *style;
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
	const struct repository *parent;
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

	if (original && original->size > 0) {
		int rc;

		(void)snprintf(known.digest, sizeof known.digest, "%s", original->digest);
		known.size = (uint64_t)original->size;
		if (strstr(str_or_empty(original->media_type), "zstd"))
			known.compression = LAYER_ZSTD;
		else if (strcmp(known.digest, w->layer->layer->diff_id) == 0)
			known.compression = LAYER_UNCOMPRESSED;
		rc = push_offer(w, u, &known, e);
		if (rc != 0)
			return rc;
	}
	if (!outgoing_blob_known(w->push->outgoing, w->layer->layer, w->push->style, &known))
		return 0;
	return push_offer(w, u, &known, e);
}

static int push_send(struct pusher *w, struct upload *u, struct err *e)
{
	struct outgoing_blob blob;
	int rc = outgoing_blob_open(w->push->outgoing, w->layer->layer, w->push->style,
				    &w->push->cancel, &blob, e);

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

	repository_share(&w->repo, w->parent);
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

static int push_layers(struct push *p, const struct repository *repo, struct err *e)
{
	struct pusher workers[LIMIT_PUSHERS];
	size_t n = 0;

	while (n < MIN_OF(p->n, (size_t)LIMIT_PUSHERS)) {
		workers[n] = (struct pusher){.push = p, .parent = repo};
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
	struct upload u = {.repo = repo,
			   .conn = conn,
			   .digest = image->id,
			   .size = strlen(image->config),
			   .text = image->config};
	int rc = upload_has(repo, conn, image->id, e);

	if (rc == 0)
		rc = upload_run(&u, e);
	upload_done(&u);
	return rc < 0 ? rc : 0;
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

/* Reuses the stored manifest `d` if possible, which preserves the image's digest. */
static int manifest_choose(const struct push *p, const struct outgoing_image *image,
			   const struct oci_document *d, struct document *ret, struct err *e)
{
	auto_free struct outgoing_blob *blobs = xcalloc(p->n + 1, sizeof *blobs);

	if (manifest_holds(p, d)) {
		document_set(ret, str_is_set(d->media_type) ? d->media_type : OCI_MANIFEST_TYPE,
			     image->manifest);
		return 0;
	}
	for (size_t i = 0; i < p->n; i++)
		blobs[i] = p->layers[i].blob;
	return document_manifest(image, blobs, ret, e);
}

/* Uploads a manifest or index under `tag`, or by its digest if that is NULL. */
static int push_document(struct repository *repo, struct registry_conn *conn, const char *tag,
			 const struct document *d, struct err *e)
{
	auto_free char *what = xasprintf("manifests/%s", tag ? tag : d->descriptor.digest);
	struct response a;
	int rc = repository_request(repo, conn, what,
				    &(struct exchange){.method = "PUT",
						       .type = d->descriptor.media_type,
						       .text = d->text,
						       .size = d->descriptor.size},
				    &a, e);

	if (rc == 0)
		response_done(&a);
	return rc;
}

static int push_tag(struct push *p, struct repository *repo, struct registry_conn *conn,
		    const char *tag, const struct document *d, struct err *e)
{
	struct image_ref ref = {
		.domain = p->ref.domain, .path = p->ref.path, .tag = (char *)(uintptr_t)tag};
	int rc = push_document(repo, conn, tag, d, e);

	if (rc == 0)
		*LIST_ADD(&p->results) =
			(struct push_result){.name = image_ref_familiar(&ref),
					     .tag = xstrdup(tag),
					     .digest = xstrdup(d->descriptor.digest),
					     .size = (uint64_t)d->descriptor.size};
	return rc;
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
	p->style = &image->style;
	p->image++;
	(void)pthread_mutex_unlock(&p->lock);
}

/* Uploads the layers and the configuration, and returns the manifest. */
static int push_image(struct push *p, struct repository *repo, struct registry_conn *conn,
		      const struct outgoing_image *image, struct document *ret, struct err *e)
{
	struct oci_document stored = {0};
	int rc;

	if (image->manifest)
		(void)image_json_read(&oci_document_table, image->manifest, strlen(image->manifest),
				      &stored, NULL);
	layers_set(p, image, &stored);
	rc = push_layers(p, repo, e);
	if (rc == 0)
		rc = push_config(repo, conn, image, e);
	if (rc == 0)
		rc = manifest_choose(p, image, &stored, ret, e);
	(void)pthread_mutex_lock(&p->lock); /* `original` points into `stored` */
	for (size_t i = 0; i < p->n; i++)
		p->layers[i].original = NULL;
	(void)pthread_mutex_unlock(&p->lock);
	table_done(&oci_document_table, &stored);
	return rc;
}

/* ---- One item ---- */

static int push_item(struct push *p, const struct outgoing_item *item, struct documents *ret,
		     struct err *e)
{
	auto_free char *name = image_ref_name(&p->ref);
	struct repository repo;
	struct registry_conn *conn;
	int rc = 0;

	repository_open(&repo, p->registry, &p->ref, p->has_creds ? &p->creds : NULL, true);
	conn = repository_conn(&repo, &p->cancel);
	for (size_t i = 0; rc == 0 && i < item->images.n; i++)
		rc = push_image(p, &repo, conn, &item->images.v[i], LIST_ADD(&ret->manifests), e);
	if (rc == 0)
		rc = documents_index(ret, item, e);
	for (size_t i = 0; rc == 0 && ret->index.text && i < ret->manifests.n; i++)
		rc = push_document(&repo, conn, NULL, &ret->manifests.v[i], e);
	if (rc == 0 && item->names.n == 0)
		rc = push_tag(p, &repo, conn, p->ref.tag, documents_top(ret), e);
	for (size_t i = 0; rc == 0 && i < item->names.n; i++)
		rc = push_tag(p, &repo, conn, strrchr(item->names.v[i], ':') + 1,
			      documents_top(ret), e);
	registry_conn_free(conn);
	repository_close(&repo);
	if (rc < 0)
		return rc;
	return outgoing_done(p->outgoing, item, name, ret->manifests.v[item->visible].text,
			     ret->index.text, e);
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
	const struct outgoing_item *items;
	size_t n;
	int rc = outgoing_open(p->store, text, &p->outgoing, e);

	if (rc == -ENOENT) {
		auto_free char *name = image_ref_familiar(&p->ref);

		return err_set(e, rc, "An image does not exist locally with the tag: %s", name);
	}
	if (rc < 0)
		return rc;
	items = outgoing_items(p->outgoing, &n);
	for (size_t i = 0; rc == 0 && i < n; i++) {
		struct documents documents = {0};

		rc = push_item(p, &items[i], &documents, e);
		documents_done(&documents);
	}
	outgoing_close(p->outgoing);
	return rc < 0 ? push_error(p, rc, e) : 0;
}

int push_run_item(struct push *p, struct outgoing *o, struct documents *ret, struct err *e)
{
	size_t n;
	int rc;

	p->outgoing = o;
	rc = push_item(p, outgoing_items(o, &n), ret, e);
	return rc < 0 ? push_error(p, rc, e) : 0;
}
