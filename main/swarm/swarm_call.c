/*
 * Where a recovered swarm meets what was left of the one before, and an only manager that has
 * another address meets its workers. The leader calls the nodes that do not come by themselves:
 * workers, which listen once they find no manager, and the managers that were given up, which may
 * have formed a majority of their old group again. Who is of the earlier life gives way and keeps
 * its log; two that were recovered from the same swarm leave each other alone, as only people can
 * tell which is to stay. See swarm_impl.h and model/generation.h.
 */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/raft.h"
#include "base/limits/stream.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/timers.h"
#include "main/swarm/swarm_impl.h"
#include "manager/session/join.h"
#include "model/call.h"

#define CALL_MS timer_ms(TIMER_MANAGER_CALL, 5000)
#define CALL_SLOW_MS 60000              /* once the recovery, start or new address is */
#define CALL_SLOW_NS (600 * NS_PER_SEC) /* so long ago */
#define CALL_TIMEOUT_MS 4000
#define ALONE_MS timer_ms(TIMER_WORKER_LISTEN, 10000)

/* Judging */

static const struct cluster *cluster_of(const struct swarm *s)
{
	return s->manager ? store_cluster(manager_store(s->manager)) : NULL;
}

static const struct generation *own_generation(const struct swarm *s)
{
	const struct cluster *c = cluster_of(s);

	return c ? &c->generation : &s->state.generation;
}

static void state_follow(struct swarm *s, const struct generation *theirs,
			 const struct session_manager *managers, size_t n)
{
	struct swarm_state *state = &s->state;
	struct err e = ERR_INIT;

	table_done(&generation_table, &state->generation);
	table_copy(&generation_table, &state->generation, theirs);
	for (size_t i = 0; n && i < state->managers.n; i++)
		table_done(&session_manager_table, &state->managers.v[i]);
	if (n)
		state->managers.n = 0;
	for (size_t i = 0; i < n; i++)
		table_copy(&session_manager_table, LIST_ADD(&state->managers), &managers[i]);
	if (swarm_state_update(s->dir, state, &e) < 0)
		log_error("cannot save what this node knows of its swarm: %s", e.msg);
}

/* What runs is stopped in the loop's next turn, and started again as a worker's. */
static void manager_gives_way(struct swarm *s, const struct generation *theirs,
			      const struct session_manager *managers, size_t n)
{
	struct generation own;

	table_copy(&generation_table, &own, own_generation(s));
	s->state.role = ROLE_WORKER;
	s->state.raft_id = 0;
	if (!s->state.old_log)
		s->state.old_log = swarm_log_old(world_wall_ns(&s->world), &own);
	state_follow(s, theirs, managers, n);
	log_warn(
		"this manager gives way: its swarm was recovered on node %s as generation %llu, "
		"and this manager is of generation %llu. It goes on as a worker; its state is kept "
		"in %s/%s",
		theirs->node ? theirs->node : "?", (unsigned long long)theirs->number,
		(unsigned long long)own.number, s->dir, s->state.old_log);
	table_done(&generation_table, &own);
	swarm_role_change(s);
}

static int refuse_old(const struct generation *own, const struct generation *theirs, struct err *e)
{
	return err_set(e, -ESTALE,
		       "that manager is of generation %llu of the swarm, which has ended: it was "
		       "recovered on node %s as generation %llu",
		       (unsigned long long)theirs->number, own->node ? own->node : "?",
		       (unsigned long long)own->number);
}

/* Said once: each of the two would say it at each meeting. */
static int refuse_rival(struct swarm *s, const struct generation *own,
			const struct generation *theirs, struct err *e)
{
	(void)err_set(e, -ESTALE,
		      "two swarms were recovered from the same one: this node belongs to that of "
		      "node %s, and met that of node %s. Run `shoal swarm recover --force` on the "
		      "manager that is to stay: the other gives way then",
		      own->node ? own->node : "?", theirs->node ? theirs->node : "?");
	if (!s->rival)
		log_warn("%s", e->msg);
	s->rival = true;
	return e->code;
}

int swarm_generation_judge(struct swarm *s, const struct generation *theirs,
			   const struct session_manager *managers, size_t n, struct err *e)
{
	const struct generation *own = own_generation(s);

	switch (generation_compare(own, theirs)) {
	case GENERATION_OLDER:
		return refuse_old(own, theirs, e);
	case GENERATION_RIVAL:
		return refuse_rival(s, own, theirs, e);
	case GENERATION_NEWER:
		if (s->phase != SWARM_ACTIVE || s->changing)
			return err_set(e, -ESTALE, "this node is changing its role");
		if (s->state.role == ROLE_MANAGER) {
			manager_gives_way(s, theirs, managers, n);
			return err_set(e, -ESTALE, "this manager gives way");
		}
		state_follow(s, theirs, managers, n);
		return 0;
	default:
		if (generation_compare(&s->state.generation, theirs) == GENERATION_NEWER)
			state_follow(s, theirs, NULL, 0);
		return 0;
	}
}

