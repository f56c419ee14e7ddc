/*
 * Downloading and unpacking the layers of a pull, and reporting their progress.
 */
#include <string.h>

#include "runtime/registry/pull/pull_impl.h"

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

/* What the store's callbacks need for one layer. */
struct unpacking {
	struct pull *pull;
	struct layer *layer;
	struct blob_arrival arrival;
};

static void layer_extracted(void *arg, const char *diff_id, uint64_t done, uint64_t total)
{
	struct unpacking *u = arg;

	(void)diff_id;
	layer_set_progress(u->pull, u->layer, PULL_EXTRACTING, done, total);
}

static void layer_added(void *arg)
{
	struct unpacking *u = arg;

	layer_set_progress(u->pull, u->layer, PULL_DONE, 0, 0);
}

/* ---- Layers ---- */

int pull_layers_begin(struct pull *p, struct ingest *in, struct supply *supply, struct err *e)
{
	struct fetch_source from = {.repo = &p->repo, .supply = supply};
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

static struct ingest_layer layer_describe(struct unpacking *u)
{
	const struct layer *l = u->layer;

	return (struct ingest_layer){.chain = l->chain,
				     .diff_id = l->diff_id,
				     .blob = {.dir = fetch_dir(l->fetch),
					      .file = fetch_file(l->fetch),
					      .digest = l->blob->digest,
					      .arrival = &u->arrival,
					      .progress = layer_extracted,
					      .progress_arg = u},
				     .added = layer_added};
}

/* Attributes the error `rc` to the lowest layer that was not added. */
static void layers_failed(struct pull *p, int rc, struct err *e)
{
	const struct layer *l = p->layers;

	while (!l->fetch || l->phase == PULL_DONE)
		l++;
	memcpy(p->failed, l->blob->digest, sizeof p->failed);
	if (rc == -EBADMSG)
		fetch_mark_corrupt(l->fetch);
	if (rc != -ECANCELED && e && !strstr(e->msg, p->failed))
		(void)err_wrap(e, "cannot pull layer %s", p->failed);
}

int pull_layers_unpack(struct pull *p, struct ingest *in, int64_t *ret_top, struct err *e)
{
	auto_free struct ingest_layer *missing = xcalloc(p->n + 1, sizeof *missing);
	auto_free struct unpacking *contexts = xcalloc(p->n + 1, sizeof *contexts);
	int64_t parent = 0;
	size_t n = 0;
	int rc;

	for (size_t i = 0; i < p->n; i++) {
		struct layer *l = &p->layers[i];

		if (l->fetch) {
			contexts[i] = (struct unpacking){p, l, fetch_arrival(l->fetch)};
			missing[n++] = layer_describe(&contexts[i]);
		} else {
			parent = l->layer;
		}
	}
	rc = ingest_layers(in, parent, missing, n, ret_top, e);
	if (rc < 0)
		layers_failed(p, rc, e);
	return rc;
}

void pull_layers_set(struct pull *p, const struct offer_blob *blobs, const struct strs *diff_ids)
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

void pull_layers_end(struct pull *p)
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
