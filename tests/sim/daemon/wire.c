/*
 * The simulated network between hosts.
 *
 * Each direction of a connection has one pending event, for its first segment. So a retransmitted
 * segment blocks those behind it, as in TCP.
 */
#include "sim/daemon/wire.h"

#include <string.h>
#include <uv.h>

#include "base/mem.h"
#include "sim/daemon/host.h"

#define WINDOW (512u << 10) /* maximum unread bytes per direction */
#define WINDOW_MIN (16u << 10)
#define PART (64u << 10)
#define WINDOW_MS 100 /* on a slow link, the window holds this much transmission time */
#define RESEND_US (200 * SIM_MS)
#define DEAD_MS 20000 /* default for dead_ms */

static void queue_init(struct wire_queue *q)
{
	*q = (struct wire_queue){.last = &q->first};
}

static void queue_push(struct wire_queue *q, struct wire_part *p)
{
	p->next = NULL;
	*q->last = p;
	q->last = &p->next;
	q->bytes += p->len;
}

static struct wire_part *queue_pop(struct wire_queue *q)
{
	struct wire_part *p = q->first;

	q->first = p->next;
	if (!q->first)
		q->last = &q->first;
	q->bytes -= p->len;
	return p;
}

static void queue_drop(struct wire_queue *q)
{
	while (q->first)
		free(queue_pop(q));
}

static bool end_lives(const struct wire_end *e)
{
	return !e->closed && e->host->power && e->life == e->host->node.life;
}

bool wire_passes(const struct wire *w, const struct host *from, const struct host *to)
{
	return from->power && to->power && !w->cut_at[from->node.place][to->node.place];
}

uint64_t wire_delay(const struct wire *w, const struct host *from, const struct host *to)
{
	if (from == to)
		return 20 + sim_random(w->sim, 20);
	return from->place.delay_us + to->place.delay_us +
	       sim_random(w->sim, 100 + from->place.delay_us / 4);
}

/* Queues `n` bytes on a host's link and returns when they will have passed. */
static uint64_t link_pass(uint64_t *free_at, uint64_t rate, uint64_t from, size_t n)
{
	if (rate == 0)
		return from;
	*free_at = MAX_OF(*free_at, from) + (n + 100) * 1000000 / rate;
	return *free_at;
}

static void part_move(struct wire_end *to);

static void coming_fire(void *arg)
{
	struct wire_end *to = arg;
	struct wire *w = &to->host->rig->wire;

	to->moving = false;
	if (!to->coming.first || to->broken)
		return;
	if (!wire_passes(w, to->peer->host, to->host) ||
	    !wire_passes(w, to->host, to->peer->host)) {
		to->coming.first->at = w->sim->now + (RESEND_US << MIN_OF(to->resends, 3u));
		to->resends++;
		part_move(to);
		return;
	}
	to->resends = 0;
	queue_push(&to->unread, queue_pop(&to->coming));
	part_move(to);
	if (to->readable)
		to->readable(to);
}

static void part_move(struct wire_end *to)
{
	struct sim *s = to->host->rig->wire.sim;

	if (to->moving || !to->coming.first || !end_lives(to))
		return;
	to->moving = true;
	(void)sim_after(s, MAX_OF(to->coming.first->at, s->now) - s->now, &to->host->node,
			coming_fire, NULL, to);
}

/* Returns the rate of the narrow link if `e` sends over it, or else 0. */
static uint64_t narrow_rate(const struct wire_end *e)
{
	const struct wire_narrow *n = &e->host->rig->wire.narrow;

	return n->from == e->host && n->to == e->peer->host ? n->rate : 0;
}

static void part_send(struct wire_end *e, struct wire_part *p)
{
	struct host *from = e->host, *to = e->peer->host;
	uint64_t at = e->host->rig->sim.now;

	if (from != to) {
		at = link_pass(&from->place.up_free, from->place.up_rate, at, p->len);
		at = link_pass(&from->rig->wire.narrow.free_at, narrow_rate(e), at, p->len);
		at = link_pass(&to->place.down_free, to->place.down_rate, at, p->len);
	}
	p->at = at + wire_delay(&e->host->rig->wire, from, to);
	queue_push(&e->peer->coming, p);
	part_move(e->peer);
}

static size_t window_of(const struct wire_end *e)
{
	uint64_t up = e->host->place.up_rate;
	uint64_t down = narrow_rate(e) ? narrow_rate(e) : e->peer->host->place.down_rate;
	uint64_t rate = up && down ? MIN_OF(up, down) : MAX_OF(up, down);

	if (rate == 0 || e->host == e->peer->host)
		return WINDOW;
	return MAX_OF(MIN_OF(rate * WINDOW_MS / 1000, (uint64_t)WINDOW), (uint64_t)WINDOW_MIN);
}

size_t wire_send(struct wire_end *e, const void *p, size_t n)
{
	size_t waits = e->peer->coming.bytes + e->peer->unread.bytes, room = window_of(e);
	size_t total = waits < room ? MIN_OF(n, room - waits) : 0;

	for (size_t done = 0; done < total;) {
		size_t len = MIN_OF(total - done, (size_t)PART);
		struct wire_part *part = xmalloc(sizeof *part + len);

		*part = (struct wire_part){.len = len};
		memcpy(part->bytes, (const uint8_t *)p + done, len);
		done += len;
		part_send(e, part);
	}
	e->waits = total < n;
	return total;
}

