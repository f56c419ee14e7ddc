/*
 * Pulling an image from other nodes or from its registry. See pull.h.
 */
#include "runtime/registry/pull.h"

#include <string.h>

#include "base/limits/image.h"
#include "base/limits/share.h"
#include "runtime/image/export/outgoing.h"
#include "runtime/image/format/digest.h"
#include "runtime/image/store/ingest.h"
#include "runtime/registry/manifest.h"

struct layer {
	char chain[DIGEST_TEXT_LEN + 1];
	const char *diff_id;
	const struct offer_blob *blob;
	struct fetch *fetch; /* NULL if the store already has the layer */
	int64_t layer;       /* its number in the store, once it has one */
	/* Progress, for pull_poll(). */
	enum pull_phase phase;
	uint64_t done, total;
};

struct pull {
	struct image_store *store;
	struct fetcher *fetcher;
	struct image_ref ref;
	struct image_platform platform;
	struct registry_login creds;
	bool has_creds, all_tags, has_platform;
	struct cancel cancel;
	struct repository repo;
	struct registry_conn *conn;
	struct supply *supply; /* or NULL */
	bool by_id;            /* requested by ID, so it gets no name and no registry has it */
	unsigned offers;       /* failed offers that could not be blamed on a node */
	char failed[DIGEST_TEXT_LEN + 1]; /* the blob that failed to unpack */
	LIST_OF(struct pull_result) results;
	/* The image being pulled. The lock protects these members against pull_poll(). */
	pthread_mutex_t lock;
	unsigned image;
	const char *tag;
	bool known;
	struct layer *layers;
	size_t n;
	struct pull_layer *last; /* the final progress, saved when `layers` is freed */
	size_t n_last;
};

int pull_new(struct image_store *store, struct registry *registry, struct fetcher *fetcher,
	     const char *ref, const struct pull_options *options, struct pull **ret, struct err *e)
{
	struct pull *p = xcalloc(1, sizeof *p);
	int rc = image_ref_parse(ref, &p->ref, e);

	if (rc == 0)
		rc = image_platform_read(options->platform, &p->platform, e);
	if (rc < 0) {
		image_ref_done(&p->ref);
		free(p);
		return rc;
	}
	p->by_id = options->shared && digest_valid(ref);
	p->all_tags = options->all_tags;
	p->has_platform = options->platform != NULL;
	if (!p->all_tags)
		image_ref_default_tag(&p->ref);
	p->store = store;
	p->fetcher = fetcher;
	if (options->login) {
		table_copy(&registry_login_table, &p->creds, options->login);
		p->has_creds = true;
	}
	(void)pthread_mutex_init(&p->lock, NULL);
	cancel_init(&p->cancel);
	repository_open(&p->repo, registry, &p->ref, p->has_creds ? &p->creds : NULL, false);
	*ret = p;
	return 0;
}

void pull_free(struct pull *p)
{
	if (!p)
		return;
	LIST_EACH (result, &p->results) {
		free(result->name);
		free(result->tag);
		free(result->digest);
		free(result->id);
		free(result->warning);
	}
	free(p->results.v);
	free(p->last);
	repository_close(&p->repo);
	cancel_done(&p->cancel);
	(void)pthread_mutex_destroy(&p->lock);
	registry_login_done(&p->creds);
	table_done(&image_platform_table, &p->platform);
	image_ref_done(&p->ref);
	free(p);
}

void pull_supply(struct pull *p, struct supply *supply)
{
	p->supply = supply;
}

void pull_cancel(struct pull *p)
{
	cancel_signal(&p->cancel);
	fetcher_wake(p->fetcher);
}

const struct pull_result *pull_results(const struct pull *p, size_t *ret_n)
{
	*ret_n = p->results.n;
	return p->results.v;
}

/* ---- Progress ---- */

static void layer_poll(const struct layer *l, struct pull_layer *ret)
{
	static const enum pull_phase phases[] = {
		[FETCH_WAITING] = PULL_WAITING,    [FETCH_RUNNING] = PULL_DOWNLOADING,
		[FETCH_PAUSED] = PULL_RETRYING,    [FETCH_DONE] = PULL_DOWNLOADED,
		[FETCH_FAILED] = PULL_DOWNLOADING,
	};

	(void)snprintf(ret->id, sizeof ret->id, "%s",
		       str_or_empty(l->blob->digest) + strlen("sha256:"));
	ret->phase = l->phase;
	ret->done = l->done;
	ret->total = l->total;
	/* Unpacking overlaps the download. Show the download until it is complete. */
	if (l->fetch && l->phase < PULL_DONE) {
		struct fetch_view v = fetch_poll(l->fetch);

		if (v.state == FETCH_DONE && l->phase == PULL_EXTRACTING)
			return;
		ret->phase = phases[v.state];
		ret->done = v.have;
		ret->total = v.size;
	}
}

