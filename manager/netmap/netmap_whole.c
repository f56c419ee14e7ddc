/*
 * Encodes whole tables and their digests.
 *
 * A table is sorted, encoded and hashed once per version and shared by all agents. Large tables are
 * processed on the thread pool, so that they do not block the event loop.
 */
#include <string.h>

#include "base/crypt/crypto.h"
#include "base/limits/network/network.h"
#include "base/limits/swarm/stream.h"
#include "manager/netmap/netmap_impl.h"

#define PART_BYTES (512u << 10) /* approximate bytes per frame */
#define AT_ONCE 300             /* entries that can be encoded within a millisecond */

struct making {
	struct world_work work;
	struct netmap *map;
	struct net *net; /* NULL if the network, and possibly the map, has been freed */
	char id[ID_CLUSTER_LEN + 1];
	struct entry **entries;
	size_t n;
	bool frames; /* encode the frames as well as the digest */
	struct whole *whole;
};

static void whole_free(struct whole *w)
{
	if (!w)
		return;
	LIST_EACH (f, &w->frames)
		frame_unref(*f);
	free(w->frames.v);
	frame_unref(w->digest);
	free(w);
}

static struct frame *whole_message_frame(const struct session_peers *message)
{
	struct buf bytes = BUF_INIT(LIMIT_FRAME);
	struct frame *f = NULL;

	if (tlv_write(&session_peers_table, message, &bytes) == 0)
		f = frame_take(SESSION_PEERS, &bytes);
	buf_done(&bytes);
	return f;
}

static int entry_order(const void *a, const void *b)
{
	return strcmp((*(struct entry *const *)a)->peer.task,
		      (*(struct entry *const *)b)->peer.task);
}

/* Encodes the collected entries as one frame and starts the next. */
static void whole_part_end(struct making *k, struct session_peers *message, bool more)
{
	struct frame *f;

	message->more = more;
	f = whole_message_frame(message);
	if (f)
		*LIST_ADD(&k->whole->frames) = f;
	message->peers.n = 0;
}

static void whole_encode(struct making *k, struct buf *bytes)
{
	struct session_peers message = {
		.network = k->id, .complete = true, .version = k->whole->version};
	size_t part = 0;

	for (size_t i = 0; i < k->n; i++) {
		(void)tlv_write(&session_peer_table, &k->entries[i]->peer, bytes);
		if (!k->frames)
			continue;
		*LIST_ADD(&message.peers) = k->entries[i]->peer; /* borrowed */
		if (i + 1 == k->n || bytes->len - part < PART_BYTES)
			continue;
		whole_part_end(k, &message, true);
		part = bytes->len;
	}
	if (k->frames)
		whole_part_end(k, &message, false);
	free(message.peers.v);
}

static void whole_make(struct making *k)
{
	auto_buf bytes = BUF_INIT(LIMIT_PEERS_TABLE);
	uint64_t version = k->whole->version;
	uint8_t digest[SHA256_LEN];

	qsort(k->entries, k->n, sizeof(struct entry *), entry_order);
	whole_encode(k, &bytes);
	crypto_sha256(buf_text(&bytes), bytes.len, digest);
	k->whole->digest =
		whole_message_frame(&(struct session_peers){.network = k->id,
							    .from = version,
							    .version = version,
							    .digest = {digest, sizeof digest}});
}

static struct making *making_new(struct netmap *m, struct net *n, bool frames)
{
	struct making *k = xcalloc(1, sizeof *k);
	struct entry *e;

	k->map = m;
	k->net = n;
	memcpy(k->id, n->id, sizeof k->id);
	k->frames = frames;
	k->whole = xcalloc(1, sizeof *k->whole);
	k->whole->version = n->version;
	k->entries = xcalloc(HASH_COUNT(n->entries) + 1, sizeof(struct entry *));
	for (e = n->entries; e; e = e->hh.next) {
		e->refs++;
		k->entries[k->n++] = e;
	}
	return k;
}

static void making_end(struct making *k)
{
	for (size_t i = 0; i < k->n; i++)
		entry_unref(k->entries[i]);
	free(k->entries);
	if (k->net) {
		whole_free(k->net->whole);
		k->net->whole = TAKE_PTR(k->whole);
		k->net->whole->used = true;
		k->net->making = NULL;
	}
	whole_free(k->whole);
	free(k);
}

static void making_run(struct world_work *w)
{
	whole_make(container_of(w, struct making, work));
}

static void making_done(struct world_work *w)
{
	struct making *k = container_of(w, struct making, work);
	struct netmap *m = k->net ? k->map : NULL;

	making_end(k);
	if (m && m->ready)
		m->ready(m->arg);
}

/*
 * Returns whether the cached table can be used. A large one may be slightly old, since a delta
 * follows it. A small one is cheap to encode again, which spares the agent an outdated view.
 */
static bool whole_fits(const struct net *n, bool frames)
{
	const struct whole *w = n->whole;

	if (!w || w->version == n->version)
		return w && (!frames || w->frames.n > 0);
	return frames && w->frames.n > 0 && HASH_COUNT(n->entries) > AT_ONCE &&
	       w->version >= n->ring_start && ring_since(n, w->version) < RING_NEAR;
}

struct whole *whole_get(struct netmap *m, struct net *n, bool frames)
{
	struct making *k;

	if (whole_fits(n, frames)) {
		n->whole->used = true;
		return n->whole;
	}
	if (n->making)
		return NULL;
	k = making_new(m, n, frames);
	if (k->n > AT_ONCE && m->world) {
		k->work = (struct world_work){.run = making_run, .done = making_done};
		n->making = k;
		world_work(m->world, &k->work);
		return NULL;
	}
	whole_make(k);
	making_end(k);
	return n->whole;
}

void whole_drop(struct net *n)
{
	if (n->making)
		n->making->net = NULL;
	n->making = NULL;
	whole_free(TAKE_PTR(n->whole));
}