/* The one message each way */

static void card_send(struct swarm *s, struct stream *stream)
{
	auto_buf bytes = BUF_INIT(LIMIT_FRAME);
	struct call_card card = {0};

	table_copy(&generation_table, &card.generation, own_generation(s));
	if (cluster_of(s))
		managers_list(manager_store(s->manager), &card.managers.v, &card.managers.n);
	if (tlv_write(&call_card_table, &card, &bytes) == 0)
		(void)stream_send_copy(stream, CALL_CARD, bytes.p, bytes.len);
	table_done(&call_card_table, &card);
}

/* This worker looked for a manager, and one of its own swarm has found it. */
static void found_by(struct swarm *s, const struct call_card *card)
{
	if (s->connected || s->state.role == ROLE_MANAGER || !card->managers.n ||
	    s->phase != SWARM_ACTIVE || s->changing)
		return;
	state_follow(s, &card->generation, card->managers.v, card->managers.n);
	log_info("a manager of this node's swarm has called, from another address: going there");
	swarm_role_change(s);
}

/* What only a manager may say: a worker that was broken into could end a swarm with it. */
static void card_judge(struct swarm *s, const struct stream_peer *peer,
		       const struct call_card *card)
{
	struct err e = ERR_INIT;

	if (peer->role != CERT_ROLE_MANAGER)
		return;
	if (swarm_generation_judge(s, &card->generation, card->managers.v, card->managers.n, &e) ==
	    0)
		found_by(s, card);
	else
		log_debug("met node %s: %s", peer->node_id, e.msg);
}

static int card_read(const struct frame_view *f, struct call_card *ret)
{
	return f->type == CALL_CARD ? tlv_read(&call_card_table, f->payload, f->len, ret, NULL)
				    : -EPROTO;
}

/* Being called */

static void called_recv(struct stream *stream, const struct frame_view *f, void *data)
{
	struct call_card card = {0};
	struct swarm *s = data;

	if (card_read(f, &card) < 0) {
		stream_close(stream, -EPROTO, "a damaged message");
		return;
	}
	card_send(s, stream);
	stream_close(stream, 0, NULL);
	card_judge(s, stream_peer(stream), &card);
	table_done(&call_card_table, &card);
}

static void called_closed(struct stream *stream, const struct err *why, void *data)
{
	(void)stream;
	(void)why;
	(void)data;
}

static const struct stream_ops called_ops = {.recv = called_recv, .closed = called_closed};

int swarm_called(struct swarm *s, struct stream *stream, const struct stream_peer *peer,
		 struct err *e)
{
	const struct cluster *c = cluster_of(s);

	if (s->phase != SWARM_ACTIVE)
		return err_set(e, -EAGAIN, "this node is joining or leaving a swarm");
	if (c && MAP_GET(&c->blocked, peer->node_id))
		return err_set(e, -EACCES, "node %s was removed from the swarm", peer->node_id);
	stream_start(stream, &called_ops, s);
	return 0;
}

static void alone_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, alone);

	swarm_door_expect(s, GUEST_MANAGER, !s->connected);
}

void swarm_call_connected(struct swarm *s, bool connected)
{
	s->connected = connected;
	if (!connected) {
		world_timer_start(&s->world, &s->alone, ALONE_MS);
		return;
	}
	world_timer_stop(&s->world, &s->alone);
	swarm_door_expect(s, GUEST_MANAGER, false);
}

/* Calling */

struct call {
	struct swarm *swarm;
	struct call_round *round;
	struct stream *stream;
};

static void round_go_on(struct swarm *s, struct call_round *r);

static void call_open(struct stream *stream, void *data)
{
	card_send(((struct call *)data)->swarm, stream);
}

static void call_recv(struct stream *stream, const struct frame_view *f, void *data)
{
	struct call_card card = {0};
	struct call *c = data;

	stream_close(stream, 0, NULL);
	if (card_read(f, &card) == 0)
		card_judge(c->swarm, stream_peer(stream), &card);
	table_done(&call_card_table, &card);
}