void wire_end_send(struct wire_end *e, int end)
{
	struct wire_part *part = xcalloc(1, sizeof *part);

	part->end = end;
	if (end != UV_EOF)
		queue_drop(&e->peer->coming);
	part_send(e, part);
}

static void room_fire(void *arg)
{
	struct wire_end *e = arg;

	if (!e->closed && e->writable)
		e->writable(e);
}

void wire_part_done(struct wire_end *e)
{
	struct wire_end *peer = e->peer;

	free(queue_pop(&e->unread));
	if (!peer->waits || !end_lives(peer) ||
	    e->unread.bytes + e->coming.bytes > window_of(peer) / 2)
		return;
	peer->waits = false;
	(void)sim_after(e->host->rig->wire.sim,
			wire_delay(&e->host->rig->wire, e->host, peer->host), &peer->host->node,
			room_fire, NULL, peer);
}

static struct wire_end *end_new(struct wire *w, struct host *h)
{
	struct wire_end *e = xcalloc(1, sizeof *e);

	e->host = h;
	e->life = h->node.life;
	e->dead_ms = DEAD_MS;
	queue_init(&e->coming);
	queue_init(&e->unread);
	e->next = w->ends;
	w->ends = e;
	return e;
}

struct wire_end *wire_connect(struct wire *w, struct host *from, struct host *to)
{
	struct wire_end *e = end_new(w, from), *peer = end_new(w, to);

	e->peer = peer;
	peer->peer = e;
	return e;
}

/* Breaks the connection. The owner reads any unread data before it gets the error. */
static void end_break(struct wire_end *e, int why)
{
	struct wire_part *part = xcalloc(1, sizeof *part);

	if (e->broken || !end_lives(e)) {
		free(part);
		return;
	}
	e->broken = true;
	part->end = why;
	queue_drop(&e->coming);
	queue_push(&e->unread, part);
	if (e->readable)
		e->readable(e);
}

static void reset_fire(void *arg)
{
	end_break(arg, UV_ECONNRESET);
}

static void reset_later(struct wire_end *e, uint64_t delay)
{
	if (end_lives(e) && !e->broken)
		(void)sim_after(e->host->rig->wire.sim, delay, &e->host->node, reset_fire, NULL, e);
}

void wire_close(struct wire_end *e, bool reset)
{
	e->closed = true;
	if (reset || e->unread.first)
		wire_end_send(e, UV_ECONNRESET);
	else
		wire_end_send(e, UV_EOF);
	queue_drop(&e->coming);
	queue_drop(&e->unread);
}

/* Times the connection out if the peer has been unreachable for dead_ms. */
static void dead_fire(void *arg)
{
	struct wire_end *e = arg;
	struct wire *w = &e->host->rig->wire;
	uint64_t from = w->cut_at[e->host->node.place][e->peer->host->node.place];
	uint64_t back = w->cut_at[e->peer->host->node.place][e->host->node.place];
	uint64_t since = from && back ? MIN_OF(from, back) : MAX_OF(from, back);

	if (!e->peer->host->power || (since && w->sim->now - since >= e->dead_ms * SIM_MS))
		end_break(e, UV_ETIMEDOUT);
}

static void dead_later(struct wire_end *e)
{
	if (end_lives(e) && !e->broken)
		(void)sim_after(e->host->rig->wire.sim, e->dead_ms * SIM_MS, &e->host->node,
				dead_fire, NULL, e);
}

void wire_cut(struct wire *w, struct host *from, struct host *to, bool cut)
{
	uint64_t *at = &w->cut_at[from->node.place][to->node.place];

	if (!cut || *at) {
		*at = cut ? *at : 0;
		return;
	}
	*at = MAX_OF(w->sim->now, 1ull);
	for (struct wire_end *e = w->ends; e; e = e->next)
		if ((e->host == from && e->peer->host == to) ||
		    (e->host == to && e->peer->host == from))
			dead_later(e);
}

void wire_host_gone(struct wire *w, struct host *h, bool silent)
{
	for (struct wire_end *e = w->ends; e; e = e->next) {
		if (e->host != h || e->closed)
			continue;
		e->closed = true;
		queue_drop(&e->coming);
		queue_drop(&e->unread);
		if (silent)
			queue_drop(&e->peer->coming);
		if (silent)
			dead_later(e->peer);
		else
			wire_end_send(e, UV_EOF);
	}
}

void wire_host_back(struct wire *w, struct host *h)
{
	for (struct wire_end *e = w->ends; e; e = e->next)
		if (e->peer->host == h && e->peer->closed)
			reset_later(e, sim_random(w->sim, e->dead_ms * SIM_MS / 3 + 1));
}

void wire_done(struct wire *w)
{
	while (w->ends) {
		auto_free struct wire_end *e = w->ends;

		w->ends = e->next;
		queue_drop(&e->coming);
		queue_drop(&e->unread);
	}
}
