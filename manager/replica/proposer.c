/*
 * The queue of writes; see proposer.h.
 *
 * A write waits, is in flight, and then completes. A write that does not fit in the entry, or was
 * rejected together with others, returns to the front of the queue.
 *
 * Clients that write concurrently tend to send their next write as soon as the last is answered. If
 * the next entry left at once, they would split into two groups that take turns, and each write
 * would wait for two entries. So after such a burst the proposer "gathers": it waits briefly until
 * the answered clients are back, like the group commit of a database.
 */
#include "manager/replica/proposer.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"

/* Pending controller steps run before client writes at least once in this many entries. */
#define STEP_SHARE 2
#define RETRY_MS 1000
#define DEFERRALS_MAX 3 /* event-loop iterations for which an entry may be deferred */

#define GATHER_MIN 3        /* concurrent writes that make a burst */
#define GATHER_MAX 32       /* writes that are worth an entry without waiting for more */
#define GATHER_MS 2         /* the wait for answered clients, without the time to answer them */
#define GATHER_MAX_MS 6     /* the longest wait, with that time */
#define RESPONSES_PER_MS 16 /* a low estimate */

enum place { PLACE_NONE, PLACE_WAITING, PLACE_IN_FLIGHT };

enum entry_kind { ENTRY_NONE, ENTRY_BARRIER, ENTRY_BATCH };

/* When to build the next entry. After a long event-loop iteration it gets one of its own. */
enum turn { TURN_ANY, TURN_NEXT, TURN_OWN };

struct proposer {
	const struct world *world;
	struct proposer_ops ops;
	struct raft_node *node;
	bool leader;
	bool ready; /* this term's barrier has been applied */
	bool prepared;
	bool prepare_due;   /* the next call to `prepare` is due */
	bool prepare_again; /* prepare again once nothing is in flight */
	bool closing;
	bool running; /* proposer_run() or on_proposed() is on the stack */
	bool again;   /* proposer_run() was called while it was running */
	bool step_due;
	bool stepping; /* the last step made changes, and has kept no write out of its entry */
	unsigned since_step;
	uint64_t term;
	uint64_t last_version;

	enum entry_kind in_flight;
	bool steps_in_flight; /* the entry in flight contains controller changes */
	struct proposal proposal;
	struct proposer_write waiting, sent; /* heads of circular lists */
	struct proposer_read readers, served;
	size_t waits; /* waiting writes and readers */
	struct world_timer step_timer;
	struct world_timer retry_timer;
	struct world_timer turn_timer;
	enum turn turn;
	unsigned deferrals; /* how many times the next entry has been deferred */
	struct world_timer gather_timer;
	size_t gather; /* the number of waiting writes that ends the gathering, or 0 */
	struct histogram write_latency;
};

/* Circular lists of writes and readers */

static void write_push(struct proposer_write *head, struct proposer_write *w, bool front)
{
	struct proposer_write *after = front ? head : head->prev;

	w->prev = after;
	w->next = after->next;
	after->next->prev = w;
	after->next = w;
}

static void write_pull(struct proposer_write *w)
{
	w->prev->next = w->next;
	w->next->prev = w->prev;
	w->prev = w->next = NULL;
}

static void read_push(struct proposer_read *head, struct proposer_read *r)
{
	r->next = head;
	r->prev = head->prev;
	head->prev->next = r;
	head->prev = r;
}

static void read_pull(struct proposer_read *r)
{
	r->prev->next = r->next;
	r->next->prev = r->prev;
	r->prev = r->next = NULL;
}

static void write_complete(struct proposer *p, struct proposer_write *w, int status,
			   uint64_t version, const struct err *e)
{
	if (w->place == PLACE_WAITING)
		p->waits--;
	write_pull(w);
	w->place = PLACE_NONE;
	if (status == 0)
		histogram_add(&p->write_latency,
			      (int64_t)(world_mono_ms(p->world) - w->queued_ms) * NS_PER_MS);
	w->done(w, status, version, e);
}

static void reader_complete(struct proposer *p, struct proposer_read *r, int status,
			    const struct err *e)
{
	if (r->place == PLACE_WAITING)
		p->waits--;
	read_pull(r);
	r->place = PLACE_NONE;
	r->done(r, status, e);
}

static void writes_complete(struct proposer *p, struct proposer_write *head, int status,
			    uint64_t version, const struct err *e)
{
	while (head->next != head)
		write_complete(p, head->next, status, version, e);
}

static void readers_complete(struct proposer *p, struct proposer_read *head, int status,
			     const struct err *e)
{
	while (head->next != head)
		reader_complete(p, head->next, status, e);
}

