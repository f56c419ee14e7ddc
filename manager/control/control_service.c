/*
 * Requests that create, update and remove services.
 */
#include <inttypes.h>
#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/mem.h"
#include "base/str.h"
#include "manager/access/policy.h"
#include "manager/control/control.h"
#include "manager/control/update/control_canary.h"
#include "manager/control/update/control_history.h"
#include "manager/control/control_isolation.h"
#include "manager/control/access/control_login.h"
#include "manager/control/network/control_netpolicy.h"
#include "manager/control/network/control_ports.h"
#include "manager/control/backup/control_protection.h"
#include "manager/control/proxy/control_route.h"
#include "manager/control/volumes/control_mounts.h"
#include "manager/control/control_spec.h"
#include "manager/rules/follow/commit_inputs.h"
#include "manager/rules/proxy/route_restrictions.h"
#include "manager/rules/stack/plan_index.h"
#include "manager/rules/stack/removed_services.h"
#include "manager/rules/service/service_autoscale.h"
#include "manager/rules/service/service_depends.h"
#include "manager/rules/volumes/service_facts.h"
#include "manager/rules/update/service_images.h"
#include "manager/rules/service/service_job.h"
#include "manager/rules/update/service_spec.h"
#include "manager/rules/volumes/service_sticky.h"
#include "manager/rules/update/service_targets.h"
#include "manager/rules/stack/stack_life.h"
#include "manager/rules/stack/stack_state.h"
#include "model/service/schedule.h"
#include "model/swarm/update/deployment.h"
#include "model/wire/network/service_link_local.h"

#define STACK_IMAGE_LABEL "com.docker.stack.image"

/* Creates the status of a new job, which starts at once unless it has a schedule. */
static void job_create(const struct control *c, struct service *s)
{
	int64_t now_ns = c->now_ns;

	s->job = xcalloc(1, sizeof *s->job);
	if (!schedule_is_set(&s->spec)) {
		s->job->last_execution = now_ns;
		s->job->started = (struct clock_stamp){now_ns, c->clock};
		return;
	}
	s->job->schedule = xcalloc(1, sizeof *s->job->schedule);
	s->job->schedule->since = now_ns;
}

int control_service_add(struct control *c, struct service *s, const struct service_spec *like,
			struct err *e)
{
	int rc = control_spec_prepare(c, &s->spec, NULL, e);

	policy_volumes_claim(c->token, like, &s->spec);
	control_isolation_update(c, like, &s->spec);
	if (rc == 0)
		rc = control_spec_admit(c, NULL, &s->spec, e);
	if (rc == 0)
		rc = control_mounts_check(c, like, &s->spec, e);
	if (rc < 0) {
		object_free(&s->o);
		return rc;
	}
	s->spec_version = s->template_version = store_version(c->view);
	s->stack_life = stack_life_for(c->view, access_stack_of(&s->o));
	if (service_is_job(&s->spec))
		job_create(c, s);
	deployment_begin(s, c->now_ns);
	service_autoscale_fit(s, true, &s->spec, &c->answer->warnings);
	if (s->spec.mode.replicated && !service_replicas(&s->spec))
		deployment_finish(s, DEPLOYMENT_SUCCEEDED, c->now_ns);
	if (s->spec.endpoint)
		table_copy(&endpoint_spec_table, &s->endpoint.spec, s->spec.endpoint);
	if (c->restored)
		service_gate_open(s);
	control_protection_changed(c, NULL, s, c->restored != NULL);
	service_bindings_inherit(c->view, s, c->out);
	service_facts_begin(c->view, s);
	changes_create(c->out, &s->o);
	changes_create(c->out, service_template_make(s, c->now_ns));
	str_set(&c->answer->id, s->o.id);
	control_spec_warn(&s->spec, &c->answer->warnings);
	return 0;
}

int control_service_create(struct control *c, const struct control_request *r, struct err *e)
{
	char id[ID_CLUSTER_LEN + 1];
	struct service *s;
	int rc;

	if (!r->service)
		return err_set(e, -EINVAL, "the service's specification is missing");
	rc = plan_check(c->view, &(struct strs){0}, r->check, e);
	if (rc < 0)
		return rc;
	c->new_id(c->new_id_arg, id);
	s = object_new(KIND_SERVICE, id, c->now_ns);
	table_copy(&service_spec_table, &s->spec, r->service);
	if (c->restored)
		(void)control_history_secrets_keep(c, NULL, r->update.restore_secrets, &s->spec);
	s->link_local_by_label = true;
	s->client_run = r->update.client_run;
	control_history_record(c, r, NULL, s, false);
	return control_service_add(c, s, NULL, e);
}

