/*
 * A persistent B+ tree with path copying. See tree.h.
 *
 * A node is "owned" if the caller has its only reference, and may therefore modify it.
 */
#include "manager/store/tree_impl.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

#define WALK_AHEAD 4 /* entries by which an iteration prefetches objects */

/* ---- Nodes ---- */

static size_t tree_node_bytes(bool leaf, size_t capacity)
{
	return sizeof(struct tree) +
	       capacity * (sizeof(struct tree_entry) + (leaf ? 0 : sizeof(struct tree *)));
}

static struct tree *tree_node_new(bool leaf, uint16_t capacity)
{
	struct tree *t = xmalloc(tree_node_bytes(leaf, capacity));

	*t = (struct tree){.refs = 1, .capacity = capacity, .leaf = leaf};
	return t;
}

/* Returns a child, and loads its entries in parallel instead of one by one during the search. */
static struct tree *child_fetch(const struct tree *t, unsigned i)
{
	struct tree *child = tree_children(t)[i];

	bytes_prefetch(child, TREE_LEAF_BYTES);
	return child;
}

size_t tree_size(const struct tree *t)
{
	return t ? t->size : 0;
}

struct tree *tree_ref(struct tree *t)
{
	if (t)
		t->refs++;
	return t;
}

/* Copy on write: returns `t` if it is unshared, otherwise an owned copy. */
static struct tree *tree_own(struct tree *t)
{
	struct tree *copy;

	if (t->refs == 1)
		return t;
	copy = xmemdup(t, tree_node_bytes(t->leaf, t->capacity));
	copy->refs = 1;
	for (unsigned i = 0; i < t->n; i++) {
		if (t->leaf)
			object_ref(t->entries[i].object);
		else
			tree_ref(tree_children(t)[i]);
	}
	t->refs--;
	return copy;
}

static struct tree *child_own(struct tree *t, unsigned i)
{
	return tree_children(t)[i] = tree_own(child_fetch(t, i));
}

/* ---- Freeing ---- */

void tree_discard(struct tree **garbage, struct tree *t)
{
	if (!t || --t->refs > 0)
		return;
	t->next_garbage = *garbage;
	*garbage = t;
}

static void entry_discard(struct tree **garbage, const struct object *o)
{
	struct tree_nest *nest = (struct tree_nest *)(uintptr_t)o;

	if (o->kind != TREE_NEST || o->refs > 1) {
		object_unref(o);
		return;
	}
	tree_discard(garbage, nest->tree);
	free(nest);
}

bool tree_collect(struct tree **garbage, size_t budget)
{
	for (size_t released = 0; *garbage && released < budget;) {
		struct tree *t = *garbage;

		*garbage = t->next_garbage;
		for (unsigned i = 0; i < t->n; i++) {
			if (t->leaf)
				entry_discard(garbage, t->entries[i].object);
			else
				tree_discard(garbage, tree_children(t)[i]);
		}
		released += t->n;
		free(t);
	}
	return *garbage != NULL;
}

void tree_unref(struct tree *t)
{
	struct tree *garbage = NULL;

	tree_discard(&garbage, t);
	(void)tree_collect(&garbage, SIZE_MAX);
}

static void entry_unref(const struct object *o)
{
	struct tree *garbage = NULL;

	entry_discard(&garbage, o);
	if (garbage)
		(void)tree_collect(&garbage, SIZE_MAX);
}

/* ---- Searching ---- */

uint64_t tree_text_rank(const char *text)
{
	uint64_t rank = 0;

#pragma GCC unroll 8
	for (unsigned i = 0; i < sizeof rank; i++) {
		if (!text[i])
			break;
		rank |= (uint64_t)(unsigned char)text[i] << (56 - 8 * i);
	}
	return rank;
}

/* Compares an entry with a key. The result is that of a tree_match. */
static inline int entry_side(const struct tree_entry *e, const struct tree_key *key)
{
	if (key->ranked && e->rank != key->rank)
		return e->rank < key->rank ? -1 : 1;
	return key->match(e->object, key->key);
}

/* Where a key belongs in a node. */
struct tree_place {
	unsigned before; /* the number of entries that precede the matches */
	bool matches;    /* the entry after those is a match */
};

static inline struct tree_place tree_search(const struct tree *t, const struct tree_key *key)
{
	struct tree_place place = {0};
	unsigned end = t->n;

	if (key->ranked) {
		place.before = tree_ranks_below(t, key->rank);
		if (place.before == end || t->entries[place.before].rank != key->rank)
			return place;
		if (place.before + 1 == end || t->entries[place.before + 1].rank != key->rank)
			end = place.before + 1;
	}
	while (place.before < end) {
		unsigned middle = (place.before + end) / 2;
		int side = entry_side(&t->entries[middle], key);

		if (side < 0) {
			place.before = middle + 1;
		} else {
			end = middle;
			place.matches = side == 0;
		}
	}
	return place;
}

/* Returns the child of a branch that holds the key's only match, or would hold it. */
static unsigned place_child(struct tree_place place)
{
	return place.matches || place.before == 0 ? place.before : place.before - 1;
}