static void proposer_run(struct proposer *p);

static void on_step_timer(struct world_timer *t)
{
	struct proposer *p = container_of(t, struct proposer, step_timer);

	p->step_due = true;
	proposer_run(p);
}

static void on_retry_timer(struct world_timer *t)
{
	struct proposer *p = container_of(t, struct proposer, retry_timer);

	p->prepare_due = true;
	proposer_run(p);
}

static void on_turn_timer(struct world_timer *t)
{
	struct proposer *p = container_of(t, struct proposer, turn_timer);

	/* If the loop is still busy, it may not have polled its sockets. Defer, but not forever. */
	if (++p->deferrals < DEFERRALS_MAX && world_is_busy(p->world)) {
		world_timer_start(p->world, t, 0);
		return;
	}
	p->turn = TURN_OWN;
	proposer_run(p);
	if (p->turn == TURN_OWN)
		p->turn = TURN_ANY;
}

static void gather_end(struct proposer *p)
{
	p->gather = 0;
	world_timer_stop(p->world, &p->gather_timer);
}

static void on_gather_timer(struct world_timer *t)
{
	struct proposer *p = container_of(t, struct proposer, gather_timer);

	gather_end(p);
	proposer_run(p);
}

/* Starts gathering if the writes in flight, which are about to be answered, are part of a burst. */
static void gather_begin(struct proposer *p)
{
	size_t clients = 0, expected;

	for (const struct proposer_write *w = p->sent.next; w != &p->sent; w = w->next)
		clients += w->client;
	expected = MIN_OF(p->waits + clients, (size_t)GATHER_MAX);
	if (expected < GATHER_MIN || expected <= p->waits)
		return;
	p->gather = expected;
	/* A wait that ends before the answers are out yields one tiny entry and one huge one. */
	world_timer_start(p->world, &p->gather_timer,
			  MIN_OF(GATHER_MS + clients / RESPONSES_PER_MS, (size_t)GATHER_MAX_MS));
}

struct proposer *proposer_new(const struct world *world, const struct proposer_ops *ops)
{
	struct proposer *p = xcalloc(1, sizeof(*p));

	p->world = world;
	p->ops = *ops;
	p->waiting.prev = p->waiting.next = &p->waiting;
	p->sent.prev = p->sent.next = &p->sent;
	p->readers.prev = p->readers.next = &p->readers;
	p->served.prev = p->served.next = &p->served;
	p->step_timer.fire = on_step_timer;
	p->retry_timer.fire = on_retry_timer;
	p->turn_timer.fire = on_turn_timer;
	p->gather_timer.fire = on_gather_timer;
	buf_init(&p->proposal.bytes, LIMIT_ENTRY);
	return p;
}

void proposer_attach(struct proposer *p, struct raft_node *node)
{
	p->node = node;
}

static void refuse_waiting(struct proposer *p, int code, const char *why)
{
	struct err e = ERR_INIT;

	(void)err_set(&e, code, "%s", why);
	writes_complete(p, &p->waiting, code, 0, &e);
	readers_complete(p, &p->readers, code, &e);
}

void proposer_free(struct proposer *p)
{
	struct err e = ERR_INIT;

	if (!p)
		return;
	p->closing = true;
	world_timer_stop(p->world, &p->step_timer);
	world_timer_stop(p->world, &p->retry_timer);
	world_timer_stop(p->world, &p->turn_timer);
	gather_end(p);
	(void)err_set(&e, -EINPROGRESS,
		      "the manager shut down before the write was confirmed: its outcome is "
		      "unknown; check whether it took effect before trying again");
	writes_complete(p, &p->sent, -EINPROGRESS, 0, &e);
	readers_complete(p, &p->served, -EINPROGRESS, &e);
	refuse_waiting(p, -EHOSTUNREACH, "the manager is shutting down: nothing was written");
	buf_done(&p->proposal.bytes);
	free(p);
}

/* Building an entry */

static void proposal_rewind(struct proposer *p, size_t len, unsigned changes)
{
	struct proposal *prop = &p->proposal;

	buf_cut(&prop->bytes, len);
	prop->bytes.failed = false;
	prop->changes = changes;
	if (p->ops.rewind)
		p->ops.rewind(p->ops.arg, prop);
}

static bool overfull(const struct proposal *prop)
{
	return prop->bytes.failed || prop->changes > LIMIT_BATCH;
}