static const char *service_mode_name(const struct service_mode *m)
{
	return m->replicated       ? "replicated"
	       : m->global         ? "global"
	       : m->replicated_job ? "replicated-job"
	       : m->global_job     ? "global-job"
				   : "none";
}

/*
 * Accepts any version since the spec last changed. Unlike in Swarm, status that the controllers
 * wrote to the service in the meantime does not cause a conflict.
 */
static int service_update_check(const struct service *old, const struct control_request *r,
				struct err *e)
{
	if (!r->service && !r->update.rollback && !r->update.to_version)
		return err_set(e, -EINVAL, "the service's specification is missing");
	if (old->pending_delete)
		return err_set(e, -ENOENT, "service %s is being removed", old->spec.name);
	if (old->one_off)
		return err_set(e, -EINVAL,
			       "cannot update %s: it is a one-off job; start another with `shoal "
			       "service run`",
			       old->spec.name);
	if (r->version > old->o.version.index || r->version < old->spec_version)
		return err_set(
			e, -ESTALE,
			"rpc error: code = Unknown desc = update out of sequence: service %s "
			"has changed since it was read (version %" PRIu64 ", not %" PRIu64
			"): read it again",
			old->spec.name, old->o.version.index, r->version);
	if (r->update.to_version || r->update.to_good)
		return 0;
	if (r->update.rollback)
		return old->previous_spec
			       ? 0
			       : err_set(e, -EINVAL,
					 "rpc error: code = FailedPrecondition desc = service %s "
					 "does not have a previous spec",
					 old->spec.name);
	if (r->service->name && strcmp(r->service->name, old->spec.name) != 0)
		return err_set(
			e, -EINVAL,
			"renaming services is not supported: cannot use the name %s for service %s",
			r->service->name, old->spec.name);
	return 0;
}

/* Validates the previous spec again, because what it refers to may have changed. */
static int previous_check(struct control *c, struct service *s, struct err *e)
{
	int rc = control_spec_prepare(c, s->previous_spec, s->o.id, e);

	return rc < 0 ? err_wrap(e, "the previous specification of service %s is no longer valid",
				 s->spec.name)
		      : 0;
}

static int control_service_roll_back(struct control *c, struct service *s, struct err *e)
{
	int rc;

	control_ports_keep(c, s, s->previous_spec);
	control_routes_keep(c->view, NULL, s->previous_spec, &c->answer->warnings);
	rc = previous_check(c, s, e);
	if (rc < 0)
		return rc;
	policy_volumes_reclaim(c->token, &s->spec, s->previous_spec);
	control_isolation_roll_back(c, &s->spec, s->previous_spec);
	if (control_netpolicy_check(c, &s->spec, s->previous_spec, e) < 0)
		return -EINVAL;
	control_history_keep_build(c->view, s, &s->previous_images, &s->previous_spec->task);
	control_protection_keep(s, s->previous_spec, &c->answer->warnings);
	service_spec_roll_back(s, true, c->view, c->now_ns, c->out);
	if (service_is_job(&s->spec))
		return 0; /* a job is rerun, so there is no rolling update to report */
	s->update_status = xcalloc(1, sizeof *s->update_status);
	s->update_status->state = UPDATE_ROLLBACK_STARTED;
	s->update_status->started = c->now_ns;
	s->update_status->message = xstrdup("manually requested rollback");
	return 0;
}

/*
 * Applies the spec. An identical spec changes nothing, except that it resumes a paused update and
 * reruns an unscheduled job; a stack's request does neither. The rollback of a stack reruns no job.
 */
static void control_service_spec_change(struct control *c, struct service *s,
					const struct service_spec *spec,
					const struct control_request *r)
{
	bool resumes =
		service_is_paused(s) && (!r->update.no_rerun || r->update.resumes || c->restored);
	bool runs = s->job && !schedule_is_set(spec) && !r->update.no_rerun;
	uint64_t template = s->template_version;
	struct job_status before = s->job ? *s->job : (struct job_status){0}; /* shallow copy */

	if (!resumes && !runs && table_equal(&service_spec_table, &s->spec, spec)) {
		service_update_forget(s);
		return;
	}
	service_spec_change(s, spec, c->view, c->now_ns, c->out);
	if (!s->job || !r->update.no_rerun || (s->template_version != template && !c->restored) ||
	    !before.last_execution)
		return;
	s->job->iteration.index = before.iteration.index;
	s->job->last_execution = before.last_execution;
	s->job->started = before.started;
}

