/*
 * What a stack's rollback returns to. See control_stack_impl.h.
 *
 * The target is a stored version. A good version may still have the spec of a service that had
 * failed before it, so a rollback treats some services differently. It spares a service by leaving
 * it as it is, or substitutes the service's own last good version for the target's spec.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "manager/access/access.h"
#include "manager/control/stack/control_stack_impl.h"
#include "manager/control/update/control_history.h"
#include "manager/rules/stack/stack_amendment.h"
#include "manager/rules/update/service_history.h"
#include "manager/rules/update/service_images.h"
#include "manager/rules/update/service_targets.h"
#include "model/swarm/access/grant.h"
#include "model/swarm/update/deployment.h"

/* Returns the latest replaced version of the service that was good in this stack, or NULL. */
static const struct service_version *substitute_find(const struct stack_change *x, const char *name)
{
	const struct service *s = stack_service_before(x, name);
	const struct service_version *v = s ? service_version_good(x->control->view, s) : NULL;

	return v && v->spec->task.container &&
			       str_same(strmap_get(&v->spec->labels, LABEL_STACK), x->request->name)
		       ? v
		       : NULL;
}

/* ---- Finding the target ---- */

/* Returns whether `good` has each service that `failed` has left alone, with the same spec. */
static bool unchanged_services_match(const struct stack_change *x,
				     const struct stack_version *failed,
				     const struct stack_version *good)
{
	const struct store *view = x->control->view;
	const char *stack = x->request->name;

	LIST_EACH (spec, &failed->content.services) {
		const struct service_spec *had;
		struct image_pins pins, had_pins; /* borrowed */

		if (stack_version_has_changed(view, stack, failed, spec->name))
			continue;
		had = stack_version_spec(good, spec->name);
		if (!had || !service_version_specs_equal(had, spec))
			return false;
		pins = stack_version_pins(view, stack, failed, spec);
		had_pins = stack_version_pins(view, stack, good, had);
		if (image_pins_differ(&pins, &had_pins))
			return false;
	}
	return true;
}

/* Returns whether undoing `failed` removes one of its services, or gives it a good version. */
static bool undoing_helps(const struct stack_change *x, const struct stack_version *failed,
			  const struct stack_version *previous)
{
	const struct store *view = x->control->view;
	struct stack_conclusion c;
	bool ret = false;

	stack_version_conclude(view, x->request->name, previous, NULL, &c);
	LIST_EACH (spec, &failed->content.services)
		ret = ret ||
		      (stack_version_has_changed(view, x->request->name, failed, spec->name) &&
		       (!stack_version_spec(previous, spec->name) ||
			stack_service_was_good(&c, spec->name) || substitute_find(x, spec->name)));
	table_done(&stack_conclusion_table, &c);
	return ret;
}

/*
 * Finds the target of a rollback on failure, which undoes only the deployment that asked for it.
 * That is the last good version, unless it differs in a service that the deployment has left alone.
 * The stack then keeps the services that it had just before.
 */
static int guard_target_find(struct stack_change *x, struct err *e)
{
	const struct store *view = x->control->view;
	const char *stack = x->request->name;
	const struct stack_record *record = store_stack(view, stack);
	const struct stack_version *v = stack_version_find(view, stack, 0), *previous, *good;

	if (!record || !record->guard || record->o.version.index != x->request->guarded ||
	    stack_version_result(view, stack, v) < STACK_FAILED)
		return err_set(e, -ESTALE, "stack %s has changed meanwhile", stack);
	if (stack_tasks_have_drifted(view, stack, v))
		return err_set(e, -ENOENT, "another client has updated its services since");
	previous = stack_version_before(view, stack, v->number);
	good = stack_good_version(view, stack, previous);
	if (good)
		x->target = unchanged_services_match(x, v, good) ? good : previous;
	else if (previous && v->unchanged.n && undoing_helps(x, v, previous))
		x->target = previous;
	return x->target ? 0 : err_set(e, -ENOENT, "no earlier version has succeeded");
}

