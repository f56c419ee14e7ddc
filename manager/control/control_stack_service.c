/*
 * The services of a request for a whole stack: what a redeployment keeps, their references to
 * secrets and configs, and ports that move between them.
 */
#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/mem.h"
#include "manager/access/access.h"
#include "manager/control/control_login.h"
#include "manager/control/control_stack_impl.h"
#include "manager/rules/service_spec.h"
#include "model/service/verdict.h"

#define STACK_IMAGE_LABEL "com.docker.stack.image"

const struct service *stack_service_before(const struct stack_change *x, const char *name)
{
	const struct object *o = store_named(x->control->view, KIND_SERVICE, name);

	return o && strcmp(str_or_empty(stack_of_member(o)), x->request->name) == 0
		       ? (const struct service *)o
		       : NULL;
}

/* ---- What a redeployment keeps ---- */

/* Keeps the digest and platforms if the reference is the same, and was not resolved or rebuilt. */
static void stack_image_keep(const struct stack_change *x, const struct service *old,
			     struct task_spec *task)
{
	const char *written = strmap_get(&old->spec.labels, STACK_IMAGE_LABEL);
	const struct placement *from = old->spec.task.placement;
	struct placement placement = {0}, *replaced = task->placement;

	if (!written || strcmp(written, str_or_empty(task->container->image)) != 0 ||
	    strs_has(&x->request->built_images, written))
		return;
	str_set(&task->container->image, old->spec.task.container->image);
	if (replaced)
		placement = *replaced; /* shallow copy */
	placement.platforms.v = from ? from->platforms.v : NULL;
	placement.platforms.n = from ? from->platforms.n : 0;
	task->placement = table_dup(&placement_table, &placement);
	table_free(&placement_table, replaced);
}

static bool any_node_is_up(const char *node, void *data)
{
	return true;
}

static bool one_shot_has_failed(const struct store *view, const struct service *s)
{
	struct task *tasks = xcalloc(store_service_task_count(view, s->o.id) + 1, sizeof *tasks);
	struct verdict_input in = {
		.service = s, .tasks = tasks, .node_is_up = any_node_is_up, .now_ns = 1};
	struct verdict v = {0};
	const struct task *t;
	struct store_walk w;
	bool ret;

	for (store_walk_service_tasks(&w, view, s->o.id); (t = store_walk_next(&w));)
		tasks[in.n_tasks++] = *t; /* shallow copy */
	ret = verdict_take(&v, &in) == VERDICT_FAILED;
	verdict_done(&v);
	free(tasks);
	return ret;
}

/*
 * A one-shot that has failed runs again, since its dependents would wait forever. One that exists
 * as a replicated service stays one, because a mode cannot change.
 */
static void one_shot_keep(const struct stack_change *x, const struct service *old,
			  const struct service_spec *written, struct service_spec *spec)
{
	if (old->spec.mode.replicated_job)
		spec->task.force_update += one_shot_has_failed(x->view, old);
	if (!old->spec.mode.replicated || !spec->mode.replicated_job)
		return;
	table_done(&service_mode_table, &spec->mode);
	table_free(&update_config_table, spec->update);
	table_free(&update_config_table, spec->rollback);
	table_copy(&service_mode_table, &spec->mode, &written->mode);
	spec->update = table_dup(&update_config_table, written->update);
	spec->rollback = table_dup(&update_config_table, written->rollback);
}

/* Dependencies come first, so x->replaced already has them. */
static bool dependency_is_replaced(const struct stack_change *x, const char *service)
{
	LIST_EACH (r, &x->content->restarts)
		if (r->dependency && strcmp(str_or_empty(r->service), service) == 0 &&
		    strset_has(&x->replaced, r->dependency, strlen(r->dependency)))
			return true;
	return false;
}

/* Turns the part into an update of `old`. */
static void stack_update_prepare(const struct stack_change *x, const struct service *old,
				 struct control_request *part)
{
	struct service_spec *spec = part->service;

	part->op = CONTROL_SERVICE_UPDATE;
	part->id = old->o.id;
	part->version = old->o.version.index;
	part->no_rerun = true;
	spec->task.force_update =
		old->spec.task.force_update + dependency_is_replaced(x, spec->name);
	if (x->target) {
		part->auth_before =
			old->previous_spec &&
			!control_login_applies(x->control, old->spec.task.container,
					       spec->task.container) &&
			control_login_applies(x->control, old->previous_spec->task.container,
					      spec->task.container);
		return;
	}
	stack_image_keep(x, old, &spec->task);
	LIST_EACH (written, &x->request->one_shots)
		if (strcmp(str_or_empty(written->name), spec->name) == 0)
			one_shot_keep(x, old, written, spec);
}

