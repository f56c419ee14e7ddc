/*
 * The tree of terms, and searches in it. See store_index.h.
 *
 * An entry holds a term and an object's ID, not the object. So an update touches the tree only for
 * the terms that it adds or removes, and most updates have none.
 */
#include "manager/store/store_index.h"

#include <string.h>

#include "base/mem.h"
#include "manager/store/store_impl.h"
#include "manager/store/store_terms.h"

#define KEY_TEXT 2 /* offset of the text in a key, after the kind and the index */

/* An entry is one allocation of KIND_NONE. The ID follows the key. */
struct term_entry {
	struct object o;
	uint8_t n; /* bytes of the key, at least eight */
	uint8_t key[];
};

static int keys_compare(const uint8_t *a, size_t n_a, const uint8_t *b, size_t n_b)
{
	int by_bytes = memcmp(a, b, MIN_OF(n_a, n_b));

	return by_bytes ? by_bytes : (n_a > n_b) - (n_a < n_b);
}

static uint64_t key_rank(const uint8_t *key)
{
	uint64_t rank = 0;

	for (size_t i = 0; i < sizeof rank; i++)
		rank = rank << 8 | key[i];
	return rank;
}

static int term_entry_compare(const struct object *a, const struct object *b)
{
	const struct term_entry *x = (const void *)a, *y = (const void *)b;
	int by_key = keys_compare(x->key, x->n, y->key, y->n);

	return by_key ? by_key : strcmp(a->id, b->id);
}

static uint64_t term_entry_rank(const struct object *o)
{
	return key_rank(((const struct term_entry *)o)->key);
}

static const struct tree_order order_term = {term_entry_compare, term_entry_rank};

/* ---- Updating ---- */

static void term_set(struct tree **tree, const struct store_range *term, const char *id, bool add)
{
	size_t n = term->bits / 8, id_size = strlen(id) + 1;
	struct term_entry *e = xmalloc(sizeof *e + n + id_size);

	e->o = (struct object){.refs = 1, .id = memcpy(e->key + n, id, id_size)};
	e->n = (uint8_t)n;
	memcpy(e->key, term->key, n);
	*tree = add ? tree_put(*tree, &order_term, &e->o) : tree_remove(*tree, &order_term, &e->o);
	object_unref(&e->o);
}

static int term_compare(const void *a, const void *b)
{
	const struct store_range *x = a, *y = b;

	return keys_compare(x->key, x->bits / 8, y->key, y->bits / 8);
}

static bool terms_equal(const struct store_terms *a, const struct store_terms *b)
{
	for (size_t i = 0; a->n == b->n && i < a->n; i++)
		if (term_compare(&a->v[i], &b->v[i]) != 0)
			return false;
	return a->n == b->n;
}

static void terms_sort(struct store_terms *terms)
{
	if (terms->n > 1)
		qsort(terms->v, terms->n, sizeof *terms->v, term_compare);
}

/* Adds or removes the terms of `terms` that `except` lacks. Both are sorted. */
static void terms_set(struct tree **tree, const struct store_terms *terms,
		      const struct store_terms *except, const char *id, bool add)
{
	size_t k = 0;

	for (size_t i = 0; i < terms->n; i++) {
		const struct store_range *term = &terms->v[i];

		if (i > 0 && term_compare(term - 1, term) == 0)
			continue;
		while (k < except->n && term_compare(&except->v[k], term) < 0)
			k++;
		if (k == except->n || term_compare(&except->v[k], term) != 0)
			term_set(tree, term, id, add);
	}
}

void store_terms_put(struct tree **tree, const struct object *old, const struct object *cur)
{
	const struct object *o = old ? old : cur;
	struct store_terms had = {0}, has = {0};

	if (o->kind == KIND_TASK)
		return;
	store_terms_of(old, &had);
	store_terms_of(cur, &has);
	if (!terms_equal(&had, &has)) {
		terms_sort(&had);
		terms_sort(&has);
		terms_set(tree, &had, &has, o->id, false);
		terms_set(tree, &has, &had, o->id, true);
	}
	free(had.v);
	free(has.v);
}

/* ---- Searching ---- */

static int match_term(const struct object *o, const void *key)
{
	const struct term_entry *e = (const void *)o;
	const struct store_range *r = key;
	size_t whole = r->bits / 8;
	unsigned rest = r->bits % 8;
	int by_bytes = keys_compare(e->key, MIN_OF(e->n, whole), r->key, whole);

	if (by_bytes || !rest)
		return by_bytes;
	return e->n == whole ? -1 : (e->key[whole] >> (8 - rest)) - (r->key[whole] >> (8 - rest));
}

static int text_match(const char *text, const struct store_range *r)
{
	return strncmp(text, (const char *)r->key + KEY_TEXT, r->bits / 8 - KEY_TEXT);
}

static int match_id_range(const struct object *o, const void *key)
{
	return text_match(o->id, key);
}

static int match_name_range(const struct object *o, const void *key)
{
	const struct store_range *r = key;

	return o->kind != r->kind ? (int)o->kind - (int)r->kind : text_match(object_name(o), r);
}

/* Returns the tree that has the range, and sets the key for it. */
static const struct tree *range_tree(const struct store *s, const struct store_range *r,
				     struct tree_key *ret)
{
	if (r->index == INDEX_ID) {
		*ret = (struct tree_key){.match = match_id_range, .key = r};
		return store_roots_of(s, r->kind)->kinds[r->kind];
	}
	if (r->index == INDEX_NAME && r->kind != KIND_NODE) {
		*ret = (struct tree_key){.match = match_name_range, .key = r};
		return store_roots_shared(s)->names;
	}
	*ret = (struct tree_key){
		.match = match_term, .key = r, .ranked = r->bits >= 64, .rank = key_rank(r->key)};
	return store_roots_shared(s)->terms;
}

size_t store_range_count(const struct store *s, const struct store_range *r)
{
	struct tree_key key;
	const struct tree *tree = range_tree(s, r, &key);

	return tree_count(tree, &key);
}

void store_search_start(struct store_search *w, const struct store *s, struct store_range r)
{
	struct tree_key key;
	const struct tree *tree;

	w->store = s;
	w->range = r;
	tree = range_tree(s, &w->range, &key);
	tree_walk_start(&w->tree, tree, &key);
}

const void *store_search_next(struct store_search *w)
{
	const struct object *o = tree_walk_next(&w->tree);

	return o && o->kind == KIND_NONE ? store_get(w->store, w->range.kind, o->id) : o;
}
