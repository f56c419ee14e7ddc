/*
 * A sorted array of ports. See port_index.h.
 */
#include "model/allocation/port_index.h"

static int port_number_compare(const void *a, const void *b)
{
	const struct port_config *x = *(const struct port_config *const *)a;
	const struct port_config *y = *(const struct port_config *const *)b;

	if (x->published != y->published)
		return x->published < y->published ? -1 : 1;
	return (int)x->protocol - (int)y->protocol;
}

static int port_mode_compare(const void *a, const void *b)
{
	int by_number = port_number_compare(a, b);

	return by_number ? by_number
			 : (int)(*(const struct port_config *const *)a)->mode -
				   (int)(*(const struct port_config *const *)b)->mode;
}

struct port_index port_index_of(const struct port_config *ports, size_t n)
{
	struct port_index x = {.v = xcalloc(n + 1, sizeof(struct port_config *))};

	for (size_t i = 0; i < n; i++)
		if (ports[i].published)
			x.v[x.n++] = &ports[i];
	qsort(x.v, x.n, sizeof(struct port_config *), port_mode_compare);
	return x;
}

void port_index_done(struct port_index *x)
{
	free(x->v);
}

static const struct port_config *port_search(const struct port_index *x,
					     const struct port_config *key,
					     int (*compare)(const void *a, const void *b))
{
	const struct port_config *const *at =
		bsearch(&key, x->v, x->n, sizeof(struct port_config *), compare);

	return at ? *at : NULL;
}

const struct port_config *port_index_find(const struct port_index *x,
					  const struct port_config *like, enum publish_mode mode)
{
	const struct port_config key = {
		.protocol = like->protocol, .published = like->published, .mode = mode};

	return port_search(x, &key, port_mode_compare);
}

bool port_index_has(const struct port_index *x, enum port_protocol protocol, uint32_t published)
{
	const struct port_config key = {.protocol = protocol, .published = published};

	return port_search(x, &key, port_number_compare);
}

const struct port_config *port_index_duplicate(const struct port_index *x)
{
	for (size_t i = 1; i < x->n; i++)
		if (port_number_compare(&x->v[i - 1], &x->v[i]) == 0)
			return x->v[i];
	return NULL;
}