/* Gives a service that a rollback creates again the latest credentials that it had. */
static void stack_login_restore(const struct stack_change *x, struct service_spec *spec)
{
	const struct stack_version *v = x->target;
	const struct bytes *login = NULL;

	while ((v = stack_version_find(x->control->view, x->request->name, v->number + 1))) {
		const struct container_spec *had = MAP_GET(&v->previous_logins, spec->name);

		if (had && control_login_applies(x->control, had, spec->task.container))
			login = &had->registry_auth;
	}
	if (login)
		spec->task.container->registry_auth =
			(struct bytes){secret_copy(login->p, login->n), login->n};
}

/* ---- Secrets and configs ---- */

static bool config_is_restored(const struct stack_change *x, const char *name)
{
	LIST_EACH (config, &x->content->configs)
		if (strcmp(config->name, name) == 0)
			return config->data.n > 0;
	return false;
}

/* Sets the ID of reference number `i`. A rollback keeps the version's own if that still exists. */
static void reference_resolve(struct stack_change *x, const char *service, enum object_kind kind,
			      size_t i, const char *name, char **id)
{
	const char *what = object_kind_name(kind);
	const struct object *o = stack_visible(x, kind, name);
	auto_free char *field = NULL;

	if (o && x->target && !(kind == KIND_CONFIG && config_is_restored(x, name))) {
		if (store_get(x->view, kind, *id))
			return;
		stack_note_add(x, KIND_SERVICE, service, NULL, 0,
			       "%s %s has been replaced since that version, so the tasks of %s get "
			       "its current content",
			       what, name, service);
	}
	if (!o) {
		field = xasprintf("TaskTemplate.ContainerSpec.%s[%zu]",
				  kind == KIND_SECRET ? "Secrets" : "Configs", i);
		if (access_sees_named(x->control->token, kind, name, NULL))
			stack_note_add(x, KIND_SERVICE, service, field, -ENOENT,
				       "service %s: %s not found: %s", service, what, name);
		else
			stack_note_add(x, KIND_SERVICE, service, field, -EACCES,
				       "service %s: %s not found: %s; one outside the token's "
				       "stacks needs the grant %s=%s",
				       service, what, name, what, name);
		stack_placeholder_stage(x, kind, name);
		o = stack_visible(x, kind, name);
	}
	str_set(id, o ? o->id : NULL);
}

static void references_resolve(struct stack_change *x, struct service_spec *spec)
{
	struct container_spec *c = spec->task.container;

	for (size_t i = 0; i < c->secrets.n; i++)
		reference_resolve(x, spec->name, KIND_SECRET, i, str_or_empty(c->secrets.v[i].name),
				  &c->secrets.v[i].id);
	for (size_t i = 0; i < c->configs.n; i++)
		reference_resolve(x, spec->name, KIND_CONFIG, i, str_or_empty(c->configs.v[i].name),
				  &c->configs.v[i].id);
}

/* ---- Ports ---- */

static struct port_index spec_ports_index(const struct service_spec *spec)
{
	return spec->endpoint ? port_index_of(spec->endpoint->ports.v, spec->endpoint->ports.n)
			      : port_index_of(NULL, 0);
}

/* Removes the ports that are in `before` and in the stack, but not in `after`. Returns the new `n`.
 */
static size_t moved_ports_drop(const struct stack_change *x, const struct service_spec *before,
			       const struct service_spec *after, struct port_config *ports,
			       size_t n)
{
	auto_port_index had = spec_ports_index(before);
	auto_port_index has = spec_ports_index(after);
	size_t kept = 0;

	for (struct port_config *p = ports; n--; p++) {
		if (port_index_find(&had, p, p->mode) &&
		    !port_index_has(&has, p->protocol, p->published) &&
		    port_index_has(&x->ports, p->protocol, p->published))
			table_done(&port_config_table, p);
		else
			ports[kept++] = *p;
	}
	return kept;
}

/*
 * Takes the ports that move to another service away from their holders in the working view, so that
 * the order of the services does not matter. stack_service_apply() puts each holder back.
 */