int stack_target_find(struct stack_change *x, struct err *e)
{
	const struct stack_request *r = x->request;
	const struct store *view = x->control->view;
	const struct stack_record *record = store_stack(view, r->name);
	bool amended;

	if (r->guarded)
		return guard_target_find(x, e);
	x->target = r->to_version ? stack_version_find(view, r->name, r->to_version)
				  : stack_rollback_target(view, r->name, &x->rollback.repeated);
	if (x->target)
		return 0;
	amended = stack_is_amended(view, r->name);
	if (!record || (!r->to_version && record->oldest == record->current && !amended))
		return err_set(e, -ENOENT, "cannot roll back stack %s: it has no earlier version",
			       r->name);
	if (!r->to_version)
		return err_set(
			e, -ENOENT,
			"cannot roll back stack %s: none of its earlier versions has succeeded; "
			"to deploy one anyway, name it from `shoal stack history %s` with --to",
			r->name, r->name);
	if (amended && r->to_version == record->current + 1)
		return err_set(e, -ENOENT,
			       "cannot roll back stack %s to version %" PRIu64
			       ": its services already have that version",
			       r->name, r->to_version);
	return err_set(e, -ENOENT,
		       "cannot roll back stack %s to version %" PRIu64
		       ": the swarm has versions %" PRIu64 " to %" PRIu64 "%s",
		       r->name, r->to_version, record->oldest, record->current + amended,
		       stack_version_before(view, r->name, record->oldest)
			       ? ", and the last good one"
			       : "");
}

/* ---- Composing the content ---- */

enum service_fate { FATE_RESTORED, FATE_SPARED, FATE_SUBSTITUTED };

/* Decides what becomes of the target's service `spec`. `c` is the target's conclusion. */
static enum service_fate service_fate(const struct stack_change *x,
				      const struct stack_conclusion *c,
				      const struct service_spec *spec)
{
	const struct store *view = x->control->view;
	const char *stack = x->request->name;
	const struct stack_version *current = stack_version_find(view, stack, 0);
	const struct service *s = stack_service_before(x, spec->name);
	bool guarded = x->request->guarded, named = x->request->to_version || x->rollback.repeated;

	if (!s)
		return FATE_RESTORED;
	if (guarded && !stack_version_has_changed(view, stack, current, spec->name))
		return FATE_SPARED;
	if (stack_service_was_good(c, spec->name) ||
	    (s->spec.mode.replicated && !service_replicas(&s->spec)))
		return FATE_RESTORED;
	/*
	 * The service had not succeeded in the target version, so a rollback normally avoids the
	 * spec that it had there. But a user who names the version, by its number or by repeating
	 * the rollback, wants the changes that this version made. So if the version changed this
	 * service, its spec is restored although it has failed.
	 */
	if (named && stack_version_has_changed(view, stack, x->target, spec->name))
		return FATE_RESTORED;
	/* An update that waits for a dependency would begin once that is restored. */
	if (!guarded && !service_is_held(s) &&
	    stack_service_runs_version(view, stack, x->target, spec))
		return FATE_SPARED;
	if (substitute_find(x, spec->name))
		return FATE_SUBSTITUTED;
	return named ? FATE_RESTORED : FATE_SPARED;
}

/* Replaces `spec` with the service's spec as it is. Returns whether they differ. */
static bool service_spare(struct stack_change *x, const struct stack_conclusion *c,
			  struct service_spec *spec)
{
	const struct service *s = stack_service_before(x, spec->name);
	bool differs = !stack_service_has_spec(x->control->view, &s->spec, spec);

	if (differs && !stack_service_was_good(c, spec->name))
		stack_note_add(x, KIND_SERVICE, spec->name, NULL, 0,
			       "service %s had not succeeded in version %" PRIu64
			       " of the stack, so it stays as it is",
			       spec->name, x->target->number);
	strmap_set(&x->rollback.spared, spec->name, "");
	table_done(&service_spec_table, spec);
	stack_service_declared(x->control->view, s, spec);
	return differs;
}