const struct object *tree_find(const struct tree *t, const struct tree_key *key)
{
	const struct object *found = NULL;

	while (t) {
		struct tree_place place = tree_search(t, key);

		if (place.matches)
			found = t->entries[place.before].object;
		t = t->leaf || place.before == 0 ? NULL : child_fetch(t, place.before - 1);
	}
	return found;
}

struct object *tree_find_unshared(struct tree *t, const struct tree_key *key)
{
	struct tree_place place;
	struct object *o;

	while (t && t->refs == 1 && !t->leaf)
		t = child_fetch(t, place_child(tree_search(t, key)));
	if (!t || t->refs > 1)
		return NULL;
	place = tree_search(t, key);
	o = place.matches ? (struct object *)(uintptr_t)t->entries[place.before].object : NULL;
	return o && o->refs == 1 ? o : NULL;
}

/* Returns the number of objects below the node's entries from `from` up to `to`. */
static unsigned entries_size(const struct tree *t, unsigned from, unsigned to)
{
	unsigned size = 0;

	if (t->leaf)
		return to - from;
	for (unsigned i = from; i < to; i++)
		size += tree_children(t)[i]->size;
	return size;
}

/* Counts the objects that precede the matches. */
static size_t count_before(const struct tree *t, const struct tree_key *key)
{
	size_t n = 0;

	while (t) {
		unsigned before = tree_search(t, key).before;

		if (t->leaf || before == 0)
			return n + before;
		n += entries_size(t, 0, before - 1);
		t = tree_children(t)[before - 1];
	}
	return n;
}

/* A match for the objects that follow all matches of another key. */
static int match_later(const struct object *o, const void *arg)
{
	const struct tree_key *key = arg;

	return key->match(o, key->key) > 0 ? 1 : -1;
}

size_t tree_count(const struct tree *t, const struct tree_key *key)
{
	const struct tree_key later = {match_later, key, key->ranked, key->rank};

	return count_before(t, &later) - count_before(t, key);
}

/* ---- Changing ---- */

/* Opens a gap of `n` entries at index `at` of an owned node. */
static void entries_open(struct tree *t, unsigned at, unsigned n)
{
	memmove(t->entries + at + n, t->entries + at, (t->n - at) * sizeof *t->entries);
	if (!t->leaf)
		memmove(tree_children(t) + at + n, tree_children(t) + at,
			(t->n - at) * sizeof(struct tree *));
	t->n += n;
}

/* Takes `n` entries at index `at` out of an owned node, without releasing them. */
static void entries_close(struct tree *t, unsigned at, unsigned n)
{
	t->n -= n;
	memmove(t->entries + at, t->entries + at + n, (t->n - at) * sizeof *t->entries);
	if (!t->leaf)
		memmove(tree_children(t) + at, tree_children(t) + at + n,
			(t->n - at) * sizeof(struct tree *));
}

/* Moves `n` entries between two owned nodes of the same level. */
static void entries_move(struct tree *to, unsigned to_at, struct tree *from, unsigned from_at,
			 unsigned n)
{
	unsigned size = entries_size(from, from_at, from_at + n);

	entries_open(to, to_at, n);
	memcpy(to->entries + to_at, from->entries + from_at, n * sizeof *to->entries);
	if (!to->leaf)
		memcpy(tree_children(to) + to_at, tree_children(from) + from_at,
		       n * sizeof(struct tree *));
	entries_close(from, from_at, n);
	to->size += size;
	from->size -= size;
}

static void child_insert(struct tree *t, unsigned at, struct tree *child)
{
	entries_open(t, at, 1);
	t->entries[at] = child->entries[0];
	tree_children(t)[at] = child;
}

/* Moves the second half of a full, owned child into a new child. */
static void child_split(struct tree *t, unsigned i)
{
	struct tree *child = tree_children(t)[i];
	struct tree *right = tree_node_new(child->leaf, TREE_WIDTH);

	entries_move(right, 0, child, TREE_WIDTH / 2, TREE_WIDTH / 2);
	child_insert(t, i + 1, right);
}

/* Merges the children `i` and `i + 1`, or evens them out if they do not fit into one node. */
static void children_even(struct tree *t, unsigned i)
{
	struct tree *left = child_own(t, i), *right = child_own(t, i + 1);
	unsigned n = left->n + right->n;

	if (n < TREE_WIDTH) {
		entries_move(left, left->n, right, 0, right->n);
		entries_close(t, i + 1, 1);
		free(right);
		return;
	}
	if (left->n < n / 2)
		entries_move(left, left->n, right, 0, n / 2 - left->n);
	else
		entries_move(right, 0, left, n / 2, left->n - n / 2);
	t->entries[i + 1] = right->entries[0];
}

/* The search key for the object that equals another one. */
struct tree_equal {
	struct tree_key key;
	const struct tree_order *order;
	const struct object *object;
};

static int match_equal(const struct object *o, const void *arg)
{
	const struct tree_equal *equal = arg;

	return o == equal->object ? 0 : equal->order->compare(o, equal->object);
}