/* The caller holds the lock. */
static struct pull_layer *layers_poll(const struct pull *p, size_t *ret_n)
{
	struct pull_layer *ret = xcalloc(MAX_OF(p->n, p->n_last) + 1, sizeof *ret);

	*ret_n = p->layers ? p->n : p->n_last;
	if (!p->layers && p->n_last)
		memcpy(ret, p->last, p->n_last * sizeof *ret);
	for (size_t i = 0; p->layers && i < p->n; i++)
		layer_poll(&p->layers[i], &ret[i]);
	return ret;
}

void pull_poll(struct pull *p, struct pull_view *ret)
{
	(void)pthread_mutex_lock(&p->lock);
	*ret = (struct pull_view){.image = p->image,
				  .known = p->known,
				  .tag = xstrdup(p->tag),
				  .repository = p->ref.path};
	ret->layers = layers_poll(p, &ret->n);
	(void)pthread_mutex_unlock(&p->lock);
}

void pull_view_done(struct pull_view *v)
{
	free(v->tag);
	free(v->layers);
	*v = (struct pull_view){0};
}

static void layer_set_progress(struct pull *p, struct layer *l, enum pull_phase phase,
			       uint64_t done, uint64_t total)
{
	(void)pthread_mutex_lock(&p->lock);
	l->phase = phase;
	l->done = done;
	l->total = total;
	(void)pthread_mutex_unlock(&p->lock);
}

struct progress_ctx {
	struct pull *pull;
	struct layer *layer;
};

static void extracted(void *arg, const char *diff_id, uint64_t done, uint64_t total)
{
	struct progress_ctx *t = arg;

	(void)diff_id;
	layer_set_progress(t->pull, t->layer, PULL_EXTRACTING, done, total);
}

/* ---- Layers ---- */

/* Pins the layers that the store has, and starts downloading the others. */
static int layers_begin(struct pull *p, struct ingest *in, struct supply *supply, struct err *e)
{
	struct fetch_source from = {
		.ref = &p->ref, .creds = p->has_creds ? &p->creds : NULL, .supply = supply};
	bool below = true; /* false after the first missing layer: those above are missing too */

	for (size_t i = 0; i < p->n; i++) {
		struct layer *l = &p->layers[i];
		struct fetch *fetch = NULL;
		int rc = below ? ingest_has(in, l->chain, &l->layer, e) : 0;

		if (rc > 0) {
			layer_set_progress(p, l, PULL_EXISTS, 0, 0);
			continue;
		}
		below = false;
		from.layer = i;
		if (rc == 0)
			rc = fetch_begin(p->fetcher, &from, l->blob->digest,
					 (uint64_t)l->blob->size, &p->cancel, &fetch, e);
		(void)pthread_mutex_lock(&p->lock);
		l->fetch = fetch;
		(void)pthread_mutex_unlock(&p->lock);
		if (rc < 0)
			return rc;
	}
	return 0;
}

static int layer_unpack_as_it_comes(struct pull *p, struct ingest *in, struct layer *l,
				    int64_t parent, struct err *e)
{
	struct blob_arrival arrival = fetch_arrival(l->fetch);
	struct progress_ctx progress_ctx = {p, l};
	const struct ingest_blob blob = {.dir = fetch_dir(l->fetch),
					 .file = fetch_file(l->fetch),
					 .digest = l->blob->digest,
					 .arrival = &arrival,
					 .progress = extracted,
					 .progress_arg = &progress_ctx};
	int64_t there = arrival.wait(arrival.arg, 0, e); /* wait for the file to exist */

	if (there < 0)
		return (int)there;
	return ingest_layer(in, l->chain, l->diff_id, parent, &blob, &l->layer, e);
}

static int layers_unpack(struct pull *p, struct ingest *in, int64_t *ret_top, struct err *e)
{
	int64_t parent = 0;

	for (size_t i = 0; i < p->n; i++) {
		struct layer *l = &p->layers[i];

		if (l->fetch) {
			int rc = layer_unpack_as_it_comes(p, in, l, parent, e);

			if (rc < 0) {
				memcpy(p->failed, l->blob->digest, sizeof p->failed);
				if (rc == -EBADMSG)
					fetch_mark_corrupt(l->fetch);
				return rc;
			}
			layer_set_progress(p, l, PULL_DONE, 0, 0);
		}
		parent = l->layer;
	}
	*ret_top = parent;
	return 0;
}