/* Keeps the registry credentials of the current or previous spec, if the update has none. */
static void auth_keep(struct control *c, const struct service *s, bool before,
		      struct service_spec *spec)
{
	const struct service_spec *old = before && s->previous_spec ? s->previous_spec : &s->spec;
	const struct container_spec *from = old->task.container;
	struct container_spec *to = spec->task.container;

	if (!to || to->registry_auth.n || !from || !from->registry_auth.n)
		return;
	if (c->restored ? !control_login_applies(c, from, to)
			: !access_keeps_login(c->token, from, to)) {
		strs_add(&c->answer->warnings,
			 "the service's stored registry credentials were dropped, because it now "
			 "uses another repository: pass --with-registry-auth if that is private");
		return;
	}
	to->registry_auth.n = from->registry_auth.n;
	to->registry_auth.p = secret_copy(from->registry_auth.p, from->registry_auth.n);
}

/*
 * Returns true if the update is a `stack deploy` that keeps the service's tasks. Docker's client
 * does not flag this, and scaling must not change the image, so its spec has to be unchanged to
 * qualify.
 */
static bool service_is_redeployed(const struct service *s, const struct service_spec *spec,
				  bool no_rerun)
{
	struct service_spec rest = *spec; /* shallow copy */

	rest.task = s->spec.task;
	return strmap_get(&spec->labels, STACK_IMAGE_LABEL) && spec->task.container &&
	       image_is_tag(spec->task.container->image) &&
	       task_specs_compatible(&s->spec.task, &spec->task) &&
	       (no_rerun || table_equal(&service_spec_table, &s->spec, &rest));
}

/* Asks the leader to resolve the tag again, and to replace the tasks only if it has moved. */
static void service_image_check(struct control *c, const struct service *s)
{
	const struct template *old = store_template(c->view, s->o.id, s->template_version);
	char id[TEMPLATE_ID_MAX];
	struct template *t;
	size_t at;

	template_id(s->o.id, s->template_version, id);
	if (old) /* otherwise this update has just created it */
		changes_update(c->out, &old->o, object_clone(&old->o), c->now_ns);
	at = changes_find(c->out, KIND_TEMPLATE, id);
	if (at == c->out->n)
		return;
	t = (struct template *)c->out->v[at].object;
	control_isolation_check_begin(c, &s->spec, t);
	t->image_check = MAX_OF(store_version(c->view), t->image_check + 1);
	changes_edited(c->out, at);
}

/*
 * Returns the pins of `s` if its followed stack builds its image, and `spec` keeps that tag; or
 * else NULL. The tag must not be resolved again, because another stack may have built it since.
 */
static const struct image_pins *commit_build_find(const struct control *c, const struct service *s,
						  const struct service_spec *spec)
{
	const char *stack = c->stack && !(c->commit && c->rebuilt) ? NULL : stack_of_member(&s->o);
	const struct stack_follow *f = stack && !c->restored ? store_follow(c->view, stack) : NULL;
	const struct commit_input *input =
		f ? commit_input_find(f->inputs, KIND_SERVICE, s->spec.name) : NULL;
	const struct template *t;
	const char *image;

	if (!input || !input->image || !spec->task.container)
		return NULL;
	t = store_template(c->view, s->o.id, s->template_version);
	image = s->spec.task.container->image;
	if (!t || !t->images.all.n || !str_same(image, spec->task.container->image) ||
	    !str_same(image, strmap_get(&s->spec.labels, STACK_IMAGE_LABEL)))
		return NULL;
	return &t->images;
}

/* Gives `build` to the template of `s`, if this update has just created that without pins. */
static void commit_build_keep(struct control *c, const struct service *s,
			      const struct image_pins *build)
{
	char id[TEMPLATE_ID_MAX];
	struct template *t;
	size_t at;

	template_id(s->o.id, s->template_version, id);
	at = changes_find(c->out, KIND_TEMPLATE, id);
	t = at < c->out->n ? (struct template *)c->out->v[at].object : NULL;
	if (!t || t->images.all.n)
		return;
	LIST_EACH (pin, &build->all)
		table_copy(&image_pin_table, LIST_ADD(&t->images.all), pin);
	changes_edited(c->out, at);
	*LIST_ADD(&c->answer->warnings) = xasprintf(
		"service %s keeps the image that its followed stack has built; to run another, "
		"pass --image with another tag",
		s->spec.name);
}