/* Builds one waiting write against the view. Returns false if it does not fit in the entry. */
static bool build_write(struct proposer *p, struct proposer_write *w)
{
	struct proposal *prop = &p->proposal;
	struct err e = ERR_INIT;
	size_t len = prop->bytes.len;
	unsigned changes = prop->changes;
	int rc = w->build(w, prop, &e);

	if (overfull(prop) && changes > 0) {
		proposal_rewind(p, len, changes);
		return false;
	}
	if (overfull(prop) && rc >= 0)
		rc = err_set(
			&e, -EMSGSIZE,
			"the change exceeds the limit of %u bytes or %u objects per raft entry",
			LIMIT_ENTRY, LIMIT_BATCH);
	if (rc < 0 || prop->changes == changes)
		proposal_rewind(p, len, changes);
	/*
	 * A no-op may depend on earlier changes in this entry, so it waits for the entry if there
	 * are any.
	 */
	if (rc < 0 || prop->changes == 0) {
		write_complete(p, w, rc < 0 ? rc : 0, rc < 0 ? 0 : p->last_version, &e);
		return true;
	}
	w->changes = prop->changes - changes;
	write_pull(w);
	p->waits--;
	w->place = PLACE_IN_FLIGHT;
	write_push(&p->sent, w, false);
	return true;
}

/* Lets the event loop poll its sockets before the next entry is built. */
static void build_defer(struct proposer *p)
{
	p->turn = TURN_NEXT;
	p->deferrals = 0;
	world_timer_start(p->world, &p->turn_timer, 0);
}

static void build_writes(struct proposer *p)
{
	size_t work = 0;

	while (p->waiting.next != &p->waiting && p->leader) {
		struct proposer_write *w = p->waiting.next;
		unsigned before = p->proposal.changes;

		if (work >= LIMIT_ENTRY_WRITES) {
			if (before == 0) /* no entry's result will restart the proposer */
				build_defer(p);
			return;
		}
		if ((w->alone && before > 0) || !build_write(p, w)) {
			p->stepping = false;
			return;
		}
		work += MAX_OF(p->proposal.changes - before, 1u);
		/*
		 * `w` may have been freed by now. If it joined the entry, it is the last in `sent`.
		 */
		if (p->sent.prev != &p->sent && p->sent.prev->alone)
			return;
	}
}

static void build_steps(struct proposer *p)
{
	struct proposal *prop = &p->proposal;
	size_t len = prop->bytes.len;
	unsigned changes = prop->changes;
	uint64_t delay_ms;

	p->step_due = false;
	p->since_step = 0;
	if (!p->ops.step)
		return;
	delay_ms = p->ops.step(p->ops.arg, prop, p->term);
	if (overfull(prop)) {
		/* Steps should stay within the remaining space, but this one did not. */
		proposal_rewind(p, len, changes);
		p->step_due = changes > 0;
	}
	p->stepping = p->steps_in_flight = prop->changes > changes;
	world_timer_stop(p->world, &p->step_timer);
	if (delay_ms > 0)
		world_timer_start(p->world, &p->step_timer, delay_ms);
}

/* Returns the entry's writes and readers to their queues, in order. */
static void proposer_unsend(struct proposer *p)
{
	while (p->sent.prev != &p->sent) {
		struct proposer_write *w = p->sent.prev;

		write_pull(w);
		w->place = PLACE_WAITING;
		p->waits++;
		write_push(&p->waiting, w, true);
	}
	while (p->served.next != &p->served) {
		struct proposer_read *r = p->served.next;

		read_pull(r);
		r->place = PLACE_WAITING;
		p->waits++;
		read_push(&p->readers, r);
	}
	p->step_due = p->step_due || p->steps_in_flight;
}

/* If an entry with several writers was rejected, retries each write in an entry of its own. */
static bool retry_alone(struct proposer *p, int status)
{
	struct proposer_write *w = p->sent.next;

	if (status >= 0 || w == &p->sent || (w->next == &p->sent && !p->steps_in_flight))
		return false;
	for (; w != &p->sent; w = w->next)
		w->alone = true;
	proposer_unsend(p);
	return true;
}

static void entry_ended(struct proposer *p, enum entry_kind in_flight, int status, uint64_t version,
			const struct err *e)
{
	struct err rejected = ERR_INIT;

	if (status == 0 && in_flight == ENTRY_BARRIER)
		p->ready = p->ready || p->leader;
	if (status == 0 && version > p->last_version)
		p->last_version = version;
	if (status != -EINPROGRESS) {
		p->step_due = true;
		readers_complete(p, &p->served, 0, NULL);
		if (retry_alone(p, status))
			return;
	}
	if (status < 0 && !e) {
		(void)err_set(&rejected, status,
			      "the change was rejected: the object has changed in the meantime");
		e = &rejected;
	}
	if (p->steps_in_flight && status < 0 && p->sent.next == &p->sent) {
		/*
		 * The steps were built from the state that rejected them, so an immediate retry
		 * would fail too.
		 */
		p->step_due = false;
		world_timer_start(p->world, &p->step_timer, RETRY_MS);
	}
	p->steps_in_flight = false;
	writes_complete(p, &p->sent, status, version, e);
	readers_complete(p, &p->served, status, e);
}