/* Replaces `spec`, apart from its scale, with that of the service's last good version. */
static void service_substitute(struct stack_change *x, struct service_spec *spec)
{
	const struct service_version *good = substitute_find(x, spec->name);
	struct service was = {.spec = *good->spec}; /* shallow copy */
	struct service_spec declared;

	stack_note_add(x, KIND_SERVICE, spec->name, NULL, 0,
		       "service %s had not succeeded in version %" PRIu64
		       " of the stack, so it returns to the last settings that did",
		       spec->name, x->target->number);
	strmap_set(&x->rollback.substituted, spec->name, "");
	was.spec.mode = spec->mode;
	stack_service_declared(x->control->view, &was, &declared);
	table_done(&service_spec_table, spec);
	*spec = declared;
}

/* Fills x->rollback. The target's source is dropped if it does not describe the result. */
static void content_compose(struct stack_change *x, const struct stack_conclusion *c)
{
	struct stack_content *content = &x->rollback.content;
	bool differs = false;

	table_copy(&stack_content_table, content, &x->target->content);
	LIST_EACH (spec, &content->services) {
		enum service_fate fate = service_fate(x, c, spec);

		if (fate == FATE_SPARED)
			differs |= service_spare(x, c, spec);
		if (fate == FATE_SUBSTITUTED)
			service_substitute(x, spec);
		if (!x->rollback.lost_secret)
			x->rollback.lost_secret = control_secret_lost(x->control->view, spec);
	}
	if (differs || x->rollback.substituted.n) {
		free(content->source.p);
		content->source = (struct bytes){0};
	}
}

/* Returns whether a service or config of `v` contains the secret's value, less a final newline. */
static bool version_has_value(const struct stack_version *v, const struct secret *secret)
{
	const struct bytes *data = &secret->spec.data;
	struct stack_content content = v->content; /* shallow copy */
	auto_buf bytes = BUF_INIT(SIZE_MAX / 2);   /* the version's size bounds it */
	size_t n = data->n;

	while (n && data->p[n - 1] <= ' ')
		n--;
	content.source = (struct bytes){0};
	return tlv_write(&stack_content_table, &content, &bytes) == 0 && n &&
	       memmem(bytes.p, bytes.len, data->p, n);
}

/*
 * Reports the secrets of a followed stack's variables that have been rotated since the target. If
 * the specs contain such a value, a rollback cannot keep it.
 */
static void variables_check(struct stack_change *x)
{
	const struct store *view = x->control->view;
	const char *stack = x->request->name;
	const struct stack_follow *f = store_follow(view, stack);

	if (!f || (x->target->commit && !x->target->commit->secrets))
		return;
	LIST_EACH (v, &f->spec.secret_variables) {
		const struct secret *s =
			(const struct secret *)store_named(view, KIND_SECRET, v->value);
		bool loses;

		if (!s || s->o.version.index <= stack_version_index(x->target))
			continue;
		loses = !x->rollback.restores_secrets &&
			access_sees(x->control->token, view, &s->o) &&
			version_has_value(stack_version_deployed(view, stack), s) &&
			!version_has_value(x->target, s);
		stack_note_add(
			x, KIND_STACK, stack, NULL, loses ? -EINVAL : 0,
			"secret %s has changed since that version, whose services keep their "
			"earlier value of the variable %s, if they had one; %s",
			v->value, v->key,
			!loses ? "if that is no longer valid, revert the commits instead"
			: x->rollback.lost_secret
				? "revert the commits instead"
				: "revert the commits instead, or pass --restore-secrets");
	}
}

void stack_target_take(struct stack_change *x)
{
	const struct stack_version *v = x->target;
	const char *stack = x->request->name;
	bool current = v == stack_version_find(x->control->view, stack, 0);
	struct stack_conclusion c;

	stack_version_conclude(x->control->view, stack, v, NULL, &c);
	content_compose(x, &c);
	variables_check(x);
	x->content = &x->rollback.content;
	routes_target_init(&x->rollback.routes, x->content, x->view);
	x->result->restores = current && v->restores ? v->restores : v->number;
	if (x->request->to_version && c.result >= STACK_FAILED)
		stack_note_add(x, KIND_STACK, stack, NULL, 0,
			       "version %" PRIu64
			       " of stack %s has failed or was rolled back before",
			       v->number, stack);
	table_done(&stack_conclusion_table, &c);
}

