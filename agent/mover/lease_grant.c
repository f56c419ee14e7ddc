/*
 * ORDER_GRANT_LEASE: the standby's side of a writer lease. See lease.h.
 *
 * Grants are not stored. The daemon assumes instead that it made one just before it started.
 */
#include "agent/mover/lease.h"
#include "agent/mover/mover_impl.h"
#include "base/clock_boot.h"
#include "base/limits/swarm/volumes.h"

#define SAFE_MS (LIMIT_WRITER_LEASE_MS + LIMIT_WRITER_MARGIN_MS)

struct granter {
	struct errand *errand;
	struct stream *stream; /* or NULL */
	uv_timer_t timer;      /* until the lease has lapsed */
};

/* Returns the time that remains of `known_ms` after the latest grant, or of `unknown_ms`. */
static uint64_t grant_remaining_ms(const struct errand *x, const char *id, uint64_t known_ms,
				   uint64_t unknown_ms)
{
	struct mover_state *m = x->engine->mover->state;
	const uint64_t *granted_ms = MAP_GET(&m->granted_ms, id);
	uint64_t end = granted_ms ? *granted_ms + known_ms : m->opened_ms + unknown_ms;
	uint64_t now = clock_boot_ms();

	return end > now ? end - now : 0;
}

uint64_t lease_remaining_ms(const struct errand *x)
{
	return x->order.lease ? grant_remaining_ms(x, x->order.lease, SAFE_MS, SAFE_MS) : 0;
}

static void granter_step(uv_timer_t *timer)
{
	struct errand *x = container_of(timer, struct granter, timer)->errand;
	uint64_t left_ms = grant_remaining_ms(x, x->order.id, SAFE_MS, LIMIT_WRITER_BOOT_MS);

	if (left_ms)
		(void)uv_timer_start(timer, granter_step, left_ms, 0);
	if (x->result.lapsed == !left_ms)
		return;
	x->result.lapsed = !left_ms;
	x->result.outcome = ORDER_SUCCEEDED;
	errand_report(x);
}

static void granter_recv(struct stream *s, const struct frame_view *f, void *data)
{
	struct granter *g = data;
	struct mover_state *m = g->errand->engine->mover->state;

	if (f->type != LEASE_FRAME_REQUEST)
		return;
	*MAP_PUT(&m->granted_ms, g->errand->order.id) = clock_boot_ms();
	(void)stream_send_copy(s, LEASE_FRAME_GRANT, "", 0);
	granter_step(&g->timer);
}

static void granter_on_closed(struct stream *s, const struct err *why, void *data)
{
	((struct granter *)data)->stream = NULL;
}

static void granter_accept(struct errand *x, struct stream *s, const struct volume_order *theirs)
{
	static const struct stream_ops ops = {.recv = granter_recv, .closed = granter_on_closed};
	struct granter *g = x->state;

	if (g->stream)
		stream_leave(g->stream, -ECONNRESET, "the holder has connected again");
	g->stream = s;
	stream_start(s, &ops, g);
}

static void granter_start(struct errand *x)
{
	struct mover_state *m = x->engine->mover->state;
	struct granter *g = x->state = xcalloc(1, sizeof *g);
	size_t kept = 0;

	/* Forget the grants that have become as good as unknown. */
	LIST_EACH (grant, &m->granted_ms) {
		if (grant->value + LIMIT_WRITER_BOOT_MS > clock_boot_ms())
			m->granted_ms.v[kept++] = *grant;
		else
			free(grant->key);
	}
	m->granted_ms.n = kept;
	g->errand = x;
	(void)uv_timer_init(x->engine->config.loop, &g->timer);
	granter_step(&g->timer);
	errand_report(x); /* a restarted only manager waits for that */
}

static void granter_free(uv_handle_t *timer)
{
	free(container_of((uv_timer_t *)timer, struct granter, timer));
}

static void granter_stop(struct errand *x)
{
	struct granter *g = x->state;

	if (g->stream)
		stream_leave(g->stream, -ESHUTDOWN, "the standby has stopped granting the lease");
	uv_close((uv_handle_t *)&g->timer, granter_free);
	errand_end(x, 0, NULL);
}

const struct errand_action lease_grant_action = {.start = granter_start,
						 .stop = granter_stop,
						 .accept = granter_accept,
						 .standing = true,
						 .resumes = true,
						 .lease = true};
