/*
 * The services of a request for a whole stack: what a redeployment keeps, their references to
 * secrets and configs, and ports that move between them.
 */
#include <inttypes.h>
#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/access/access.h"
#include "manager/control/access/control_login.h"
#include "manager/control/stack/control_stack_impl.h"
#include "manager/control/update/control_history.h"
#include "manager/rules/follow/commit_inputs.h"
#include "manager/rules/service/service_depends.h"
#include "manager/rules/service/service_job.h"
#include "manager/rules/stack/stack_sources.h"
#include "manager/rules/update/service_images.h"
#include "manager/rules/update/service_spec.h"
#include "model/service/depends.h"
#include "model/service/schedule.h"
#include "model/service/volume_mark.h"
#include "model/swarm/follow/image_follow.h"

#define STACK_IMAGE_LABEL "com.docker.stack.image"

const struct service *stack_service_before(const struct stack_change *x, const char *name)
{
	return stack_service_find(x->control->view, x->request->name, name);
}

/* ---- What a redeployment keeps ---- */

/*
 * Returns whether `old` keeps its digest and platforms: the reference is the same, and was not
 * resolved or rebuilt. As with Docker, that also keeps another image that was set by hand, but a
 * commit replaces it.
 */
static bool stack_image_is_kept(const struct stack_change *x, const struct service *old,
				const struct task_spec *task)
{
	const char *written = old ? strmap_get(&old->spec.labels, STACK_IMAGE_LABEL) : NULL;

	return written && strcmp(written, str_or_empty(task->container->image)) == 0 &&
	       !strs_has(&x->request->built_images, written) &&
	       (!x->request->commit ||
		commit_image_is_kept(written, old->spec.task.container->image));
}

/*
 * Gives a service for which a commit resolves a tag the digest that a migration keeps for that tag.
 * The service would otherwise run a newer image whose migration has not run.
 */
static void migration_image_share(struct stack_change *x, const struct service *old,
				  struct service_spec *spec)
{
	const char *written = strmap_get(&spec->labels, STACK_IMAGE_LABEL);

	if (!x->request->commit || !image_is_tag(written) ||
	    stack_image_is_kept(x, old, &spec->task))
		return;
	LIST_EACH (wanted, &x->content->services) {
		const struct service *job = strs_has(&x->content->awaited, wanted->name)
						    ? stack_service_before(x, wanted->name)
						    : NULL;

		if (!stack_image_is_kept(x, job, &wanted->task) ||
		    strcmp(wanted->task.container->image, written) != 0 ||
		    !strchr(job->spec.task.container->image, '@'))
			continue;
		if (!str_same(spec->task.container->image, job->spec.task.container->image))
			stack_note_add(x, KIND_SERVICE, spec->name, NULL, 0,
				       "service %s gets the digest that the job %s has for %s, so "
				       "that it does not run ahead of that migration",
				       spec->name, wanted->name, written);
		task_image_copy(&spec->task, &job->spec.task);
		return;
	}
}

/*
 * A one-shot that has failed runs again, since its dependents would wait forever. After a rollback,
 * that failure was another version's. One that exists as a replicated service stays one, because a
 * mode cannot change.
 */