static int service_spec_update(struct control *c, struct service *s,
			       const struct control_request *r, bool *ret_redeployed, struct err *e)
{
	struct service_spec spec;
	int rc;

	table_copy(&service_spec_table, &spec, r->service);
	if (!spec.name)
		str_set(&spec.name, s->spec.name);
	control_image_keep(c, s, &spec, r->update.no_rerun);
	auth_keep(c, s, r->update.auth_before, &spec);
	if (r->update.client_run)
		control_relative_keep(&s->spec, &spec);
	if (c->restored) {
		control_history_scale_warn(c, s, &spec);
		service_scale_keep(s, &spec);
		(void)control_history_secrets_keep(c, s, r->update.restore_secrets, &spec);
		service_sticky_keep(s, &spec);
	}
	if (c->restored || control_protection_is_undone(c, s, r))
		control_protection_keep(s, &spec, &c->answer->warnings);
	else
		control_protection_redeploy(c, s, r, &spec);
	control_ports_redeploy(c, s, r, &spec);
	control_routes_redeploy(c, s, r, &spec);
	if (!r->edits_stored && routes_are_restricted(&s->spec.labels) &&
	    control_update_is_rollback(c, s, r))
		control_routes_keep(c->view, NULL, &spec, &c->answer->warnings);
	rc = control_spec_prepare(c, &spec, s->o.id, e);
	policy_volumes_claim(c->token, &s->spec, &spec);
	control_isolation_update(c, &s->spec, &spec);
	if (rc == 0)
		rc = control_spec_admit(c, s, &spec, e);
	if (rc == 0)
		rc = control_mounts_check(c, &s->spec, &spec, e);
	if (rc == 0 && strcmp(service_mode_name(&s->spec.mode), service_mode_name(&spec.mode)) != 0)
		rc = err_set(e, -EINVAL, "the mode of service %s cannot change from %s to %s",
			     s->spec.name, service_mode_name(&s->spec.mode),
			     service_mode_name(&spec.mode));
	if (rc == 0 && !c->restored)
		rc = control_sticky_update(c, s, &spec, e);
	if (rc == 0) {
		const struct image_pins *build = r->image ? NULL : commit_build_find(c, s, &spec);
		bool repeated;

		if (!c->restored)
			service_autoscale_fit(s, false, &spec, &c->answer->warnings);
		service_image_revision_set(c->view, s, &spec.task);
		if (c->restored)
			control_history_keep_build(c->view, s, c->restored, &spec.task);
		if (r->image) /* the request has the build, so the tag does not matter */
			control_history_keep_build(
				c->view, s, &(struct image_pins){.all = {r->image, 1}}, &spec.task);
		if (build)
			control_history_keep_build(c->view, s, build, &spec.task);
		*ret_redeployed =
			!c->restored && !r->image && !build &&
			service_is_redeployed(s, &spec, r->update.no_rerun && !r->edits_stored);
		repeated = table_equal(&service_spec_table, &s->spec, &spec);
		control_service_spec_change(c, s, &spec, r);
		if (build)
			commit_build_keep(c, s, build);
		if (repeated)
			s->repeated_version = s->spec_version;
		if (*ret_redeployed)
			service_image_check(c, s);
	}
	table_done(&service_spec_table, &spec);
	return rc;
}

/* Applies an update or a rollback to `s`, which is a copy of `old`. */
static int service_change(struct control *c, const struct service *old, struct service *s,
			  const struct control_request *r, struct err *e)
{
	bool redeployed = false;
	int rc = r->update.rollback ? control_service_roll_back(c, s, e)
				    : service_spec_update(c, s, r, &redeployed, e);

	if (rc == 0 && c->restored && service_canary(s) && s->update.number != old->update.number)
		service_canary_promote(s, c->now_ns); /* the rollback of a stack must not hold */
	else if (rc == 0 && !r->update.rollback)
		rc = control_canary_update(c, old, s, e);
	if (rc < 0)
		return rc;
	/* Only a rollback of the label `true` restores access from before the label existed. */
	s->link_local_by_label |=
		!service_link_local_is_allowed(old) || !service_link_local_is_allowed(s) ||
		(!r->update.rollback && !c->restored && !service_link_local_is_kept(old) &&
		 service_link_local_is_kept(s));
	if (c->restored)
		service_gate_open(s);
	if (s->deployment && s->update.number != old->update.number)
		s->deployment->request_version = r->version;
	if (c->restored) /* a stack's version takes the place of the previous spec */
		control_sticky_warn(
			c, &(struct service){.spec = old->spec, .previous_spec = r->service}, s,
			true);
	else
		control_sticky_warn(c, old, s, r->update.rollback);
	control_protection_changed(c, old, s,
				   r->update.rollback || c->restored ||
					   control_protection_is_undone(c, old, r));
	service_job_warn(c->view, old, s, r->update.rollback, &c->answer->warnings);
	control_history_record(c, r, old, s, redeployed);
	control_history_good_limit(c, old, s);
	return 0;
}