static void on_proposed(void *arg, int status, uint64_t version, const struct err *e)
{
	struct proposer *p = arg;
	enum entry_kind in_flight = p->in_flight;
	bool running = p->running;

	p->in_flight = ENTRY_NONE;
	if (p->closing)
		return;
	/* Hold back what the callbacks submit. It would otherwise get this entry's result. */
	p->running = true;
	if (status == 0)
		gather_begin(p);
	entry_ended(p, in_flight, status, version, e);
	p->running = running;
	proposer_run(p);
}

/* Attaches all waiting readers to the entry that is about to be proposed. */
static void readers_attach(struct proposer *p)
{
	while (p->readers.next != &p->readers) {
		struct proposer_read *r = p->readers.next;

		read_pull(r);
		p->waits--;
		r->place = PLACE_IN_FLIGHT;
		read_push(&p->served, r);
	}
}

static void entry_propose(struct proposer *p, enum entry_kind what);

/*
 * Handles full disks: fails the writes and retries later. Readers try a barrier, which is smaller.
 */
static void disks_full(struct proposer *p, enum entry_kind what, const struct err *e)
{
	world_timer_start(p->world, &p->retry_timer, RETRY_MS);
	if (what == ENTRY_BARRIER) {
		refuse_waiting(p, e->code, e->msg);
		return;
	}
	writes_complete(p, &p->waiting, e->code, 0, e);
	if (p->readers.next != &p->readers)
		entry_propose(p, ENTRY_BARRIER);
}

static void proposer_refused(struct proposer *p, enum entry_kind what, const struct err *e)
{
	proposer_unsend(p);
	p->steps_in_flight = false;
	if (e->code == -ENOSPC) {
		disks_full(p, what, e);
	} else if (e->code == -EBUSY || raft_node_is_leader(p->node)) {
		/* A leadership transfer is in progress. It ends within an election timeout. */
		world_timer_start(p->world, &p->retry_timer, 20);
	}
}

static void entry_propose(struct proposer *p, enum entry_kind what)
{
	struct err e = ERR_INIT;
	size_t len = what == ENTRY_BATCH ? p->proposal.bytes.len : 0;

	readers_attach(p);
	p->in_flight = what;
	if (raft_node_propose(p->node, p->proposal.bytes.p, len, on_proposed, p, &e) < 0) {
		p->in_flight = ENTRY_NONE;
		proposer_refused(p, what, &e);
	}
	buf_reset(&p->proposal.bytes); /* the Raft node has made a copy */
}

/*
 * Client writes go first, but must not starve the controllers. Other writes, such as the statuses
 * of tasks, share each entry with busy controllers, which halves the number of entries.
 */
static bool steps_go_first(struct proposer *p)
{
	const struct proposer_write *w = p->waiting.next;

	return p->step_due && (++p->since_step >= STEP_SHARE ||
			       (p->stepping && w != &p->waiting && !w->client && !w->alone));
}

static void entry_build_and_propose(struct proposer *p)
{
	struct proposal *prop = &p->proposal;
	bool steps_first;

	buf_reset(&prop->bytes);
	prop->changes = 0;
	prop->last = false;
	prop->view = p->ops.open ? p->ops.open(p->ops.arg, prop) : NULL;
	p->steps_in_flight = false;
	steps_first = steps_go_first(p);
	if (steps_first)
		build_steps(p);
	build_writes(p);
	if (p->step_due && !steps_first && p->sent.next == &p->sent) {
		prop->last = true;
		build_steps(p);
	}
	if (p->ops.close)
		p->ops.close(p->ops.arg, prop);
	prop->view = NULL;
	if (prop->changes > 0)
		entry_propose(p, ENTRY_BATCH);
	else if (p->readers.next != &p->readers)
		entry_propose(p, ENTRY_BARRIER);
}

static bool has_work(const struct proposer *p)
{
	return p->waiting.next != &p->waiting || p->readers.next != &p->readers || p->step_due;
}

