/*
 * Applying batches of changes, atomically and deterministically.
 *
 * Changes are made in place and recorded in a log. If one is rejected, the log undoes the others.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "manager/store/store_impl.h"
#include "manager/store/tree_prefetch.h"

#define PREFETCH_CHANGES 16 /* changes whose searches wait for memory together */
#define PREFETCH_TASKS 4096 /* the indexes of fewer tasks stay in the cache */

/* ---- The log ---- */

static void store_log_add(struct store_log *log, const struct object *old, const struct object *cur)
{
	if (log->n == log->cap) {
		log->cap = MAX_OF(log->cap * 2, (size_t)16);
		log->v = xreallocarray(log->v, log->cap, sizeof *log->v);
	}
	log->v[log->n++] = (struct store_logged){object_ref(old), object_ref(cur)};
}

static void store_log_cut(struct store_log *log, size_t n)
{
	for (size_t i = n; i < log->n; i++) {
		object_unref(log->v[i].old);
		object_unref(log->v[i].cur);
	}
	log->n = n;
}

void store_log_done(struct store_log *log)
{
	store_log_cut(log, 0);
	free(log->v);
	*log = (struct store_log){0};
}

/* ---- Changes ---- */

static void store_put(struct store *s, const struct object *old, const struct object *cur)
{
	if (s->origin)
		store_fork_put(s, old, cur);
	else
		store_roots_put(&s->now, old, cur);
}

/* Undoes the logged changes from index `from` on. */
static void changes_undo(struct store *s, struct store_log *log, size_t from)
{
	for (size_t i = log->n; i > from; i--)
		store_put(s, log->v[i - 1].cur, log->v[i - 1].old);
	store_log_cut(log, from);
}

/* Returns true if another object of the same kind already has the new name. */
static bool apply_name_is_taken(const struct store *s, const struct change *c)
{
	const char *name = c->object ? object_name(c->object) : NULL;
	const struct object *holder = name ? store_named(s, c->kind, name) : NULL;

	return holder && strcmp(holder->id, c->id) != 0;
}

static enum store_verdict change_check(const struct store *s, const struct change *c,
				       const struct object *old)
{
	if (c->op == CHANGE_CREATE && old)
		return STORE_EXISTS;
	if (c->op != CHANGE_CREATE && !old)
		return STORE_MISSING;
	if (c->op != CHANGE_CREATE && old->version.index != c->expect)
		return STORE_STALE;
	return apply_name_is_taken(s, c) ? STORE_EXISTS : STORE_APPLIED;
}

/* Prefetches what the next changes of tasks will look up, and outside a fork what they replace. */
static void changes_prefetch(const struct store *s, const struct change *v, size_t n)
{
	const struct tree *tasks = s->now.kinds[KIND_TASK];
	struct tree_prefetch searches[3 * PREFETCH_CHANGES];
	size_t used = 0;

	if (n < 2 || tree_size(tasks) < PREFETCH_TASKS)
		return;
	for (size_t i = 0; i < MIN_OF(n, (size_t)PREFETCH_CHANGES); i++) {
		const struct task *t = (const struct task *)v[i].object;
		uint64_t rank = tree_text_rank(v[i].id);

		if (v[i].kind != KIND_TASK)
			continue;
		searches[used++] = (struct tree_prefetch){.tree = tasks, .rank = rank};
		if (!t || !t->service || !t->node || s->origin)
			continue;
		searches[used++] = (struct tree_prefetch){
			s->now.service_tasks, tree_text_rank(t->service), rank, true, NULL};
		searches[used++] = (struct tree_prefetch){
			s->now.node_tasks, tree_text_rank(t->node), rank, true, NULL};
	}
	tree_prefetch(searches, used);
}

/* Applies and logs the changes at version s->now.version, or none of them. */
static enum store_verdict changes_apply(struct store *s, const struct changes *c, size_t from,
					struct store_log *log, struct store_result *ret)
{
	size_t logged = log->n;

	*ret = (struct store_result){.version = s->now.version};
	for (size_t i = from; i < c->n; i++) {
		const struct change *change = &c->v[i];
		const struct object *old;

		if ((i - from) % PREFETCH_CHANGES == 0)
			changes_prefetch(s, change, c->n - i);
		old = store_get(s, change->kind, change->id);
		ret->verdict = change_check(s, change, old);
		if (ret->verdict != STORE_APPLIED) {
			ret->change = i;
			(void)snprintf(ret->id, sizeof ret->id, "%s", change->id);
			changes_undo(s, log, logged);
			break;
		}
		if (change->object)
			change->object->version.index = s->now.version;
		store_log_add(log, old, change->object);
		store_put(s, old, change->object);
	}
	return ret->verdict;
}

static void watches_notify(struct store *s, const struct store_log *done, bool swapped)
{
	struct store_watch *next;

	for (struct store_watch *w = s->watches; w; w = next) {
		next = w->next;
		for (size_t i = 0; done && w->changed && i < done->n; i++)
			w->changed(w->arg, done->v[i].old, done->v[i].cur);
	}
	for (struct store_watch *w = s->watches; w; w = next) {
		next = w->next;
		if (w->applied)
			w->applied(w->arg, s->now.version, swapped);
	}
}

void store_apply_changes(struct store *s, const struct changes *c, struct store_result *ret)
{
	struct store_log done = {0};

	s->now.version++;
	if (changes_apply(s, c, 0, &done, ret) == STORE_APPLIED)
		watches_notify(s, &done, false);
	else
		ret->version = --s->now.version;
	store_log_done(&done);
	(void)store_collect(s);
}

int store_apply(struct store *s, const void *p, size_t n, struct store_result *ret, struct err *e)
{
	struct changes c;
	int rc;

	changes_init(&c);
	rc = changes_decode(p, n, &c, e);
	if (rc == 0)
		store_apply_changes(s, &c, ret);
	changes_done(&c);
	return rc;
}

void store_stage(struct store *fork, const struct changes *c, size_t from, struct store_result *ret)
{
	(void)changes_apply(fork, c, from, &fork->staged, ret);
}

void store_mark(struct store *fork)
{
	store_log_cut(&fork->staged, 0);
}

void store_rewind(struct store *fork)
{
	changes_undo(fork, &fork->staged, 0);
}

void store_swap(struct store *s, struct store_load *l)
{
	struct store_roots loaded = store_load_take(l);

	store_discard(s, &s->now);
	s->now = loaded;
	watches_notify(s, NULL, true);
}
