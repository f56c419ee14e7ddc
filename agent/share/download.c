/*
 * Downloads an image's offer and layers from other nodes.
 *
 * The leader assigns the seeders. If one fails, the download continues from the next. These
 * functions block, and run on the threads of a pull. See share_impl.h.
 */
#include <string.h>

#include "agent/share/wire.h"
#include "base/clock.h"
#include "base/id.h"
#include "base/limits/swarm/share.h"
#include "base/limits/swarm/stream.h"
#include "base/stream/backoff.h"

/*
 * A seeder gets the order at about the same time as the downloader, and may not be listening yet.
 */
#define RETRY_MS (2 * SHARE_REPEAT_MS)

/* The download of an offer or of one layer, which may span several seeders. */
struct taking {
	struct pending *pending;
	const struct supply_part *part;
	struct cancel *cancel;
	struct share_request request;
	struct share_source source; /* the current seeder */
	char *id;                   /* the image ID that the leader chose, or NULL */
	struct strs unlike;         /* nodes that have the layer in a different format */
	bool replaced;              /* the leader no longer lists the current seeder */
	int refused;                /* the error from part->take() */
	struct err why;             /* why the seeder failed */
};

static void taking_done(struct taking *t)
{
	table_done(&share_request_table, &t->request);
	table_done(&share_source_table, &t->source);
	strs_done(&t->unlike);
	free(t->id);
}

#define auto_taking CLEANUP(taking_done) struct taking

/* ---- Choosing a seeder ---- */

static bool source_choose(struct taking *t)
{
	struct pending *w = t->pending;
	size_t n = w->order.sources.n;

	for (size_t i = 0; i < n; i++) {
		const struct share_source *s =
			&w->order.sources.v[(w->spread + t->request.layer + i) % n];

		if (strs_has(&w->report.avoid, s->node) || strs_has(&t->unlike, s->node))
			continue;
		str_set(&t->source.node, s->node);
		str_set(&t->source.addr, s->addr);
		str_set(&t->id, w->order.id);
		table_done(&share_name_table, &t->request.name);
		table_copy(&share_name_table, &t->request.name, &w->report.name);
		return true;
	}
	return false;
}

static bool sources_are_unlike(const struct taking *t)
{
	LIST_EACH (s, &t->pending->order.sources)
		if (!strs_has(&t->unlike, s->node))
			return false;
	return t->pending->order.sources.n > 0;
}

/* Wait only for a seeder that the leader still lists. Any other may be waiting for this node. */
static bool source_is_named(const struct taking *t)
{
	auto_share_lock *held = share_lock(t->pending->share);

	LIST_EACH (s, &t->pending->order.sources)
		if (strcmp(s->node, t->source.node) == 0)
			return !t->pending->report.at_registry;
	return false;
}

/*
 * Waits for a seeder, and returns SUPPLY_GIVEN once there is one. Falls back to the registry if the
 * leader stays silent.
 */
static int source_await(struct taking *t, struct err *e)
{
	struct pending *w = t->pending;
	auto_share_lock *h = share_lock(w->share);

	while (!w->report.at_registry && w->order.kind != SHARE_REGISTRY) {
		if (w->order.kind == SHARE_RESOLVE && !w->report.unlisted && !t->request.blob)
			return SUPPLY_RESOLVE;
		if (source_choose(t))
			return SUPPLY_GIVEN;
		if (sources_are_unlike(t))
			return err_set(e, -ENODATA,
				       "other nodes have a layer only in a different format");
		if (clock_mono_ms() >= w->ordered_ms + LIMIT_SHARE_SILENCE_MS)
			break;
		if (share_wait(h, &h->ordered, t->cancel, e) < 0)
			return -ECANCELED;
	}
	w->report.at_registry = true;
	return SUPPLY_REGISTRY;
}

static void source_avoid(struct taking *t)
{
	auto_share_lock *held = share_lock(t->pending->share);

	if (!t->replaced)
		pending_pull_avoid(t->pending, t->source.node, &t->why);
}

/* Records the blob's seeder before passing data on, because unpacking may fail immediately. */
static void source_note(struct taking *t)
{
	auto_share_lock *held = share_lock(t->pending->share);

	if (t->request.blob)
		strmap_set(&t->pending->senders, t->request.blob, t->source.node);
}

/* ---- Downloading from one seeder ---- */

static int response_data(struct taking *t, const struct frame *f, bool first)
{
	if (f->type != SHARE_DATA || f->len == 0)
		return err_set(&t->why, -EPROTO, "it sent an unexpected message");
	if (first)
		source_note(t);
	t->refused = t->part->take(t->part->arg, f->payload, f->len);
	if (t->refused == 0)
		t->request.from += f->len;
	return t->refused;
}

static int response_alive(struct taking *t, uint64_t idle_ms)
{
	t->replaced = idle_ms >= SHARE_REPEAT_MS && !source_is_named(t);
	if (t->replaced || idle_ms >= LIMIT_SHARE_WAIT_MS)
		return err_set(&t->why, -ETIMEDOUT, "it is still waiting for the layer itself");
	return 0;
}