static void call_closed(struct stream *stream, const struct err *why, void *data)
{
	struct call *c = data;

	if (why->code < 0)
		log_debug("could not reach %s: %s", stream_peer(stream)->address, err_text(why));
	c->round->calls--;
	round_go_on(c->swarm, c->round);
	free(c);
}

static const struct stream_ops call_ops = {
	.open = call_open,
	.recv = call_recv,
	.closed = call_closed,
};

static char *call_address(const struct node *n)
{
	const char *ip = n->status.addr ? n->status.addr : n->data_addr;

	if (n->call_addr)
		return xstrdup(n->call_addr);
	if (!ip || !*ip)
		return NULL;
	return xasprintf(strchr(ip, ':') ? "[%s]:%s" : "%s:%s", ip, CLUSTER_PORT_TEXT);
}

static void node_call(struct swarm *s, struct call_round *r, const struct node *n)
{
	auto_free char *address = call_address(n);
	struct stream_target target = {.address = address,
				       .purpose = STREAM_CALL,
				       .node_id = n->o.id,
				       .lenient = true,
				       .timeout_ms = CALL_TIMEOUT_MS};
	struct call *c;

	if (!address)
		return;
	c = xcalloc(1, sizeof *c);
	c->swarm = s;
	c->round = r;
	if (stream_connect(s->hub, &target, &call_ops, c, &c->stream, NULL) == 0)
		r->calls++;
	else
		free(c);
}

/*
 * While this is the only manager every node that has found it is in session here; what the store
 * says of the others is of the life before.
 */
static bool is_missing(const struct swarm *s, const struct node *n, bool sole)
{
	if (strcmp(n->o.id, s->state.node) == 0)
		return false;
	return sole ? !manager_has_session(s->manager, n->o.id) : n->status.state != NODE_READY;
}

static bool is_sole_manager(const struct store *store)
{
	struct session_manager *v = NULL;
	size_t n = 0;

	managers_list(store, &v, &n);
	for (size_t i = 0; i < n; i++)
		table_done(&session_manager_table, &v[i]);
	free(v);
	return n == 1;
}

/* The next of them have their turn, as far as there is room: again when a call has ended. */
static void round_go_on(struct swarm *s, struct call_round *r)
{
	const struct node *n;
	struct store_walk w;

	if (!r->goes_on || !s->manager)
		return;
	store_walk_kind_after(&w, manager_store(s->manager), KIND_NODE, r->last);
	while (r->calls < LIMIT_CALLS && (n = store_walk_next(&w))) {
		(void)snprintf(r->last, sizeof r->last, "%s", n->o.id);
		if (r->managers == (n->call_addr != NULL) && is_missing(s, n, r->sole))
			node_call(s, r, n);
	}
	r->goes_on = r->calls == LIMIT_CALLS;
}

static void rounds_begin(struct swarm *s)
{
	bool sole = is_sole_manager(manager_store(s->manager));

	for (size_t i = 0; i < ARRAY_LEN(s->rounds); i++) {
		struct call_round *r = &s->rounds[i];

		if (!r->goes_on)
			r->last[0] = '\0';
		r->goes_on = true;
		r->sole = sole;
		round_go_on(s, r);
	}
}

static void calling_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, calling);
	const struct cluster *c = cluster_of(s);
	int64_t now = world_wall_ns(&s->world);
	bool fresh = now - s->calling_since < CALL_SLOW_NS ||
		     (c && now - c->generation.at < CALL_SLOW_NS);

	/* Other managers would tell the workers where this one is. */
	if (c && manager_is_leading(s->manager) &&
	    (c->generation.number || is_sole_manager(manager_store(s->manager))))
		rounds_begin(s);
	world_timer_start(&s->world, t, fresh ? CALL_MS : CALL_SLOW_MS);
}

void swarm_call_moved(struct swarm *s)
{
	s->calling_since = world_wall_ns(&s->world);
	world_timer_start(&s->world, &s->calling, CALL_MS);
}

void swarm_call_start(struct swarm *s)
{
	s->connected = false;
	world_timer_start(&s->world, &s->alone, ALONE_MS);
	swarm_call_moved(s);
}

void swarm_call_init(struct swarm *s)
{
	s->alone.fire = alone_fire;
	s->calling.fire = calling_fire;
	s->rounds[0].managers = true;
}

void swarm_call_stop(struct swarm *s)
{
	world_timer_stop(&s->world, &s->alone);
	world_timer_stop(&s->world, &s->calling);
	for (size_t i = 0; i < ARRAY_LEN(s->rounds); i++)
		s->rounds[i].goes_on = false;
	swarm_door_expect(s, GUEST_MANAGER, false);
}