/* Returns `s`, which is a copy of `old`, to the target of the rollback `r`. */
static int service_restore(struct control *c, const struct service *old, struct service *s,
			   const struct control_request *r, struct err *e)
{
	struct control_request rollback = *r; /* shallow copy */
	int rc = control_history_stage(c, s, &rollback, e);
	struct service *staged;

	if (rc < 0)
		return rc;
	staged = object_clone(&s->o);
	rollback.update.rollback = true;
	rc = service_change(c, staged, s, &rollback, e);
	object_free(&staged->o);
	/* Undoing this must lead to the tasks that it replaces, and not to unpromoted canaries. */
	if (rc == 0 && service_canary(old) &&
	    s->template_version != service_regular_template(old)) {
		table_free(&service_spec_table, s->previous_spec);
		s->previous_spec = table_dup(&service_spec_table, old->previous_spec);
		table_done(&image_pins_table, &s->previous_images);
		table_copy(&image_pins_table, &s->previous_images, &old->previous_images);
	}
	return rc;
}

int control_service_update(struct control *c, const struct control_request *r, struct err *e)
{
	const struct object *o;
	struct service *s;
	int rc = store_resolve(c->view, KIND_SERVICE, r->id, &o, e);

	if (rc < 0)
		return rc;
	rc = service_update_check((const struct service *)o, r, e);
	if (rc < 0)
		return rc;
	rc = plan_check(c->view, &(struct strs){(char **)(uintptr_t)&o->id, 1}, r->check, e);
	if (rc < 0)
		return rc;
	s = object_clone(o);
	rc = r->update.to_version || r->update.rollback
		     ? service_restore(c, (const struct service *)o, s, r, e)
		     : service_change(c, (const struct service *)o, s, r, e);
	if (rc < 0) {
		object_free(&s->o);
		return rc;
	}
	if (r->update.client_run)
		s->client_run = r->update.client_run;
	if (!str_same(access_stack_of(o), access_stack_of(&s->o)))
		s->stack_life = stack_life_for(c->view, access_stack_of(&s->o));
	changes_update(c->out, o, &s->o, c->now_ns);
	str_set(&c->answer->id, o->id);
	control_proxy_trust_warn(c, (const struct service *)o, s);
	control_spec_warn(&s->spec, &c->answer->warnings);
	return 0;
}

/*
 * Marks the service for deletion; the reaper deletes it once its tasks have exited. Users no longer
 * see it, and renaming it to its ID frees its name at once.
 */
int control_service_remove(struct control *c, const struct control_request *r, struct err *e)
{
	const struct object *o;
	struct service *s;
	int rc = store_resolve(c->view, KIND_SERVICE, r->id, &o, e);

	if (rc < 0)
		return rc;
	if (((const struct service *)o)->pending_delete)
		return err_set(e, -ENOENT, "service %s not found", r->id);
	control_sticky_keep(c, (const struct service *)o);
	control_proxy_trust_warn(c, (const struct service *)o, NULL);
	control_pause_delete(c, o->id);
	if (store_get(c->view, KIND_CRASHES, o->id))
		changes_delete(c->out, store_get(c->view, KIND_CRASHES, o->id));
	removed_service_record(c->view, (const struct service *)o, c->now_ns, c->out);
	s = object_clone(o);
	s->pending_delete = true;
	str_set(&s->spec.name, o->id);
	changes_update(c->out, o, &s->o, c->now_ns);
	str_set(&c->answer->id, o->id);
	return 0;
}

/* Services that the caller does not see are ignored, like those that do not exist. */
int control_plan_check(struct control *c, const struct control_request *r, struct err *e)
{
	struct strs ids = {0};
	const struct object *o;
	int rc;

	STRS_EACH (ref, &r->ids)
		if (access_resolve(c->token, c->view, KIND_SERVICE, ref, &o, NULL) == 0)
			strs_add(&ids, o->id);
	rc = plan_check(c->view, &ids, r->check, e);
	strs_done(&ids);
	return rc;
}
