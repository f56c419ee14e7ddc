/*
 * Writing and deleting the record and versions of a stack (model/swarm/stack_record.h).
 */
#include <inttypes.h>
#include <string.h>

#include "base/limits/swarm/stack.h"
#include "base/mem.h"
#include "manager/control/control_history.h"
#include "manager/control/control_stack_impl.h"
#include "manager/rules/service_history.h"

const struct image_pins *stack_version_pins(const struct store *s, const char *stack,
					    const struct stack_version *v,
					    const struct service_spec *spec)
{
	static const struct image_pins none;
	const struct stack_version *next = stack_version_find(s, stack, v->number + 1);
	const struct service *service =
		(const struct service *)store_named(s, KIND_SERVICE, spec->name);
	const char *image = spec->task.container->image;
	const struct service_version *was;
	const struct template *t;
	uint64_t number;

	if (next) {
		const struct image_pins *pins = MAP_GET(&next->previous_images, spec->name);

		return pins ? pins : &none;
	}
	if (!service || strcmp(str_or_empty(stack_of_member(&service->o)), stack) != 0)
		return &none;
	t = store_template(s, service->o.id, service->template_version);
	if (t && strcmp(t->spec.container->image, image) == 0)
		return &t->images;
	/* The service has been given another image since. */
	number = service->origin ? service->origin->number : 0;
	while (number && (was = service_version_find(s, service->o.id, --number)))
		if (strcmp(str_or_empty(was->image), image) == 0)
			return &was->images;
	return &none;
}

static void copy_without_data(struct secret_spec *to, const struct secret_spec *from)
{
	struct secret_spec spec = *from; /* shallow copy */

	spec.data = (struct bytes){0};
	table_copy(&secret_spec_table, to, &spec);
}

static void version_content_fill(const struct stack_change *x, struct stack_version *v)
{
	struct stack_content rest = *x->content; /* shallow copy */
	auto_strset listed = {0};
	const struct service *s;
	struct store_search w;

	memset(&rest.secrets, 0, sizeof rest.secrets);
	memset(&rest.services, 0, sizeof rest.services);
	table_copy(&stack_content_table, &v->content, &rest);
	LIST_EACH (spec, &x->content->secrets)
		copy_without_data(LIST_ADD(&v->content.secrets), spec);
	LIST_EACH (spec, &x->content->services) {
		s = stack_visible(x, KIND_SERVICE, spec->name);
		stack_service_declared(x->view, s, LIST_ADD(&v->content.services));
		(void)strset_add(&listed, spec->name, strlen(spec->name));
	}
	stack_members_start(&w, x->view, KIND_SERVICE, x->request->name);
	while ((s = stack_members_next(&w, x->request->name)))
		if (!strset_has(&listed, s->spec.name, strlen(s->spec.name)))
			strs_add(&v->unlisted, s->spec.name);
}

static bool content_fits(const struct stack_content *content, size_t limit)
{
	auto_buf bytes = BUF_INIT(limit);

	return tlv_write(&stack_content_table, content, &bytes) == 0;
}

/* A source is the only part that a rollback can do without. */
static void version_content_limit(struct stack_change *x, struct stack_content *content)
{
	if (content_fits(content, LIMIT_STACK_VERSION))
		return;
	free(content->source.p);
	content->source = (struct bytes){0};
	stack_note_add(
		x, KIND_STACK, x->request->name, NULL, 0,
		"the source of stack %s is not stored, because the version would exceed %u KiB",
		x->request->name, LIMIT_STACK_VERSION >> 10);
}

/* New credentials, a retry and the correction of drift must not push versions out of the history.
 */
static bool version_is_new(const struct stack_change *x, const struct stack_version *current,
			   const struct stack_version *v)
{
	return !current || x->request->tags == STACK_TAGS_MOVED ||
	       (x->target && x->target != current && x->result->changed) ||
	       !table_equal(&stack_content_table, &current->content, &v->content);
}

static void record_advance(struct control *c, const char *stack, uint64_t number)
{
	const struct stack_record *old = store_stack(c->view, stack);
	struct stack_record *record =
		old ? object_clone(&old->o) : object_new(KIND_STACK, stack, c->now_ns);

	record->current = number;
	if (!old) {
		record->oldest = 1;
		changes_create(c->out, &record->o);
		return;
	}
	for (; record->oldest + LIMIT_STACK_VERSIONS <= number; record->oldest++)
		changes_delete(c->out, &stack_version_find(c->view, stack, record->oldest)->o);
	changes_update(c->out, &old->o, &record->o, c->now_ns);
}

static struct stack_version *version_new(const struct stack_change *x, uint64_t number)
{
	auto_free char *id = xasprintf("%s.%" PRIu64, x->request->name, number);
	struct stack_version *v = object_new(KIND_STACK_VERSION, id, x->control->now_ns);

	v->number = number;
	return v;
}