static int response_read(struct taking *t, struct wire *wire)
{
	uint64_t from = t->request.from, data_ms = clock_mono_ms();
	int rc = 0;

	while (rc == 0 && !cancel_is_signaled(t->cancel)) {
		auto_frame *f = NULL;

		rc = wire_receive(wire, &f, &t->why);
		if (rc < 0 || f->type == SHARE_END)
			return rc;
		if (f->type == SHARE_ALIVE) {
			rc = response_alive(t, clock_mono_ms() - data_ms);
		} else {
			rc = response_data(t, f, t->request.from == from);
			data_ms = clock_mono_ms();
		}
	}
	return rc < 0 ? rc : -ECANCELED;
}

static int source_request_once(struct taking *t)
{
	auto_buf bytes = BUF_INIT(LIMIT_FRAME);
	struct wire *wire;
	int rc = tlv_write(&share_request_table, &t->request, &bytes);

	if (rc < 0)
		return err_code(&t->why, rc, "cannot encode the request");
	wire = wire_dial(t->pending->share, &t->source, t->cancel);
	rc = wire_send(wire, frame_take(SHARE_REQUEST, &bytes), &t->why);
	if (rc == 0)
		rc = response_read(t, wire);
	wire_close(wire, NULL);
	return rc;
}

/* Retries with backoff until the seeder is replaced or stalls. */
static int source_request(struct taking *t)
{
	struct backoff backoff = {.min_ms = 10, .max_ms = 500};
	uint64_t since_ms = clock_mono_ms();

	t->replaced = false;
	for (;;) {
		uint64_t before = t->request.from;
		int rc = source_request_once(t);
		uint64_t retry_ms = rc == -EBUSY ? LIMIT_SHARE_STALL_MS : RETRY_MS;

		t->replaced = rc < 0 && (t->replaced || !source_is_named(t));
		if (rc == 0 || rc == -ENODATA || t->refused || t->replaced)
			return rc;
		if (t->request.from > before)
			since_ms = clock_mono_ms();
		if (clock_mono_ms() >= since_ms + retry_ms ||
		    cancel_wait(t->cancel, backoff_next_ms(&backoff, random_u64()), NULL) < 0)
			return rc;
	}
}

/* ---- Layers ---- */

int take_blob(struct supply *s, const struct supply_part *part, struct cancel *cancel,
	      struct err *e)
{
	auto_taking t = {
		.pending = container_of(s, struct pending, supply),
		.part = part,
		.cancel = cancel,
		.request = {.blob = xstrdup(part->digest), .layer = (uint32_t)part->layer}};
	int rc;

	while ((rc = source_await(&t, e)) == SUPPLY_GIVEN) {
		rc = source_request(&t);
		if (rc == 0 || t.refused)
			return rc;
		if (cancel_is_signaled(cancel))
			return err_set(e, -ECANCELED, "the operation was cancelled");
		if (rc == -ENODATA)
			strs_add(&t.unlike, t.source.node);
		else
			source_avoid(&t);
	}
	return rc;
}

/* ---- The offer ---- */

static int offer_gather(void *arg, const void *p, size_t n)
{
	return buf_add(arg, p, n);
}

static int offer_validate(struct taking *t, const struct image_offer *o)
{
	struct offer_request request = share_download_request(&t->request.name);
	struct image_config config = {0};
	int rc;

	if (!request.digest)
		request.digest = str_or_empty(t->id);
	rc = offer_prove(o, &request, &t->why);
	if (rc < 0)
		return rc;
	rc = offer_config(o, &config, &t->why);
	table_done(&image_config_table, &config);
	return rc;
}

static int offer_request(struct taking *t, struct image_offer *ret)
{
	auto_buf bytes = BUF_INIT(OFFER_MAX);
	const struct supply_part part = {.take = offer_gather, .arg = &bytes};
	int rc;

	t->part = &part;
	t->request.from = 0;
	t->refused = 0;
	rc = source_request(t);
	t->part = NULL;
	if (rc < 0)
		return t->refused ? err_code(&t->why, rc, "cannot receive its offer") : rc;
	rc = tlv_read(&image_offer_table, bytes.p, bytes.len, ret, &t->why);
	if (rc < 0)
		return rc;
	rc = offer_validate(t, ret);
	if (rc < 0)
		table_done(&image_offer_table, ret);
	return rc;
}

int take_offer(struct supply *s, struct cancel *cancel, struct image_offer *ret, struct err *e)
{
	auto_taking t = {.pending = container_of(s, struct pending, supply), .cancel = cancel};
	int rc;

	while ((rc = source_await(&t, e)) == SUPPLY_GIVEN && offer_request(&t, ret) < 0) {
		if (cancel_is_signaled(cancel))
			return err_set(e, -ECANCELED, "the operation was cancelled");
		source_avoid(&t);
	}
	return rc;
}