/* Pairs the blobs with their diff IDs. */
static void layers_set(struct pull *p, const struct offer_blob *blobs, const struct strs *diff_ids)
{
	struct layer *layers = xcalloc(diff_ids->n + 1, sizeof *layers);
	char chain[DIGEST_TEXT_LEN + 1] = "";

	for (size_t i = 0; i < diff_ids->n; i++) {
		ingest_chain(chain, diff_ids->v[i]);
		memcpy(layers[i].chain, chain, sizeof chain);
		layers[i].diff_id = diff_ids->v[i];
		layers[i].blob = &blobs[i];
	}
	(void)pthread_mutex_lock(&p->lock);
	p->layers = layers;
	p->n = diff_ids->n;
	p->known = true;
	(void)pthread_mutex_unlock(&p->lock);
}

static void layers_end(struct pull *p)
{
	struct pull_layer *last;
	struct layer *layers;
	size_t n;

	(void)pthread_mutex_lock(&p->lock);
	last = layers_poll(p, &p->n_last);
	free(p->last);
	p->last = last;
	layers = TAKE_PTR(p->layers);
	n = p->n;
	p->n = 0;
	(void)pthread_mutex_unlock(&p->lock);
	for (size_t i = 0; i < n; i++)
		fetch_end(layers[i].fetch);
	free(layers);
}

/* ---- One image ---- */

/* Builds the image's names: one with the tag, unless that is a digest, and one with `digest`. */
static void names_of(const struct pull *p, const char *tag, const char *digest, struct strs *ret)
{
	struct image_ref ref = {.domain = p->ref.domain, .path = p->ref.path};
	auto_free char *by_tag = NULL, *by_digest = NULL;

	if (!digest_valid(tag)) {
		ref.tag = (char *)(uintptr_t)tag;
		by_tag = image_ref_text(&ref);
		strs_add(ret, by_tag);
	}
	if (!digest)
		return;
	ref.tag = NULL;
	ref.digest = (char *)(uintptr_t)digest;
	by_digest = image_ref_text(&ref);
	strs_add(ret, by_digest);
}

static void result_add(struct pull *p, const char *tag, const char *digest, const char *id,
		       bool newer)
{
	struct image_ref ref = {.domain = p->ref.domain, .path = p->ref.path};

	if (digest_valid(tag))
		ref.digest = (char *)(uintptr_t)tag;
	else
		ref.tag = (char *)(uintptr_t)tag;
	*LIST_ADD(&p->results) = (struct pull_result){.name = image_ref_familiar(&ref),
						      .tag = xstrdup(tag),
						      .digest = xstrdup(digest),
						      .id = xstrdup(id),
						      .newer = newer};
}

/* An image whose metadata is known and whose layers are still to be downloaded. */
struct pending_image {
	const char *tag;    /* the requested tag or digest */
	const char *digest; /* its digest in the registry, or NULL if unknown */
	struct image_offer offer;
	struct supply *supply; /* the source of its layers; NULL for the registry */
};

static int image_publish(struct pull *p, struct ingest *in, const struct pending_image *b,
			 int64_t created_ns, int64_t top, struct err *e)
{
	char id[DIGEST_TEXT_LEN + 1], manifest[DIGEST_TEXT_LEN + 1] = "";
	char before[DIGEST_TEXT_LEN + 1] = "";
	const struct image_offer *o = &b->offer;
	struct strs names = {0};
	const struct ingest_image image = {.id = id,
					   .config_text = o->config,
					   .config_n = strlen(o->config),
					   .created_ns = created_ns,
					   .manifest_digest = manifest,
					   .manifest_text = o->manifest,
					   .manifest_n = strlen(str_or_empty(o->manifest)),
					   .index = o->index,
					   .names = &names,
					   .layer = top};
	int rc;

	digest_of(image.config_text, image.config_n, id);
	if (o->manifest)
		digest_of(image.manifest_text, image.manifest_n, manifest);
	if (!p->by_id)
		names_of(p, b->tag, b->digest, &names);
	if (names.n)
		(void)image_id(p->store, names.v[0], before, NULL);
	rc = ingest_publish(in, &image, 1, e);
	if (rc == 0)
		result_add(p, b->tag, b->digest, id, strcmp(before, id) != 0);
	strs_done(&names);
	return rc;
}