/* Adds the stack's networks and configs whose IDs are in `used`. */
static void adopted_members_add(const struct store *view, const char *stack,
				const struct strset *used, struct stack_content *ret)
{
	size_t space = LIMIT_STACK_ADOPTED_CONFIGS;
	const struct secret *config;
	const struct network *n;
	struct store_search w;

	stack_members_start(&w, view, KIND_NETWORK, stack);
	while ((n = stack_members_next(&w, stack)))
		if (strset_has(used, n->o.id, strlen(n->o.id)))
			table_copy(&network_spec_table, LIST_ADD(&ret->networks), &n->spec);
	stack_members_start(&w, view, KIND_CONFIG, stack);
	while ((config = stack_members_next(&w, stack))) {
		if (!strset_has(used, config->o.id, strlen(config->o.id)) ||
		    config->spec.data.n > space)
			continue;
		space -= config->spec.data.n;
		table_copy(&secret_spec_table, LIST_ADD(&ret->configs), &config->spec);
	}
}

/* Stores the state of a stack that has services but no record as version 1. May return NULL. */
static const struct stack_version *version_adopt(struct stack_change *x)
{
	const struct store *before = x->control->view;
	struct stack_version *v = version_new(x, 1);
	const char *stack = x->request->name;
	auto_strset used = {0};
	const struct service *s;
	struct store_search w;

	stack_members_start(&w, before, KIND_SERVICE, stack);
	while ((s = stack_members_next(&w, stack))) {
		stack_service_declared(before, s, LIST_ADD(&v->content.services));
		LIST_EACH (a, &s->spec.task.networks)
			(void)strset_add(&used, a->target, strlen(a->target));
		LIST_EACH (ref, &s->spec.task.container->configs)
			(void)strset_add(&used, ref->id, strlen(ref->id));
	}
	adopted_members_add(before, stack, &used, &v->content);
	if (v->content.services.n && content_fits(&v->content, LIMIT_STACK_VERSION)) {
		changes_create(x->control->out, &v->o);
		return v;
	}
	if (v->content.services.n)
		stack_note_add(x, KIND_STACK, stack, NULL, 0,
			       "this deployment cannot be rolled back, because the previous state "
			       "of stack %s exceeds %u KiB",
			       stack, LIMIT_STACK_VERSION >> 10);
	object_free(&v->o);
	return NULL;
}

/* Saves the credentials of the services that `v` drops. They may be pruned now or later. */
static void version_logins_save(const struct stack_change *x, const struct stack_version *current,
				struct stack_version *v)
{
	auto_strset listed = {0};

	stack_service_names_add(&v->content, &listed);
	LIST_EACH (spec, &current->content.services) {
		const struct service *s = stack_service_before(x, spec->name);
		const struct container_spec *c = s ? s->spec.task.container : NULL;

		if (c && c->registry_auth.n && !strset_has(&listed, spec->name, strlen(spec->name)))
			table_copy(&container_spec_table, MAP_PUT(&v->previous_logins, spec->name),
				   &(struct container_spec){.image = c->image,
							    .mounts = c->mounts,
							    .registry_auth = c->registry_auth});
	}
}

void stack_version_record(struct stack_change *x)
{
	struct control *c = x->control;
	const char *stack = x->request->name;
	const struct stack_version *stored = stack_version_find(c->view, stack, 0);
	const struct stack_version *current = stored ? stored : version_adopt(x);
	uint64_t number = current ? current->number + 1 : 1;
	struct stack_version *v = version_new(x, number);

	version_content_fill(x, v);
	version_content_limit(x, &v->content);
	if (!version_is_new(x, stored, v)) {
		x->result->version = number - 1;
		object_free(&v->o);
		return;
	}
	x->result->version = number;
	v->caller = control_history_caller(x->caller);
	v->restores = x->target ? x->target->number : 0;
	for (size_t i = 0; current && i < current->content.services.n; i++) {
		const struct service_spec *spec = &current->content.services.v[i];
		const struct image_pins *pins = stack_version_pins(c->view, stack, current, spec);

		if (pins->all.n)
			table_copy(&image_pins_table, MAP_PUT(&v->previous_images, spec->name),
				   pins);
	}
	if (current)
		version_logins_save(x, current, v);
	changes_create(c->out, &v->o);
	record_advance(c, stack, number);
	x->result->changed = true;
}

void stack_record_delete(struct control *c, const char *stack)
{
	const struct stack_record *record = store_stack(c->view, stack);

	if (!record)
		return;
	for (uint64_t number = record->oldest; number <= record->current; number++)
		changes_delete(c->out, &stack_version_find(c->view, stack, number)->o);
	changes_delete(c->out, &record->o);
}

void control_stack_collect(struct control *c, size_t from)
{
	const struct object *changed = NULL;
	const char *left = NULL, *joined = "";

	if (!store_count(c->view, KIND_STACK))
		return;
	for (size_t i = from; i < c->out->n; i++) {
		const struct change *change = &c->out->v[i];
		const struct object *old;

		if (change->kind == KIND_TASK)
			return;
		old = change->op == CHANGE_CREATE ? NULL
						  : store_get(c->view, change->kind, change->id);
		if (old && stack_of_member(old)) {
			changed = old;
			left = stack_of_member(old);
		}
		if (change->object && stack_of_member(change->object))
			joined = stack_of_member(change->object);
	}
	if (left && strcmp(left, joined) != 0 && store_stack(c->view, left) &&
	    !stack_has_members(c->view, left, changed))
		stack_record_delete(c, left);
}