void stack_target_check(struct stack_change *x)
{
	const struct store *view = x->control->view;
	const struct stack_rollback *r = &x->rollback;
	const char *stack = x->request->name;
	uint64_t number = x->result->restores;
	bool idle = !x->result->changed;
	const struct stack_version *current = stack_version_find(view, stack, 0);
	/* A repeat may wait for the first, or undo a deployment whose services have gone back. */
	bool refused = idle && (x->target == current || current->restores) &&
		       stack_version_result(view, stack, current) != STACK_PROGRESSING;

	if (!x->request->to_version && stack_version_result(view, stack, current) <= STACK_UNKNOWN)
		stack_volumes_check(x);
	if (r->lost_secret && (r->restores_secrets || (idle && !r->repeated)))
		stack_note_add(x, KIND_STACK, stack, NULL, -EINVAL,
			       "cannot roll back stack %s to version %" PRIu64
			       ": " ROLLBACK_SECRET_LOST,
			       stack, number, r->lost_secret);
	else if (r->keeps_secret && idle && !r->repeated)
		stack_note_add(x, KIND_STACK, stack, NULL, -EINVAL,
			       "cannot roll back stack %s to version %" PRIu64
			       ": " ROLLBACK_ONLY_SECRETS "`shoal stack rollback --to %" PRIu64
			       " --restore-secrets %s`",
			       stack, number, x->target->number, stack);
	else if (r->repeated)
		stack_note_add(
			x, KIND_STACK, stack, NULL, refused ? -EINVAL : 0,
			"stack %s has already been rolled back to version %" PRIu64
			"%s; to go to another, name it from `shoal stack history %s` with --to",
			stack, number, refused ? ", so nothing was changed" : "", stack);
}

void stack_target_done(struct stack_change *x)
{
	routes_target_done(&x->rollback.routes);
	table_done(&stack_content_table, &x->rollback.content);
	strmap_done(&x->rollback.spared);
	strmap_done(&x->rollback.substituted);
}

struct image_pins stack_target_pins(const struct stack_change *x, const struct service_spec *spec)
{
	if (strmap_get(&x->rollback.spared, spec->name))
		return (struct image_pins){0}; /* It keeps its own. */
	if (strmap_get(&x->rollback.substituted, spec->name))
		return substitute_find(x, spec->name)->images;
	return stack_version_pins(x->control->view, x->request->name, x->target, spec);
}

/* Returns whether the service would serve a restricted path of another one with its routes. */
static bool routes_need_restrictions(const struct stack_change *x, const struct service_spec *spec)
{
	struct service_spec copy = {.name = spec->name};
	bool same;

	LIST_EACH (l, &spec->labels)
		strmap_set(&copy.labels, l->key, l->value);
	route_restrictions_keep(x->control->view, &x->rollback.routes, &copy);
	same = route_labels_equal(&copy.labels, &spec->labels);
	strmap_done(&copy.labels);
	return !same;
}

bool stack_target_spares(struct stack_change *x, const struct service_spec *spec)
{
	const char *name = spec->name;

	if (!strmap_get(&x->rollback.spared, name) || routes_need_restrictions(x, spec))
		return false;
	if (update_is_paused(stack_service_before(x, name)->update_status))
		stack_note_add(
			x, KIND_SERVICE, name, NULL, 0,
			"the update of service %s has failed before and stays paused; to undo "
			"it too, run `shoal service rollback %s`",
			name, name);
	stack_part_commit(x, KIND_SERVICE, name, STACK_KEEP);
	return true;
}

void stack_target_pause_keep(const struct stack_change *x, const struct service *old,
			     struct service *s)
{
	if (!strmap_get(&x->rollback.spared, s->spec.name) || !service_is_paused(old) ||
	    s->template_version != old->template_version)
		return;
	s->update.number = old->update.number;
	s->update.total = old->update.total;
	s->update.failed = old->update.failed;
	table_free(&update_status_table, s->update_status);
	s->update_status = table_dup(&update_status_table, old->update_status);
	table_free(&deployment_table, s->deployment);
	s->deployment = table_dup(&deployment_table, old->deployment);
}