static int image_ingest(struct pull *p, struct ingest *in, const struct pending_image *b,
			int64_t created_ns, struct err *e)
{
	int64_t top;
	int rc = layers_begin(p, in, b->supply, e);

	if (rc < 0)
		return rc;
	if (p->supply)
		p->supply->begun(p->supply, &b->offer, !b->supply);
	rc = layers_unpack(p, in, &top, e);
	return rc < 0 ? rc : image_publish(p, in, b, created_ns, top, e);
}

/* A single-platform image is pulled even if another platform was requested. Warn about that. */
static void platform_note(struct pull *p, const struct image_config *config)
{
	const struct image_platform is = {
		.os = config->os, .architecture = config->architecture, .variant = config->variant};
	struct pull_result *result = &p->results.v[p->results.n - 1];
	auto_free char *wanted = NULL, *found = NULL;

	if (!p->has_platform || image_platform_score(&p->platform, &is) > 0)
		return;
	wanted = image_platform_text(&p->platform);
	found = image_platform_text(&is);
	result->warning = xasprintf("image with reference %s was found but does not match the "
				    "specified platform: wanted %s, actual: %s",
				    result->name, wanted, found);
}

static int image_pull(struct pull *p, const struct pending_image *b, struct err *e)
{
	struct image_config config = {0};
	struct ingest *in;
	int rc = offer_config(&b->offer, &config, e);

	if (rc < 0)
		return rc;
	rc = ingest_open(p->store, &in, e);
	if (rc == 0) {
		layers_set(p, b->offer.layers.v, &config.rootfs.diff_ids);
		rc = image_ingest(p, in, b, config.created_ns, e);
		ingest_close(in);
		layers_end(p);
	}
	if (rc == 0)
		platform_note(p, &config);
	table_done(&image_config_table, &config);
	return rc;
}

/* ---- From the registry ---- */

/* Fetches the configuration and builds an offer, which takes over the texts in `m`. */
static int manifest_offer(struct pull *p, struct manifest *m, struct image_offer *ret,
			  struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_IMAGE_CONFIG);
	int rc = manifest_blob(&p->repo, p->conn, m->document.config, &text, e);

	if (rc < 0)
		return rc;
	if (strlen(buf_text(&text)) != text.len)
		return err_set(e, -EINVAL, "the image configuration of %s contains a NUL byte",
			       m->digest);
	ret->config = buf_take(&text);
	ret->manifest = buf_take(&m->text);
	ret->index = TAKE_PTR(m->index);
	LIST_EACH (d, &m->document.layers)
		*LIST_ADD(&ret->layers) = (struct offer_blob){xstrdup(d->digest), d->size};
	return 0;
}

static int image_fetch(struct pull *p, const char *tag, struct err *e)
{
	struct manifest m;
	struct pending_image b = {.tag = tag, .digest = m.top};
	int rc = manifest_get(&p->repo, p->conn, tag, &p->platform, &m, e);

	if (rc < 0)
		return rc;
	rc = manifest_offer(p, &m, &b.offer, e);
	if (rc == 0)
		rc = image_pull(p, &b, e);
	table_done(&image_offer_table, &b.offer);
	manifest_done(&m);
	return rc;
}

static bool image_is_ours(struct pull *p, const char *name, char ret[DIGEST_TEXT_LEN + 1])
{
	struct image image;
	bool ret_ours;

	if (image_get(p->store, name, &image, NULL) < 0)
		return false;
	/* An index digest covers several platforms, so check which one we have. */
	ret_ours = image_platform_score(
			   &p->platform,
			   &(struct image_platform){.os = image.config.os,
						    .architecture = image.config.architecture,
						    .variant = image.config.variant}) > 0;
	memcpy(ret, image.id, DIGEST_TEXT_LEN + 1);
	table_done(&image_table, &image);
	return ret_ours;
}

/*
 * Checks whether the store already has the image. Returns 0 if not, 1 if it has it under this name,
 * 2 if it only had to be tagged, or -errno.
 */
