/*
 * A service's `cap_add` and `cap_drop`.
 *
 * They are normalised as docker does it, so that redeploying a stack that docker deployed replaces
 * no tasks.
 */
#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "model/compose/stack_impl.h"

#define MAKER(data) ((struct service_maker *)(data))

/* Reads a sorted set of names: "net_admin" becomes CAP_NET_ADMIN, and ALL replaces all others. */
static void caps_read(struct compose_project *p, const struct compose_node *n, struct strs *ret)
{
	struct strs texts = {0};

	compose_strs(p, n, &texts);
	STRS_EACH (text, &texts) {
		auto_free char *name = NULL;

		for (char *c = text; *c; c++)
			*c = (char)toupper((unsigned char)*c);
		name = strcmp(text, "ALL") == 0 || strncmp(text, "CAP_", 4) == 0
			       ? xstrdup(text)
			       : xasprintf("CAP_%s", text);
		if (!strs_has(ret, name))
			strs_add(ret, name);
	}
	strs_done(&texts);
	if (strs_has(ret, "ALL")) {
		strs_done(ret);
		strs_add(ret, "ALL");
	}
	if (ret->n)
		qsort(ret->v, ret->n, sizeof *ret->v, str_order);
}

void stack_service_caps(struct compose_project *p, struct service_maker *m)
{
	struct container_spec *c = m->c;
	struct strs dropped = {0};

	caps_read(p, compose_get(m->node, "cap_add"), &c->cap_add);
	caps_read(p, compose_get(m->node, "cap_drop"), &dropped);
	STRS_EACH (name, &dropped)
		if (!strs_has(&c->cap_add, name)) /* cap_add takes precedence */
			strs_add(&c->cap_drop, name);
	strs_done(&dropped);
}