static void one_shot_keep(const struct stack_change *x, const struct service *old,
			  const struct service_spec *written, struct service_spec *spec)
{
	if (old->spec.mode.replicated_job && !service_job_is_restored(old))
		spec->task.force_update +=
			service_job_verdict(x->view, old, NULL) == VERDICT_FAILED;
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

/* Returns whether `old` waits for a dependency that this request gives another chance. */
static bool dependency_is_retried(const struct stack_change *x, const struct service *old)
{
	struct depends all = {0};
	bool ret = false;

	if (!service_is_held(old) || depends_read(&old->spec, &all, NULL) < 0)
		return false;
	LIST_EACH (d, &all)
		ret |= strset_has(&x->retried, d->service, strlen(d->service));
	depends_done(&all);
	return ret;
}

/* Turns the part into an update of `old`. */
static void stack_update_prepare(struct stack_change *x, const struct service *old,
				 struct control_request *part)
{
	struct service_spec *spec = part->service;

	part->op = CONTROL_SERVICE_UPDATE;
	part->id = old->o.id;
	part->version = old->o.version.index;
	part->update.no_rerun = true;
	part->update.resumes = stack_commit_resumes(x, old) || dependency_is_retried(x, old);
	spec->task.force_update =
		old->spec.task.force_update + dependency_is_replaced(x, spec->name);
	if (x->target) {
		part->update.auth_before =
			old->previous_spec &&
			!control_login_applies(x->control, old->spec.task.container,
					       spec->task.container) &&
			control_login_applies(x->control, old->previous_spec->task.container,
					      spec->task.container);
		return;
	}
	if (stack_image_is_kept(x, old, &spec->task))
		task_image_copy(&spec->task, &old->spec.task);
	LIST_EACH (written, &x->request->one_shots)
		if (strcmp(str_or_empty(written->name), spec->name) == 0)
			one_shot_keep(x, old, written, spec);
}

/* Gives a service that a rollback creates again the latest credentials that it had. */
static void stack_login_restore(const struct stack_change *x, struct service_spec *spec)
{
	const struct stack_version *v = x->target;
	const struct bytes *login = NULL;

	while ((v = stack_version_after(x->control->view, x->request->name, v->number))) {
		const struct container_spec *had = MAP_GET(&v->previous_logins, spec->name);

		if (had && control_login_applies(x->control, had, spec->task.container))
			login = &had->registry_auth;
	}
	if (login)
		spec->task.container->registry_auth =
			(struct bytes){secret_copy(login->p, login->n), login->n};
}

/* ---- Secrets and configs ---- */

/*
 * Returns whether a rollback restores the content of a reference to the config `id`. A service that
 * a commit has spared may have had another content than the version.
 */
static bool config_is_restored(const struct stack_change *x, const char *name, const char *id)
{
	const struct secret *had =
		(const struct secret *)store_get(x->view, KIND_CONFIG, str_or_empty(id));

	LIST_EACH (config, &x->content->configs)
		if (strcmp(config->name, name) == 0)
			return config->data.n > 0 &&
			       (!had ||
				(had->spec.data.n == config->data.n &&
				 !memcmp(had->spec.data.p, config->data.p, config->data.n)));
	return false;
}

static void held_secrets_find(struct stack_change *x)
{
	LIST_EACH (secret, &x->content->secrets)
		if (!secret->data.n && !x->target)
			strmap_set(&x->held, secret->name, "");
	LIST_EACH (spec, &x->content->services) {
		const struct service *old = x->held.n ? stack_service_before(x, spec->name) : NULL;

		if (old)
			LIST_EACH (ref, &old->spec.task.container->secrets)
				if (strmap_get(&x->held, str_or_empty(ref->name)))
					strmap_set(&x->held, ref->name, ref->id);
	}
}

/*
 * Returns what a service gets for a secret that the request has no value for: the value that it
 * has, or else one that the stack's other services have. After a rollback, that is not the
 * `latest`.
 */
static const struct object *held_secret_select(struct stack_change *x, const char *service,
					       const struct object *latest)
{
	const char *name = object_name(latest);
	const struct service *old = stack_service_before(x, service);
	const char *id = control_secret_held(old ? &old->spec.task : NULL, name);
	const struct object *o =
		store_get(x->view, KIND_SECRET, id ? id : strmap_get(&x->held, name));

	if (!o || o == latest || !secret_has_name(o, name))
		return latest;
	stack_note_add(
		x, KIND_SERVICE, service, NULL, 0,
		"service %s keeps an earlier value of secret %s, because the request has none; "
		"send a value to change that",
		service, name);
	return o;
}

/*
 * Sets the ID of reference number `i`. In a rollback, it stays the version's own if that still
 * exists, and control_history_secrets_keep() then decides about a secret.
 */
static void reference_resolve(struct stack_change *x, const char *service, enum object_kind kind,
			      size_t i, const char *name, char **id)
{
	const char *what = object_kind_name(kind);
	const struct object *o = stack_visible(x, kind, name);
	auto_free char *field = NULL;

	if (o && x->target &&
	    (kind != KIND_CONFIG || !config_is_restored(x, name, *id) ||
	     strmap_get(&x->rollback.substituted, service))) {
		if (store_get(x->view, kind, *id))
			return;
		stack_note_add(x, KIND_SERVICE, service, NULL, 0,
			       "%s %s has been replaced since that version, so the tasks of %s get "
			       "its current content",
			       what, name, service);
	}
	if (o && kind == KIND_SECRET && strmap_get(&x->held, name))
		o = held_secret_select(x, service, o);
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

		if (!old || !old->spec.endpoint || !old->spec.endpoint->ports.n ||
		    stack_commit_spares(x, KIND_SERVICE, spec->name))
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

/* Returns whether the stack's files have caught up with a rollback of the unchanged `old`. */
static bool rollback_is_accepted(const struct stack_change *x, const struct service *old)
{
	const struct stack_version *v = stack_version_deployed(x->control->view, x->request->name);

	if (!v || !version_is_rollback(old->origin) || old->origin->index <= stack_version_index(v))
		return false;
	LIST_EACH (spec, &v->content.services)
		if (strcmp(spec->name, old->spec.name) == 0)
			return !stack_service_has_tasks(x->view, &old->spec, spec);
	return false;
}

/*
 * Resumes what the part has not: an update that is also scaled, and a creation that has waited in
 * vain, which is not paused but has failed.
 */
static void wait_resume(const struct stack_change *x, struct service *s)
{
	struct deployment *d = s->deployment;
	int64_t now_ns = x->control->now_ns;

	if (update_is_paused(s->update_status)) {
		struct service_spec *same = table_dup(&service_spec_table, &s->spec);

		service_spec_change(s, same, x->view, now_ns, x->control->out);
		table_free(&service_spec_table, same);
		return;
	}
	if (!d || d->state != DEPLOYMENT_FAILED || d->rolled_back)
		return;
	deployment_finish(s, DEPLOYMENT_SUCCEEDED, 0); /* clears the details */
	d->state = DEPLOYMENT_PROGRESSING;
	d->started = now_ns;
	deployment_progress(d, 0, now_ns);
}

static bool owner_has_changed(const struct service *old, const struct service *s)
{
	const struct caller *was = old->follow ? old->follow->owner : NULL;

	return s->follow && s->follow->owner &&
	       (!was || !table_equal(&caller_table, was, s->follow->owner));
}

/*
 * Completes the update of `old`, and drops it if it changes nothing and asks for no tag check. A
 * service that only resumes is no change in itself, because its dependency's tag may not have
 * moved.
 */
static enum stack_action stack_update_finish(struct stack_change *x, const struct service *old,
					     bool resumes, bool homed)
{
	struct service *s = part_object(x, KIND_SERVICE);
	const struct template *t = part_object(x, KIND_TEMPLATE);
	const char *name = old->spec.name, *image = s->spec.task.container->image;
	bool checks = t && t->image_check && t->images.all.n,
	     rejects = service_rejected(old, image);
	bool same = table_equal(&service_spec_table, &old->spec, &s->spec);
	bool replaced =
		service_template_fit(s, store_template(x->view, s->o.id, old->template_version)) !=
		TEMPLATE_SAME;

	if (replaced)
		(void)strset_add(&x->replaced, name, strlen(name));
	if (replaced || resumes || (same && rollback_is_accepted(x, old)) ||
	    (checks && (!rejects || x->request->tags == STACK_TAGS_MOVED ||
			strs_has(&x->request->built_images, image))))
		(void)strset_add(&x->retried, name, strlen(name));
	if (rejects && image_is_tag(image) && !MAP_GET(&x->request->builds, image))
		*LIST_ADD(&x->rejecting) =
			xasprintf("%s.%" PRIu64, old->o.id, old->template_version);
	if (resumes)
		wait_resume(x, s);
	else
		stack_target_pause_keep(x, old, s);
	if (!resumes && update_is_paused(s->update_status))
		stack_note_add(x, KIND_SERVICE, name, NULL, 0,
			       "the update of service %s has failed and stays paused; correct the "
			       "service, or resume it with `shoal service update %s`",
			       name, name);
	if ((s->spec_version != old->spec_version && (!same || !resumes || x->result->changed)) ||
	    homed || owner_has_changed(old, s) || (x->target && service_is_held(old)) ||
	    (s->autoscale && old->autoscale &&
	     s->autoscale->requested != old->autoscale->requested)) {
		/* The allocator would leave two services that swap ports waiting for each other. */
		s->endpoint.ports.n = moved_ports_drop(x, &old->spec, &s->spec, s->endpoint.ports.v,
						       s->endpoint.ports.n);
		if (checks)
			*LIST_ADD(&x->result->unchecked) =
				xasprintf("%s.%" PRIu64, old->o.id, old->template_version);
		return STACK_UPDATE;
	}
	if (t && t->images.all.n)
		strs_add(&x->result->unchecked, t->o.id);
	else if (!resumes)
		changes_truncate(x->control->out, x->staged);
	return STACK_KEEP;
}

/* An old migration may refuse the newer schema, so a rollback runs no job, not even a pruned one.
 */
static void job_restore(struct stack_change *x, const struct service *old, struct service *s)
{
	if (!s->job || schedule_is_set(&s->spec) ||
	    (old && old->template_version == s->template_version))
		return;
	if (!old)
		s->job->last_execution = 0;
	s->origin->rollback = true;
	stack_note_add(x, KIND_SERVICE, s->spec.name, NULL, 0,
		       "job %s is restored, but does not run again; to run it, use `shoal service "
		       "update --force %s`",
		       s->spec.name, s->spec.name);
}

/* Notes whether `s` gets another build. Like any new build, it may be one that was rolled back. */
static void build_replace(struct stack_change *x, const struct service *old, struct service *s,
			  struct image_pin *build)
{
	const struct store *before = x->control->view;
	const struct stack_version *v = stack_version_find(before, x->request->name, 0);
	struct image_pins versioned = {0}; /* borrowed */
	const struct template *t = store_template(x->view, old->o.id, old->template_version);
	const struct image_pin *has = t ? image_pins_find(&t->images, build->platform) : NULL;
	const struct image_pins *rejected = service_rejected(old, s->spec.task.container->image);

	for (size_t i = 0; v && i < v->content.services.n; i++)
		if (strcmp(v->content.services.v[i].name, s->spec.name) == 0)
			versioned = stack_version_pins(before, x->request->name, v,
						       &v->content.services.v[i]);
	/* After a rollback of the service, the stack's version has a build that it does not run. */
	x->rebuilt |= image_pins_differ(&(struct image_pins){.all = {build, 1}}, &versioned);
	if (has && image_pin_same(has, build))
		return;
	x->rebuilt = true;
	if (!rejected)
		return;
	LIST_EACH (pin, &rejected->all)
		if (image_pin_same(pin, build))
			stack_note_add(
				x, KIND_SERVICE, s->spec.name, NULL, 0,
				"service %s gets the build %.12s again, which was rolled back",
				s->spec.name, build->id + strlen("sha256:"));
	table_done(&image_pins_table, &s->origin->rejected);
	s->origin->rejected = (struct image_pins){0};
}

/* Keeps the tasks of `s` on the caller's node, if that has a directory that they write to. */
static bool home_set(struct stack_change *x, struct service *s)
{
	CLEANUP(strs_done) struct strs warnings = {0};
	bool changed = x->caller && strs_has(&x->request->local_services, s->spec.name) &&
		       service_home_set(x->control->view, s, x->caller->node, &warnings);

	STRS_EACH (text, &warnings)
		stack_note_add(x, KIND_SERVICE, s->spec.name, "Mounts", 0, "%s", text);
	return changed;
}

static void stack_service_apply(struct stack_change *x, struct service_spec *spec)
{
	const struct service *old = stack_service_before(x, spec->name);
	const struct object *shown = store_named(x->view, KIND_SERVICE, spec->name);
	struct control_request part = {.op = CONTROL_SERVICE_CREATE,
				       .service = spec,
				       .update.restore_secrets = x->rollback.restores_secrets};
	struct image_pins pins = {0}; /* borrowed */
	struct template *t;
	struct service *s;
	bool idle, homed;

	if (!spec->task.container)
		spec->task.container = xcalloc(1, sizeof *spec->task.container);
	if (x->target)
		pins = stack_target_pins(x, spec);
	else if ((part.image =
			  MAP_GET(&x->request->builds, str_or_empty(spec->task.container->image))))
		pins = (struct image_pins){.all = {part.image, 1}};
	volume_marks_set(spec, x->request->name, x->volume_mark);
	references_resolve(x, spec);
	if (old && shown != &old->o)
		store_branch_replace(x->view, shown, &old->o);
	if (x->target) {
		stack_protection_inherit(x, spec);
		stack_route_restrictions_inherit(x, spec);
	}
	migration_image_share(x, old, spec);
	if (old)
		stack_update_prepare(x, old, &part);
	else if (x->target)
		stack_login_restore(x, spec);
	if (!stack_part_build(x, KIND_SERVICE, spec->name, &part, x->target ? &pins : NULL))
		return;
	s = part_object(x, KIND_SERVICE);
	t = part_object(x, KIND_TEMPLATE);
	if (t && !t->images.all.n)
		LIST_EACH (pin, &pins.all)
			table_copy(&image_pin_table, LIST_ADD(&t->images.all), pin);
	if (old && part.image)
		build_replace(x, old, s, part.image);
	if (x->target) {
		job_restore(x, old, s);
		LIST_EACH (ref, &spec->task.container->secrets)
			x->rollback.keeps_secret |=
				!str_same(ref->id, control_secret_held(&s->spec.task, ref->name));
	}
	homed = home_set(x, s);
	idle = s->job && (x->target || service_job_is_restored(s));
	if (!old)
		(void)strset_add(&x->retried, s->spec.name, strlen(s->spec.name));
	x->withheld |= strcmp(s->spec.task.container->image, spec->task.container->image) != 0;
	stack_part_commit(x, KIND_SERVICE, spec->name,
			  old ? stack_update_finish(x, old, part.update.resumes, homed)
			      : STACK_CREATE);
	x->result->objects.v[x->result->objects.n - 1].idle = idle;
}

void stack_services_apply(struct stack_change *x)
{
	LIST_OF(struct port_config) ports = {0}; /* shallow copies */

	LIST_EACH (spec, &x->content->services)
		for (size_t i = 0; spec->endpoint && i < spec->endpoint->ports.n; i++)
			*LIST_ADD(&ports) = spec->endpoint->ports.v[i];
	x->ports = port_index_of(ports.v, ports.n);
	moved_ports_release(x);
	held_secrets_find(x);
	LIST_EACH (wanted, &x->content->services) {
		struct service_spec spec;

		if (stack_target_spares(x, wanted))
			continue;
		if (!dependency_is_replaced(x, wanted->name) &&
		    stack_commit_service_spare(x, wanted))
			continue;
		table_copy(&service_spec_table, &spec, wanted);
		stack_service_apply(x, &spec);
		table_done(&service_spec_table, &spec);
	}
	strset_done(&x->replaced);
	strset_done(&x->retried);
	strmap_done(&x->held);
	port_index_done(&x->ports);
	free(ports.v);
}