static int image_is_here(struct pull *p, const char *tag, struct err *e)
{
	char digest[DIGEST_TEXT_LEN + 1], id[DIGEST_TEXT_LEN + 1], named[DIGEST_TEXT_LEN + 1];
	struct strs names = {0};
	int rc = 1;

	if (digest_valid(tag))
		memcpy(digest, tag, sizeof digest);
	else
		rc = manifest_digest(&p->repo, p->conn, tag, digest, e);
	if (rc <= 0)
		return rc;
	names_of(p, tag, digest, &names);
	rc = image_is_ours(p, names.v[names.n - 1], id);
	if (rc && names.n > 1 &&
	    (image_id(p->store, names.v[0], named, NULL) < 0 || strcmp(named, id) != 0)) {
		rc = image_tag(p->store, names.v[1], names.v[0], e);
		rc = rc < 0 ? rc : 2;
	}
	if (rc > 0) {
		result_add(p, tag, digest, id, rc == 2);
		(void)pthread_mutex_lock(&p->lock);
		p->known = true;
		(void)pthread_mutex_unlock(&p->lock);
	}
	strs_done(&names);
	return rc;
}

/* ---- From other nodes ---- */

/*
 * Pulls an offered image. Returns 0, -errno, SUPPLY_REGISTRY, or -EAGAIN if another offer may
 * succeed. That is the case if a node sent corrupt data, if the remaining nodes store the layers in
 * another form, or if a download was shared with a pull that has ended.
 */
static int offer_pull(struct pull *p, const struct pending_image *b, struct err *e)
{
	int rc;

	p->failed[0] = '\0';
	rc = image_pull(p, b, e);
	if (rc == 0 || rc == -ECANCELED || rc == -ENOSPC)
		return rc;
	if (rc == -EBADMSG && p->supply->blame(p->supply, p->failed, e))
		return -EAGAIN;
	return ++p->offers < LIMIT_SHARE_OFFERS ? -EAGAIN : SUPPLY_REGISTRY;
}

/* Returns 0 once the image is in the store, SUPPLY_REGISTRY to fall back, or -errno. */
static int image_from_hosts(struct pull *p, const char *tag, struct err *e)
{
	struct pending_image b = {.tag = tag, .digest = p->ref.digest, .supply = p->supply};
	char digest[DIGEST_TEXT_LEN + 1];
	struct err unlisted = ERR_INIT;
	int rc;

	do {
		rc = p->supply->offer(p->supply, &p->cancel, &b.offer, e);
		if (rc == SUPPLY_GIVEN) {
			rc = offer_pull(p, &b, e);
			table_done(&image_offer_table, &b.offer);
		} else if (rc == SUPPLY_RESOLVE) {
			int known = manifest_digest(&p->repo, p->conn, tag, digest, &unlisted);

			/* the tag exists, but offers cannot be verified without a digest */
			if (known == 0)
				return SUPPLY_REGISTRY;
			if (known == -EDQUOT || known == -EREMOTEIO) /* the tag may exist */
				return err_set(e, known, "%s", unlisted.msg);
			b.digest = known > 0 ? digest : NULL;
			p->supply->resolved(p->supply, b.digest);
		}
	} while (rc == -EAGAIN || rc == SUPPLY_RESOLVE);
	if (rc != SUPPLY_REGISTRY)
		return rc;
	*e = b.digest ? ERR_INIT : unlisted; /* the registry would repeat this error */
	return e->code ? e->code : rc;
}

/* ---- Running the pull ---- */

static const char *pull_tag(const struct pull *p)
{
	return p->ref.digest ? p->ref.digest : p->ref.tag;
}

static int pull_error(struct pull *p, const char *tag, int rc, struct err *e)
{
	auto_free char *name = image_ref_familiar_name(&p->ref);
	struct err why = *e;

	if (rc == -EACCES)
		return err_set(
			e, rc,
			"pull access denied for %s, repository does not exist or may require "
			"'docker login': %.250s",
			name, err_text(&why));
	if (rc == -ENOENT && !strstr(why.msg, "no matching manifest"))
		return err_set(e, rc, "manifest for %s%c%s not found: %.250s", name,
			       digest_valid(tag) ? '@' : ':', tag, err_text(&why));
	return request_advise(rc, e);
}

static int pull_one(struct pull *p, const char *tag, struct err *e)
{
	int rc;

	(void)pthread_mutex_lock(&p->lock);
	p->image++;
	p->tag = tag;
	p->known = false;
	p->n_last = 0;
	(void)pthread_mutex_unlock(&p->lock);
	rc = p->supply ? image_from_hosts(p, tag, e) : SUPPLY_REGISTRY;
	if (rc == SUPPLY_REGISTRY && p->by_id)
		return err_set(e, -ENOENT, "No such image: sha256:%s: load it on a node", tag);
	if (rc == SUPPLY_REGISTRY && (rc = image_is_here(p, tag, e)) == 0)
		rc = image_fetch(p, tag, e);
	return rc < 0 ? pull_error(p, tag, rc, e) : 0;
}

