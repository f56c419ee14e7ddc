/*
 * Writing and deleting the record and versions of a stack (model/swarm/stack_record.h).
 */
#include <inttypes.h>
#include <string.h>

#include "base/limits/swarm/stack.h"
#include "base/mem.h"
#include "manager/control/control_follow.h"
#include "manager/control/control_history.h"
#include "manager/control/control_stack_impl.h"

struct image_pins stack_version_pins(const struct store *s, const char *stack,
				     const struct stack_version *v, const struct service_spec *spec)
{
	static const struct image_pins none;
	const struct stack_version *next = stack_version_find(s, stack, v->number + 1);
	struct service_version was;

	if (next) {
		const struct image_pins *pins = MAP_GET(&next->previous_images, spec->name);

		return pins ? *pins : none;
	}
	if (!stack_service_version(s, stack, v, spec, &was))
		return none;
	return was.images;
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

/*
 * New credentials, a retry and a corrected scale must not push versions out of the history. A
 * commit without a version is reported as unchanged, so it gets one whatever it changes.
 */
static bool version_is_new(const struct stack_change *x, const struct stack_version *current,
			   const struct stack_content *content)
{
	const struct store *view = x->control->view;
	const struct stack_request *r = x->request;
	bool writes = x->result->changed || r->tags >= STACK_TAGS_UNKNOWN;
	enum stack_version_result result;

	if (!current || r->tags == STACK_TAGS_MOVED || x->rebuilt || r->guarded ||
	    !table_equal(&stack_content_table, &current->content, content))
		return true;
	if (r->commit && x->result->changed)
		return true;
	result = stack_version_result(view, r->name, current);
	if (x->target && x->target != current)
		return writes || (result >= STACK_FAILED && current->restores != x->target->number);
	return (writes && result <= STACK_UNKNOWN && r->rollback_on_failure) ||
	       (x->result->changed && stack_tasks_have_drifted(view, r->name, current));
}

const struct stack_version *stack_failure_repeated(const struct stack_change *x)
{
	const struct store *view = x->control->view;
	const struct stack_version *v = stack_version_find(view, x->request->name, 0);
	const struct bytes *source = &x->content->source;

	if (v && v->automatic)
		v = stack_version_before(view, x->request->name, v->number);
	if (!v || x->target || !source->n || source->n != v->content.source.n ||
	    memcmp(source->p, v->content.source.p, source->n) != 0)
		return NULL;
	return stack_version_result(view, x->request->name, v) >= STACK_FAILED ? v : NULL;
}

static void record_guard_set(const struct stack_change *x, struct stack_record *record, bool set)
{
	const struct caller unknown = {.kind = CALLER_UNKNOWN};

	table_free(&caller_table, TAKE_PTR(record->guard));
	free(TAKE_PTR(record->refusal));
	if (set) {
		record->guard = table_dup(&caller_table, x->caller ? x->caller : &unknown);
		free(TAKE_PTR(record->guard->operation));
	}
}

/* A retry of an unsuccessful version resets its result. */
static void record_retry(struct stack_change *x, const struct stack_version *current)
{
	struct control *c = x->control;
	const struct stack_record *old = store_stack(c->view, x->request->name);
	bool writes = x->result->changed || x->request->tags >= STACK_TAGS_UNKNOWN;
	bool arms = x->request->rollback_on_failure && current->number > 1 && !old->guard;
	struct stack_record *record;

	if ((!writes && !arms) ||
	    stack_version_result(c->view, old->o.id, current) <= STACK_UNKNOWN)
		return;
	record = object_clone(&old->o);
	if (!stack_tasks_have_drifted(c->view, old->o.id, current))
		record->retried = store_version(c->view);
	if (!old->guard)
		record_guard_set(x, record, arms);
	changes_update(c->out, &old->o, &record->o, c->now_ns);
	x->result->changed |= arms;
}

/*
 * Deletes the oldest versions beyond the limit. The last good one stays, and so does its successor,
 * which has its pins. An older leader would not expect the gap after them.
 */
static void record_trim(const struct stack_change *x, struct stack_record *record)
{
	struct control c = *x->control;
	const struct store *before = c.view;
	const char *stack = x->request->name;
	const struct stack_version *good =
		stack_good_version(before, stack, stack_version_find(before, stack, 0));
	size_t excess = record->conclusions.n + 1 - LIMIT_STACK_VERSIONS, kept = 0;
	struct err e = ERR_INIT;

	c.view = x->view;
	c.raised = NULL;
	if (good && good->number <= record->conclusions.v[excess - 1].number &&
	    control_feature_need(&c, FEATURE_SAFE_UPDATES, "keeping a good version", &e) < 0)
		good = NULL;
	LIST_EACH (at, &record->conclusions) {
		if (!excess || (good && at->number - good->number <= 1)) {
			record->conclusions.v[kept++] = *at;
			continue;
		}
		excess--;
		record->oldest = MAX_OF(record->oldest, at->number + 1);
		changes_delete(c.out, &stack_version_find(before, stack, at->number)->o);
		table_done(&stack_conclusion_table, at);
	}
	record->conclusions.n = kept;
}

/* Makes `v` the current version. `adopted` is a new version before it, or NULL. */
static void record_advance(struct stack_change *x, const struct stack_version *adopted,
			   const struct stack_version *v)
{
	struct control *c = x->control;
	const char *stack = x->request->name;
	const struct stack_record *old = store_stack(c->view, stack);
	struct stack_record *record =
		old ? object_clone(&old->o) : object_new(KIND_STACK, stack, c->now_ns);

	LIST_EACH (at, &record->conclusions)
		table_done(&stack_conclusion_table, at);
	record->conclusions.n = 0;
	for (const struct stack_version *at = stack_version_after(c->view, stack, 0), *next; at;
	     at = next) {
		next = stack_version_after(c->view, stack, at->number);
		stack_version_conclude(c->view, stack, at,
				       next      ? next
				       : adopted ? adopted
						 : v,
				       LIST_ADD(&record->conclusions));
	}
	if (adopted)
		stack_version_conclude(c->view, stack, adopted, v, LIST_ADD(&record->conclusions));
	record->current = v->number;
	record->oldest = MAX_OF(record->oldest, 1);
	record_guard_set(x, record, x->request->rollback_on_failure && v->number > 1);
	if (record->conclusions.n >= LIMIT_STACK_VERSIONS)
		record_trim(x, record);
	if (old)
		changes_update(c->out, &old->o, &record->o, c->now_ns);
	else
		changes_create(c->out, &record->o);
}

int control_stack_disarm(struct control *c, const struct control_request *r, struct err *e)
{
	const struct stack_record *old = store_stack(c->view, str_or_empty(r->id));
	struct stack_record *record;

	if (!old || old->o.version.index != r->version)
		return err_set(e, -ESTALE, "stack %s has changed meanwhile", str_or_empty(r->id));
	record = object_clone(&old->o);
	table_free(&caller_table, TAKE_PTR(record->guard));
	str_set(&record->refusal, r->target);
	changes_update(c->out, &old->o, &record->o, c->now_ns);
	return 0;
}

static struct stack_version *version_new(const struct stack_change *x, uint64_t number)
{
	auto_free char *id = xasprintf("%s.%" PRIu64, x->request->name, number);
	struct stack_version *v = object_new(KIND_STACK_VERSION, id, x->control->now_ns);

	v->number = number;
	v->index = store_version(x->control->view);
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

/*
 * Returns whether the running service `s` belongs into the adopted version. One that `current` does
 * not list is left out, unless another client has added it and the request now deploys over it.
 */
static bool service_is_adopted(const struct stack_change *x, const struct stack_version *current,
			       const struct strset *listed, const struct service *s)
{
	return !current || strset_has(listed, s->spec.name, strlen(s->spec.name)) ||
	       (!strs_has(&current->unlisted, s->spec.name) &&
		stack_visible(x, KIND_SERVICE, s->spec.name) != s);
}

/* Returns whether `v`, which has the running services, has something to return to. */
static bool adoption_is_due(const struct stack_change *x, const struct stack_version *current,
			    const struct stack_version *v)
{
	const struct store *view = x->control->view;
	bool differs = current && v->content.services.n != current->content.services.n;

	if (!current || stack_tasks_have_drifted(view, x->request->name, current))
		return true;
	if (x->target || stack_version_result(view, x->request->name, current) > STACK_UNKNOWN)
		return false;
	LIST_EACH (spec, &current->content.services) {
		const struct service *s = stack_service_before(x, spec->name);
		struct service_spec declared = {0};

		if (s)
			stack_service_declared(view, s, &declared);
		differs = differs || !table_equal(&service_spec_table, spec, &declared);
		table_done(&service_spec_table, &declared);
	}
	return differs;
}

/*
 * Returns a new version with what other clients have deployed since `current`, which is NULL if the
 * stack has no record. Returns NULL if there is nothing to store.
 */
static struct stack_version *version_adopt(struct stack_change *x,
					   const struct stack_version *current)
{
	const struct store *before = x->control->view;
	struct stack_version *v = version_new(x, current ? current->number + 1 : 1);
	const char *stack = x->request->name;
	auto_strset used = {0};
	auto_strset listed = {0};
	const struct service *s;
	struct store_search w;
	bool due;

	if (current)
		stack_service_names_add(&current->content, &listed);
	stack_members_start(&w, before, KIND_SERVICE, stack);
	while ((s = stack_members_next(&w, stack))) {
		if (!service_is_adopted(x, current, &listed, s)) {
			strs_add(&v->unlisted, s->spec.name);
			continue;
		}
		if (current && strs_has(&current->content.awaited, s->spec.name))
			strs_add(&v->content.awaited, s->spec.name);
		stack_service_declared(before, s, LIST_ADD(&v->content.services));
		LIST_EACH (a, &s->spec.task.networks)
			(void)strset_add(&used, a->target, strlen(a->target));
		LIST_EACH (ref, &s->spec.task.container->configs)
			(void)strset_add(&used, ref->id, strlen(ref->id));
	}
	due = v->content.services.n && adoption_is_due(x, current, v);
	if (due)
		adopted_members_add(before, stack, &used, &v->content);
	if (due && content_fits(&v->content, LIMIT_STACK_VERSION))
		return v;
	if (due)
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

/* Adds `v` to the changes, with what it keeps about its predecessor `current`, which may be NULL.
 */
static void version_store(const struct stack_change *x, const struct stack_version *current,
			  struct stack_version *v)
{
	for (size_t i = 0; current && i < current->content.services.n; i++) {
		const struct service_spec *spec = &current->content.services.v[i];
		const struct image_pins pins =
			stack_version_pins(x->control->view, x->request->name, current, spec);

		if (pins.all.n)
			table_copy(&image_pins_table, MAP_PUT(&v->previous_images, spec->name),
				   &pins);
	}
	if (current)
		version_logins_save(x, current, v);
	changes_create(x->control->out, &v->o);
}

void stack_version_record(struct stack_change *x)
{
	const char *stack = x->request->name;
	const struct stack_version *current = stack_version_find(x->control->view, stack, 0);
	struct stack_version wanted = {0}, *adopted, *v;

	version_content_fill(x, &wanted);
	version_content_limit(x, &wanted.content);
	if (!version_is_new(x, current, &wanted.content)) {
		x->result->version = current->number;
		record_retry(x, current);
		/* A moved tag would need a version, so the leader checks before it writes. */
		x->deferred |= x->result->changed && x->result->unchecked.n &&
			       x->request->tags == STACK_TAGS_UNCHECKED;
		table_done(&stack_version_table, &wanted);
		return;
	}
	adopted = version_adopt(x, current);
	if (adopted) {
		version_store(x, current, adopted);
		current = adopted;
	}
	v = version_new(x, current ? current->number + 1 : 1);
	v->content = wanted.content;
	v->unlisted = wanted.unlisted;
	v->caller = control_history_caller(x->caller);
	v->restores = x->target ? x->target->number : 0;
	v->automatic = x->request->guarded != 0;
	if (x->request->commit) {
		v->commit = table_dup(&stack_commit_table, x->request->commit);
		free(TAKE_PTR(v->commit->warnings)); /* they may quote the source */
	}
	version_store(x, current, v);
	record_advance(x, adopted, v);
	if (x->request->rollback_on_failure && !current)
		stack_note_add(x, KIND_STACK, stack, NULL, 0,
			       "stack %s is new, so a failure will not be rolled back", stack);
	x->result->version = v->number;
	x->result->changed = true;
}

void stack_record_delete(struct control *c, const char *stack)
{
	const struct stack_record *record = store_stack(c->view, stack);

	if (!record)
		return;
	for (const struct stack_version *v = stack_version_after(c->view, stack, 0); v;
	     v = stack_version_after(c->view, stack, v->number))
		changes_delete(c->out, &v->o);
	changes_delete(c->out, &record->o);
}

static bool stack_has_other_service(const struct store *s, const char *stack,
				    const struct object *except)
{
	const struct object *o;
	struct store_search w;

	stack_members_start(&w, s, KIND_SERVICE, stack);
	while ((o = stack_members_next(&w, stack)) && o == except)
		continue;
	return o != NULL;
}

void control_stack_collect(struct control *c, size_t from)
{
	const struct object *changed = NULL;
	const char *left = NULL, *joined = "";
	bool emptied;

	if (!store_count(c->view, KIND_STACK) && !store_count(c->view, KIND_STACK_FOLLOW))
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
	if (!left || strcmp(left, joined) == 0)
		return;
	emptied = store_stack(c->view, left) && !stack_has_members(c->view, left, changed);
	if (emptied)
		stack_record_delete(c, left);
	/* `stack rm` removes the services first, and no commit may bring them back meanwhile. */
	if (emptied ||
	    (changed->kind == KIND_SERVICE && !stack_has_other_service(c->view, left, changed))) {
		(void)control_follow_end(c, left);
		if (!emptied)
			stack_expiry_end(c, left);
	}
}