static void moved_ports_release(struct stack_change *x)
{
	LIST_EACH (spec, &x->content->services) {
		const struct service *old = stack_service_before(x, spec->name);
		struct endpoint_spec *wanted;
		struct service *s;

		if (!old || !old->spec.endpoint || !old->spec.endpoint->ports.n)
			continue;
		s = object_clone(&old->o);
		wanted = s->spec.endpoint;
		wanted->ports.n =
			moved_ports_drop(x, &old->spec, spec, wanted->ports.v, wanted->ports.n);
		s->endpoint.ports.n = moved_ports_drop(x, &old->spec, spec, s->endpoint.ports.v,
						       s->endpoint.ports.n);
		if (wanted->ports.n != old->spec.endpoint->ports.n)
			store_branch_replace(x->view, stack_visible(x, KIND_SERVICE, spec->name),
					     &s->o);
		object_unref(&s->o);
	}
}

/* ---- Applying ---- */

/* Returns the last object of this kind that the current part writes, or NULL. */
static void *part_object(const struct stack_change *x, enum object_kind kind)
{
	const struct changes *out = x->control->out;

	for (size_t i = out->n; i > x->staged; i--)
		if (out->v[i - 1].kind == kind)
			return out->v[i - 1].object;
	return NULL;
}

/* Completes the update of `old`, and drops it if it changes nothing and asks for no tag check. */
static enum stack_action stack_update_finish(struct stack_change *x, const struct service *old)
{
	struct service *s = part_object(x, KIND_SERVICE);
	const struct template *t = part_object(x, KIND_TEMPLATE);

	if (s->spec_version != old->spec_version ||
	    (s->autoscale && old->autoscale &&
	     s->autoscale->requested != old->autoscale->requested)) {
		/* The allocator would leave two services that swap ports waiting for each other. */
		s->endpoint.ports.n = moved_ports_drop(x, &old->spec, &s->spec, s->endpoint.ports.v,
						       s->endpoint.ports.n);
		if (service_template_fit(s, store_template(x->view, s->o.id,
							   old->template_version)) != TEMPLATE_SAME)
			(void)strset_add(&x->replaced, old->spec.name, strlen(old->spec.name));
		return STACK_UPDATE;
	}
	if (t && t->images.all.n)
		strs_add(&x->result->unchecked, t->o.id);
	else
		changes_truncate(x->control->out, x->staged);
	return STACK_KEEP;
}

static void stack_service_apply(struct stack_change *x, struct service_spec *spec)
{
	const struct service *old = stack_service_before(x, spec->name);
	const struct object *shown = store_named(x->view, KIND_SERVICE, spec->name);
	const struct image_pins *pins =
		x->target ? stack_version_pins(x->control->view, x->request->name, x->target, spec)
			  : NULL;
	struct control_request part = {.op = CONTROL_SERVICE_CREATE, .service = spec};
	struct template *t;

	if (!spec->task.container)
		spec->task.container = xcalloc(1, sizeof *spec->task.container);
	references_resolve(x, spec);
	if (old && shown != &old->o)
		store_branch_replace(x->view, shown, &old->o);
	if (old)
		stack_update_prepare(x, old, &part);
	else if (x->target)
		stack_login_restore(x, spec);
	if (!stack_part_build(x, KIND_SERVICE, spec->name, &part, pins))
		return;
	t = part_object(x, KIND_TEMPLATE);
	if (pins && t && !t->images.all.n)
		LIST_EACH (pin, &pins->all)
			table_copy(&image_pin_table, LIST_ADD(&t->images.all), pin);
	stack_part_commit(x, KIND_SERVICE, spec->name,
			  old ? stack_update_finish(x, old) : STACK_CREATE);
}

void stack_services_apply(struct stack_change *x)
{
	LIST_OF(struct port_config) ports = {0}; /* shallow copies */

	LIST_EACH (spec, &x->content->services)
		for (size_t i = 0; spec->endpoint && i < spec->endpoint->ports.n; i++)
			*LIST_ADD(&ports) = spec->endpoint->ports.v[i];
	x->ports = port_index_of(ports.v, ports.n);
	moved_ports_release(x);
	LIST_EACH (wanted, &x->content->services) {
		struct service_spec spec;

		table_copy(&service_spec_table, &spec, wanted);
		stack_service_apply(x, &spec);
		table_done(&service_spec_table, &spec);
	}
	strset_done(&x->replaced);
	port_index_done(&x->ports);
	free(ports.v);
}