static int pull_all(struct pull *p, struct strs *tags, struct err *e)
{
	int rc = manifest_tags(&p->repo, p->conn, tags, e);

	if (rc == 0 && tags->n == 0)
		rc = err_set(e, -ENOENT, "the repository has no tags");
	if (rc < 0)
		return pull_error(p, "*", rc, e);
	for (size_t i = 0; rc == 0 && i < tags->n; i++)
		rc = pull_one(p, tags->v[i], e);
	return rc;
}

int pull_run(struct pull *p, struct err *e)
{
	struct strs tags = {0};
	int rc;

	p->conn = repository_conn(&p->repo, &p->cancel);
	if (p->all_tags)
		rc = pull_all(p, &tags, e);
	else
		rc = pull_one(p, pull_tag(p), e);
	registry_conn_free(TAKE_PTR(p->conn));
	(void)pthread_mutex_lock(&p->lock);
	if (p->all_tags) /* p->tag points into `tags` */
		p->tag = p->results.n ? p->results.v[p->results.n - 1].tag : NULL;
	(void)pthread_mutex_unlock(&p->lock);
	strs_done(&tags);
	if (rc == -ENOSPC)
		return err_wrap(e, "no space left for the image");
	return rc;
}

/* ---- Parts of a pull ---- */

static int resolve_run(struct pull *p, char digest[DIGEST_TEXT_LEN + 1], struct image_offer *ret,
		       struct err *e)
{
	char current[DIGEST_TEXT_LEN + 1];
	struct manifest m;
	/* Registries do not count a HEAD request against their rate limit. */
	int rc = *digest ? manifest_digest(&p->repo, p->conn, pull_tag(p), current, e) : 0;

	if (rc < 0 || (rc > 0 && strcmp(current, digest) == 0))
		return rc;
	rc = manifest_get(&p->repo, p->conn, pull_tag(p), &p->platform, &m, e);
	if (rc < 0)
		return rc;
	memcpy(digest, m.top, sizeof m.top);
	rc = manifest_offer(p, &m, ret, e);
	manifest_done(&m);
	return rc;
}

int pull_resolve(struct pull *p, char digest[DIGEST_TEXT_LEN + 1], struct image_offer *ret,
		 struct err *e)
{
	int rc;

	p->conn = repository_conn(&p->repo, &p->cancel);
	rc = resolve_run(p, digest, ret, e);
	registry_conn_free(TAKE_PTR(p->conn));
	return rc < 0 ? pull_error(p, pull_tag(p), rc, e) : rc;
}

int pull_document(struct pull *p, struct oci_document *ret, char **ret_config, struct err *e)
{
	struct registry_conn *conn = repository_conn(&p->repo, &p->cancel);
	auto_buf config = BUF_INIT(LIMIT_IMAGE_CONFIG);
	struct manifest m;
	int rc = manifest_top(&p->repo, conn, pull_tag(p), &m, e);

	if (rc == 0 && m.document.config)
		rc = manifest_blob(&p->repo, conn, m.document.config, &config, e);
	if (rc == 0) {
		*ret_config = m.document.config ? buf_take(&config) : NULL;
		*ret = m.document;
		m.document = (struct oci_document){0};
	}
	manifest_done(&m);
	registry_conn_free(conn);
	return rc < 0 ? pull_error(p, pull_tag(p), rc, e) : 0;
}

int pull_layers(struct pull *p, const struct pull_chain *chain, struct err *e)
{
	auto_free char *name = image_ref_name(&p->ref);
	struct ingest *in;
	int64_t top;
	int rc = ingest_open(p->store, &in, e);

	if (rc < 0)
		return rc;
	layers_set(p, chain->blobs, chain->diff_ids);
	rc = layers_begin(p, in, NULL, e);
	if (rc == 0)
		rc = layers_unpack(p, in, &top, e);
	for (size_t i = 0; rc == 0 && i < p->n; i++)
		if (p->layers[i].fetch)
			outgoing_source_note(p->store, p->layers[i].layer, name);
	if (rc == 0)
		rc = chain->keep(chain->arg, p->n ? p->layers[p->n - 1].chain : "", e);
	ingest_close(in);
	layers_end(p);
	if (rc == -ENOSPC)
		return err_wrap(e, "no space left for the image");
	return rc < 0 ? request_advise(rc, e) : 0;
}