/* Calls `prepare` at most once per event-loop iteration. Returns whether it has finished. */
static bool prepare_step(struct proposer *p)
{
	if (p->prepared || !p->prepare_due)
		return p->prepared;
	p->prepare_due = false;
	p->prepared = !p->ops.prepare || p->ops.prepare(p->ops.arg);
	if (!p->prepared)
		world_timer_start(p->world, &p->retry_timer, 0);
	return p->prepared;
}

/*
 * Defers building while gathering, or if this iteration is already long, for example from applying
 * the last entry.
 */
static bool may_build(struct proposer *p)
{
	if (p->waits < p->gather && p->readers.next == &p->readers)
		return false;
	gather_end(p);
	if (p->turn == TURN_ANY && world_is_busy(p->world))
		build_defer(p);
	if (p->turn == TURN_NEXT)
		return false;
	p->turn = TURN_ANY;
	return true;
}

static void run_once(struct proposer *p)
{
	bool prepared, busy = p->in_flight != ENTRY_NONE;

	if (p->closing || !p->node || !p->leader)
		return;
	if (p->prepare_again && !busy) {
		p->prepare_again = p->prepared = false;
		p->prepare_due = p->step_due = true;
	}
	prepared = p->ready && prepare_step(p);
	if (busy)
		return;
	if (!p->ready || (!prepared && p->readers.next != &p->readers))
		entry_propose(p, ENTRY_BARRIER);
	else if (prepared && has_work(p) && may_build(p))
		entry_build_and_propose(p);
}

static void proposer_run(struct proposer *p)
{
	if (p->running) {
		p->again = true;
		return;
	}
	p->running = true;
	do {
		p->again = false;
		run_once(p);
	} while (p->again && p->in_flight == ENTRY_NONE);
	p->running = false;
	if (p->node && !p->closing)
		raft_node_expect_entry(p->node, p->gather || (p->turn == TURN_NEXT && p->waits));
}

void proposer_leadership(struct proposer *p, bool leader, uint64_t term)
{
	p->leader = leader;
	p->ready = p->prepared = p->prepare_again = false;
	p->prepare_due = true;
	p->term = term;
	p->step_due = leader;
	if (!leader) {
		world_timer_stop(p->world, &p->step_timer);
		world_timer_stop(p->world, &p->retry_timer);
		gather_end(p);
		refuse_waiting(
			p, -EHOSTUNREACH,
			"this manager is no longer the leader: nothing was written; try again");
	}
	proposer_run(p);
}

static int may_queue(const struct proposer *p, struct err *e)
{
	const char *leader;

	if (p->closing || !p->leader) {
		leader = p->node ? raft_node_leader(p->node) : NULL;
		return err_set(e, -EHOSTUNREACH, "this manager is not the leader%s%s",
			       leader ? "; the leader is " : "; no leader is known",
			       str_or_empty(leader));
	}
	if (p->waits >= LIMIT_PROPOSALS)
		return err_set(e, -EAGAIN,
			       "%u requests are already waiting to be committed; try again later",
			       LIMIT_PROPOSALS);
	return 0;
}

int proposer_write(struct proposer *p, struct proposer_write *w, struct err *e)
{
	int rc = may_queue(p, e);

	if (rc < 0)
		return rc;
	w->place = PLACE_WAITING;
	w->alone = w->exclusive;
	w->queued_ms = world_mono_ms(p->world);
	p->waits++;
	write_push(&p->waiting, w, false);
	proposer_run(p);
	return 0;
}

bool proposer_cancel(struct proposer *p, struct proposer_write *w)
{
	if (w->place != PLACE_WAITING)
		return false;
	write_pull(w);
	w->place = PLACE_NONE;
	p->waits--;
	return true;
}

int proposer_read(struct proposer *p, struct proposer_read *r, struct err *e)
{
	int rc = may_queue(p, e);

	if (rc < 0)
		return rc;
	r->place = PLACE_WAITING;
	p->waits++;
	read_push(&p->readers, r);
	proposer_run(p);
	return 0;
}

bool proposer_cancel_read(struct proposer *p, struct proposer_read *r)
{
	if (r->place == PLACE_NONE)
		return false;
	if (r->place == PLACE_WAITING)
		p->waits--;
	read_pull(r);
	r->place = PLACE_NONE;
	return true;
}

void proposer_prepare(struct proposer *p)
{
	p->prepare_again = true;
	proposer_run(p);
}

void proposer_wake(struct proposer *p)
{
	p->step_due = true;
	proposer_run(p);
}

bool proposer_ready(const struct proposer *p)
{
	return p->leader && p->ready && p->prepared;
}

size_t proposer_waiting(const struct proposer *p)
{
	return p->waits;
}

const struct histogram *proposer_write_latency(const struct proposer *p)
{
	return &p->write_latency;
}