static void equal_init(struct tree_equal *ret, const struct tree_order *order,
		       const struct object *o)
{
	*ret = (struct tree_equal){
		{match_equal, ret, true, order->rank ? order->rank(o) : 0}, order, o};
}

/* Puts the object below an owned node, which may become full. Returns the one it replaced. */
static const struct object *tree_node_put(struct tree *t, const struct tree_equal *equal)
{
	struct tree_place place = tree_search(t, &equal->key);
	const struct object *old = NULL;

	if (t->leaf) {
		if (place.matches)
			old = t->entries[place.before].object;
		else
			entries_open(t, place.before, 1);
		t->entries[place.before] =
			(struct tree_entry){equal->key.rank, object_ref(equal->object)};
	} else {
		unsigned i = place_child(place);
		struct tree *child = child_own(t, i);

		old = tree_node_put(child, equal);
		t->entries[i] = child->entries[0];
		if (child->n == TREE_WIDTH)
			child_split(t, i);
	}
	t->size += !old;
	return old;
}

/* Returns the owned root, with space for another entry. */
static struct tree *root_own(struct tree *t)
{
	if (!t)
		return tree_node_new(true, 2);
	t = tree_own(t);
	if (t->n < t->capacity)
		return t;
	t->capacity *= 2;
	return xrealloc(t, tree_node_bytes(true, t->capacity));
}

struct tree *tree_put(struct tree *t, const struct tree_order *order, const struct object *o)
{
	const struct object *old;
	struct tree_equal equal;
	struct tree *root;

	equal_init(&equal, order, o);
	t = root_own(t);
	old = tree_node_put(t, &equal);
	if (old)
		entry_unref(old);
	if (t->n < TREE_WIDTH)
		return t;
	root = tree_node_new(false, TREE_WIDTH);
	root->size = t->size;
	child_insert(root, 0, t);
	child_split(root, 0);
	return root;
}

/* Takes the object out from below an owned node. Returns it with its reference, or NULL. */
static const struct object *tree_node_remove(struct tree *t, const struct tree_equal *equal)
{
	struct tree_place place = tree_search(t, &equal->key);
	const struct object *old = NULL;

	if (!t->leaf) {
		unsigned i = place_child(place);
		struct tree *child = child_own(t, i);

		old = tree_node_remove(child, equal);
		t->entries[i] = child->entries[0];
		if (child->n < TREE_WIDTH_MIN)
			children_even(t, i > 0 ? i - 1 : 0);
	} else if (place.matches) {
		old = t->entries[place.before].object;
		entries_close(t, place.before, 1);
	}
	t->size -= old != NULL;
	return old;
}

struct tree *tree_remove(struct tree *t, const struct tree_order *order, const struct object *o)
{
	const struct object *old;
	struct tree_equal equal;
	struct tree *root;

	if (!t)
		return NULL;
	equal_init(&equal, order, o);
	t = tree_own(t);
	old = tree_node_remove(t, &equal);
	if (old)
		entry_unref(old);
	if (t->n > (t->leaf ? 0 : 1))
		return t;
	root = t->leaf ? NULL : tree_children(t)[0];
	free(t);
	return root;
}

/* ---- Iterating ---- */

static void walk_push(struct tree_walk *w, const struct tree *t, unsigned next)
{
	assert(w->depth < TREE_DEPTH);
	w->path[w->depth] = t;
	w->next[w->depth++] = (uint8_t)next;
}

void tree_walk_start(struct tree_walk *w, const struct tree *t, const struct tree_key *key)
{
	w->depth = w->nest_depth = 0;
	w->key = key ? *key : (struct tree_key){0};
	while (t) {
		unsigned before = key ? tree_search(t, key).before : 0;

		walk_push(w, t, before);
		t = t->leaf || before == 0 ? NULL : child_fetch(t, before - 1);
	}
}

const struct object *tree_walk_next_entry(struct tree_walk *w)
{
	while (w->depth > 0) {
		const struct tree *t = w->path[w->depth - 1];
		unsigned i = w->next[w->depth - 1]++;

		if (i == t->n) {
			if (--w->depth == w->nest_depth)
				w->nest_depth = 0;
		} else if (!t->leaf) {
			walk_push(w, child_fetch(t, i), 0);
		} else if (!w->nest_depth && w->key.match &&
			   entry_side(&t->entries[i], &w->key) > 0) {
			w->depth = 0;
		} else {
			if (i + WALK_AHEAD < t->n)
				__builtin_prefetch(t->entries[i + WALK_AHEAD].object);
			return t->entries[i].object;
		}
	}
	return NULL;
}

const struct object *tree_walk_next(struct tree_walk *w)
{
	const struct object *o;

	while ((o = tree_walk_next_entry(w)) && o->kind == TREE_NEST) {
		const struct tree *nested = ((const struct tree_nest *)o)->tree;

		if (nested) {
			w->nest_depth = w->depth;
			walk_push(w, nested, 0);
		}
	}
	return o;
}
