/*
 * stack plan, and the check before a deploy that the plan still holds.
 */
#include <string.h>

#include "base/mem.h"
#include "cli/call.h"
#include "cli/service/plan.h"
#include "cli/stack/stack.h"
#include "model/wire/plan.h"

/* The stack's services that its files no longer have. */
static void removed_fill(const struct stack *s, const struct list_service_view *all,
			 struct strs *ret)
{
	LIST_EACH (v, &all->list) {
		bool kept = false;

		LIST_EACH (spec, &s->services)
			kept |= v->s.spec.name && strcmp(spec->name, v->s.spec.name) == 0;
		if (!kept)
			strs_add(ret, v->s.o.id);
	}
}

int stack_plan(struct cli *c, const struct flags *f, struct stack *s, struct err *e)
{
	struct list_service_view all = {0};
	struct plan_wish wish = {0}; /* services and networks are lent */
	auto_buf path = CALL_PATH;
	auto_buf body = BUF_INIT(0);
	int rc = stack_get(c, "services", s->name, &list_service_view_table, &all, e);

	STRS_EACH (name, &s->external_networks)
		rc = rc < 0 ? rc : stack_external_check(c, name, e);
	LIST_EACH (spec, &s->services)
		if (stack_service_find(&all, spec->name))
			stack_service_keep(spec, stack_service_find(&all, spec->name));
	wish.services.v = s->services.v;
	wish.services.n = s->services.n;
	wish.networks.v = s->networks.v;
	wish.networks.n = s->networks.n;
	LIST_EACH (b, &s->secrets)
		strs_add(&wish.secrets, b->name);
	LIST_EACH (b, &s->configs)
		strs_add(&wish.configs, b->name);
	if (flag_true(f, "prune"))
		removed_fill(s, &all, &wish.remove);
	path_add(&path, "/plan");
	if (rc == 0)
		rc = call_body(&plan_wish_table, &wish, &body, e);
	if (rc == 0)
		rc = plan_show(c, f, buf_text(&path), &body, "shoal stack deploy", e);
	strs_done(&wish.secrets);
	strs_done(&wish.configs);
	strs_done(&wish.remove);
	table_done(&list_service_view_table, &all);
	return rc;
}

int stack_plan_check(struct cli *c, const struct flags *f, const struct stack *s, struct err *e)
{
	struct plan_check_wish check = {.index = (uint64_t)flag_get(f, "check-index")->number};
	struct list_service_view all = {0};
	auto_buf path = CALL_PATH;
	auto_buf body = BUF_INIT(0);
	int rc = stack_get(c, "services", s->name, &list_service_view_table, &all, e);

	LIST_EACH (spec, &s->services)
		strs_add(&check.services, spec->name);
	if (flag_true(f, "prune"))
		removed_fill(s, &all, &check.services);
	path_add(&path, "/plan/check");
	if (rc == 0)
		rc = call_body(&plan_check_wish_table, &check, &body, e);
	if (rc == 0)
		rc = call_do(c, "POST", buf_text(&path), &body, e);
	table_done(&plan_check_wish_table, &check);
	table_done(&list_service_view_table, &all);
	return rc;
}
