/*
 * Spec changes, rollbacks and template comparison.
 *
 * A service has few templates (one per version that a task still uses), so they are searched
 * linearly instead of being indexed.
 */
#include "manager/rules/update/service_spec.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "manager/rules/proxy/proxy_routes.h"
#include "manager/rules/proxy/route_restrictions.h"
#include "manager/rules/service/service_autoscale.h"
#include "manager/rules/update/service_good.h"
#include "manager/rules/update/service_history.h"
#include "manager/rules/update/service_images.h"
#include "manager/rules/update/service_ports.h"
#include "manager/rules/network/port_restrictions.h"
#include "manager/rules/backup/service_protection.h"
#include "manager/rules/volumes/service_sticky.h"
#include "manager/rules/update/service_targets.h"
#include "manager/store/store_index.h"
#include "manager/store/store_time.h"
#include "model/service/schedule.h"
#include "model/swarm/update/deployment.h"
#include "model/swarm/update/version.h"
#include "model/value/labels.h"
#include "scheduler/constraint.h"

struct object *service_template_make(const struct service *s, int64_t now_ns)
{
	char id[TEMPLATE_ID_MAX];
	struct template *t;

	template_id(s->o.id, s->template_version, id);
	t = object_new(KIND_TEMPLATE, id, now_ns);
	t->service = xstrdup(s->o.id);
	t->template_version = s->template_version;
	t->service_name = xstrdup(s->spec.name);
	for (size_t i = 0; i < s->spec.labels.n; i++)
		strmap_set(&t->service_labels, s->spec.labels.v[i].key, s->spec.labels.v[i].value);
	table_copy(&task_spec_table, &t->spec, &s->spec.task);
	if (t->spec.container && image_is_tag(t->spec.container->image)) {
		t->images.image = xstrdup(t->spec.container->image);
		t->images.force_update = t->spec.force_update;
	}
	if (s->spec.endpoint)
		t->endpoint = table_dup(&endpoint_spec_table, s->spec.endpoint);
	return &t->o;
}

/* Returns an existing template that matches the service's spec, or NULL. */
static const struct template *template_like(const struct store *view, const struct service *s)
{
	const struct template *t;
	struct store_walk w;

	store_walk_service_templates(&w, view, s->o.id);
	while ((t = store_walk_next(&w)))
		if (table_equal(&task_spec_table, &t->spec, &s->spec.task) &&
		    endpoint_host_ports_equal(t->endpoint, s->spec.endpoint))
			return t;
	return NULL;
}

/*
 * Reruns a job after an update. One that has or had a schedule runs only if the update has --force,
 * which a rollback never has.
 */
static void job_update(const struct service_spec *old, struct service *s, bool rollback,
		       int64_t now_ns, struct clock_mark clock)
{
	bool scheduled = schedule_is_set(&s->spec);
	bool forced = !rollback && s->spec.task.force_update > old->task.force_update;

	if (!scheduled || schedule_differs(old, &s->spec)) {
		table_free(&job_schedule_table, s->job->schedule);
		s->job->schedule = NULL;
	}
	if (scheduled && !s->job->schedule) {
		s->job->schedule = xcalloc(1, sizeof *s->job->schedule);
		s->job->schedule->since = now_ns;
	}
	if ((scheduled || schedule_is_set(old)) && !forced)
		return;
	if (s->job->last_execution)
		s->job->iteration.index++;
	s->job->last_execution = now_ns;
	s->job->started = (struct clock_stamp){now_ns, clock};
}

static bool tasks_are_equal(const struct service_spec *a, const struct service_spec *b)
{
	return table_equal(&task_spec_table, &a->task, &b->task) &&
	       endpoint_host_ports_equal(a->endpoint, b->endpoint);
}

/*
 * Replaces the spec with a copy of `spec`, and finds or creates its template. In a rollback,
 * `saved` holds the image pins that `spec` had before. Otherwise it is NULL.
 */
static void spec_set(struct service *s, const struct service_spec *spec,
		     const struct image_pins *saved, const struct store *view, int64_t now_ns,
		     struct changes *out)
{
	bool same_task = tasks_are_equal(&s->spec, spec);
	struct service_spec old = s->spec;

	s->spec = (struct service_spec){0};
	table_copy(&service_spec_table, &s->spec, spec);
	if (s->job)
		job_update(&old, s, saved != NULL, now_ns, store_clock_mark(view));
	table_done(&service_spec_table, &old);
	s->spec_version = store_version(view);
	s->repeated_version = 0;
	if (!same_task) {
		const struct template *like = template_like(view, s);

		s->template_version = like ? like->template_version : s->spec_version;
		if (!like) {
			struct object *made = service_template_make(s, now_ns);

			template_images_inherit(view, (struct template *)made, saved);
			changes_create(out, made);
		}
	}
	service_targets_change(s, view);
}

/* ---- Update runs ---- */

bool service_update_is_over(const struct service *s)
{
	const struct update_status *u = s->update_status;

	return u ? !update_is_open(u) : s->update.over == s->update.number;
}

static void run_begin(struct service *s)
{
	s->update.number++;
	s->update.total = s->update.failed = 0;
	table_free(&update_status_table, TAKE_PTR(s->update_status));
}

void service_update_forget(struct service *s)
{
	if (!service_update_is_over(s))
		return;
	s->update.over = s->update.number;
	table_free(&update_status_table, TAKE_PTR(s->update_status));
}

/* Returns true if the service has tasks beside which canaries can run. */
static bool service_takes_canaries(const struct service *s)
{
	return (s->spec.mode.global || service_replicas(&s->spec)) && !service_excludes_canaries(s);
}

static bool change_only_scales(const struct service *s, const struct service_spec *spec)
{
	struct service_spec rest = *spec; /* shallow copy */

	rest.mode = s->spec.mode;
	return service_replicas(spec) != service_replicas(&s->spec) &&
	       table_equal(&service_spec_table, &s->spec, &rest);
}

static void deployment_follow(const struct store *view, struct service *s, struct good_version good,
			      int64_t now_ns)
{
	auto_free char *ports = service_ports_required(view, s, good.template);

	deployment_begin(s, now_ns);
	if (!s->deployment)
		return;
	s->deployment->required_ports = TAKE_PTR(ports);
	s->deployment->good_version = good.number;
	s->deployment->good_template = good.template;
}

/* ---- Changes of the spec ---- */

/* What a new spec does to the service's tasks. */
enum change_class {
	CHANGE_IN_PLACE, /* no run begins, and one that is in progress continues */
	CHANGE_PROMOTES, /* the same, but it turns canaries off, which promotes those that run */
	CHANGE_ROLLS,    /* a run begins, without canaries */
	CHANGE_CANARIES, /* a run begins, with canaries beside the regular tasks */
	CHANGE_CANARIES_BESIDE_GOOD, /* the same, beside the tasks of an earlier good version */
};

/* What a rollback returns to after the change. It is stored as the previous spec. */
enum rollback_target {
	ROLLBACK_UNCHANGED,
	ROLLBACK_TO_REPLACED,  /* the spec that the change replaces */
	ROLLBACK_TO_LAST_GOOD, /* the last good version */
};

/* Returns whether there are unpromoted canaries, and `spec` does not return to the stable tasks. */
static bool change_continues_canaries(const struct service *s, const struct service_spec *spec)
{
	return service_canary(s) && s->previous_spec && !tasks_are_equal(s->previous_spec, spec);
}

/* Returns whether the change resumes a paused update, which scaling alone does not. */
static bool change_resumes(const struct service *s, const struct service_spec *spec)
{
	return service_is_paused(s) && !change_only_scales(s, spec);
}

/*
 * Returns whether the change needs a deployment to test a route against the good tasks that are
 * running. If new tasks are being deployed, their deployment tests the route instead.
 */
static bool change_tests_route(const struct store *view, const struct service *s,
			       const struct service_spec *spec)
{
	return service_route_needs_deployment(s, spec) &&
	       service_last_good(view, s).template == s->template_version &&
	       !update_is_open(s->update_status) && !service_canary(s) && proxy_enabled(view) &&
	       (service_update_is_over(s) || service_route_is_on_trial(s));
}

/* Returns what `spec` does to the tasks of `s`. */
static enum change_class change_classify(const struct store *view, const struct service *s,
					 const struct service_spec *spec)
{
	bool same_tasks = tasks_are_equal(&s->spec, spec);
	bool wants_canaries = canary_count(&spec->labels, 1) > 0;
	struct service_spec good;

	if (same_tasks && !change_resumes(s, spec) && !change_tests_route(view, s, spec))
		return change_continues_canaries(s, spec) && !wants_canaries ? CHANGE_PROMOTES
									     : CHANGE_IN_PLACE;
	if (!wants_canaries)
		return CHANGE_ROLLS;
	if (service_canary(s))
		return change_continues_canaries(s, spec) ? CHANGE_CANARIES : CHANGE_ROLLS;
	if (same_tasks || !service_takes_canaries(s))
		return CHANGE_ROLLS;
	if (!service_good_spec_borrow(view, s, &good))
		return CHANGE_CANARIES;
	/* A return to the last good version has nothing to be compared with. */
	return tasks_are_equal(&good, spec) ? CHANGE_ROLLS : CHANGE_CANARIES_BESIDE_GOOD;
}

/* Returns whether the current spec has only changed a route, and that deployment has failed. */
static bool route_has_failed(const struct service *s)
{
	return service_route_can_roll_back(s) && s->deployment->state == DEPLOYMENT_FAILED;
}

/*
 * Returns what a rollback must return to after the change. That is normally the replaced spec, but
 * not if it has unpromoted canaries or a failed route, or if its update continues.
 */
static enum rollback_target rollback_target_choose(const struct service *s,
						   const struct service_spec *spec,
						   enum change_class change)
{
	bool update_continues = s->previous_spec && update_is_open(s->update_status) &&
				tasks_are_equal(&s->spec, spec);

	if (change == CHANGE_CANARIES_BESIDE_GOOD)
		return ROLLBACK_TO_LAST_GOOD;
	if (change_continues_canaries(s, spec) || update_continues || route_has_failed(s) ||
	    table_equal(&service_spec_table, &s->spec, spec))
		return ROLLBACK_UNCHANGED;
	return ROLLBACK_TO_REPLACED;
}

/* Updates the previous spec. Call it before the current one is replaced. */
static void rollback_target_set(const struct store *view, struct service *s,
				enum rollback_target target)
{
	switch (target) {
	case ROLLBACK_UNCHANGED:
		break;
	case ROLLBACK_TO_REPLACED:
		table_free(&service_spec_table, s->previous_spec);
		s->previous_spec = table_dup(&service_spec_table, &s->spec);
		table_done(&image_pins_table, &s->previous_images);
		service_images_save(view, s, &s->previous_images);
		break;
	case ROLLBACK_TO_LAST_GOOD:
		(void)service_good_stage(view, s);
		break;
	}
}

void service_spec_change(struct service *s, const struct service_spec *spec,
			 const struct store *view, int64_t now_ns, struct changes *out)
{
	enum change_class change = change_classify(view, s, spec);
	struct good_version good = service_last_good(view, s);
	struct canary_status canaries = {.stable_template = change == CHANGE_CANARIES_BESIDE_GOOD
								    ? good.template
								    : service_regular_template(s)};

	rollback_target_set(view, s, rollback_target_choose(s, spec, change));
	spec_set(s, spec, NULL, view, now_ns, out);
	switch (change) {
	case CHANGE_IN_PLACE:
		service_update_forget(s);
		if (service_is_untried(s) && service_replicas(spec)) {
			deployment_finish(s, DEPLOYMENT_PROGRESSING, 0);
			deployment_progress(s->deployment, 0, now_ns);
		}
		break;
	case CHANGE_PROMOTES:
		service_update_forget(s);
		service_canary_promote(s, now_ns);
		break;
	case CHANGE_ROLLS:
		run_begin(s);
		deployment_follow(view, s, good, now_ns);
		break;
	case CHANGE_CANARIES:
	case CHANGE_CANARIES_BESIDE_GOOD:
		run_begin(s);
		deployment_follow(view, s, good, now_ns);
		s->deployment->canary = xmemdup(&canaries, sizeof canaries);
		break;
	}
}

/* ---- Rollbacks ---- */

/*
 * Copies the canary labels to `to`, so that an abort leaves canaries turned on even if the aborted
 * update has introduced them.
 */
static void canary_labels_keep(const struct service *s, struct service_spec *to)
{
	static const char *const names[] = {CANARY_LABEL, CANARY_WEIGHT_LABEL, CANARY_AUTO_LABEL};

	if (!service_canary(s) || canary_count(&to->labels, 1) ||
	    service_excludes_canaries(&(struct service){.spec = *to, .facts = s->facts}))
		return;
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (strmap_get(&s->spec.labels, names[i]))
			strmap_set(&to->labels, names[i], strmap_get(&s->spec.labels, names[i]));
}

/* Makes an automatic rollback a part of the deployment that has failed. */
static void deployment_roll_back(struct service *s, int64_t now_ns)
{
	struct deployment *d = s->deployment;

	if (!d || d->run + 1 != s->update.number)
		return;
	d->run = s->update.number;
	d->rolled_back = true;
	table_free(&canary_status_table, TAKE_PTR(d->canary));
	deployment_progress(d, 0, now_ns);
}

void service_spec_roll_back(struct service *s, bool swap, const struct store *view, int64_t now_ns,
			    struct changes *out)
{
	struct service_spec *to = TAKE_PTR(s->previous_spec);
	struct image_pins saved = s->previous_images;
	struct good_version good = service_last_good(view, s);

	s->previous_images = (struct image_pins){0};
	if (swap) {
		s->previous_spec = table_dup(&service_spec_table, &s->spec);
		service_images_save(view, s, &s->previous_images);
	}
	/* Docker's rollback undoes a change of only the scale. */
	if (s->autoscale || !service_version_specs_equal(&s->spec, to))
		service_scale_keep(s, to);
	service_sticky_keep(s, to);
	canary_labels_keep(s, to);
	(void)service_protection_keep(s, to);
	port_restrictions_keep(s, to);
	route_restrictions_keep(view, NULL, to);
	retention_start_update(view, &s->retention_start, s,
			       &(struct service){.spec = *to, .facts = s->facts}, false);
	spec_set(s, to, &saved, view, now_ns, out);
	run_begin(s);
	if (swap)
		deployment_follow(view, s, good, now_ns);
	else
		deployment_roll_back(s, now_ns);
	table_free(&service_spec_table, to);
	table_done(&image_pins_table, &saved);
}

/* ---- Checks against the store ---- */

/* Returns a service other than `self` that requests or holds exactly this port, or NULL. */
static const struct service *port_holder(const struct store *view, const struct port_config *p,
					 const char *self)
{
	const struct service *other;
	struct store_search w;

	for (store_search_start(&w, view, store_range_port(p)); (other = store_search_next(&w));)
		if (!self || strcmp(other->o.id, self) != 0)
			return other;
	return NULL;
}

/* Two services may share a host-mode port, because the scheduler keeps their tasks apart. */
const struct service *service_port_holder(const struct store *view, const struct service_spec *spec,
					  const char *self, struct port_config *ret_port)
{
	if (!spec->endpoint)
		return NULL;
	LIST_EACH (p, &spec->endpoint->ports) {
		struct port_config theirs = {.protocol = p->protocol,
					     .published = p->published,
					     .mode = PUBLISH_INGRESS};
		const struct service *holder;

		if (!p->published)
			continue;
		holder = port_holder(view, &theirs, self);
		if (!holder && p->mode != PUBLISH_HOST) {
			theirs.mode = PUBLISH_HOST;
			holder = port_holder(view, &theirs, self);
		}
		if (holder) {
			*ret_port = theirs;
			return holder;
		}
	}
	return NULL;
}

int service_rollback_check(const struct store *view, const struct service *s, struct err *e)
{
	struct port_config port;
	int rc;

	if (!s->previous_spec)
		return err_set(e, -ENOENT, "no previous spec is available");
	if (tasks_are_equal(&s->spec, s->previous_spec) && !service_route_can_roll_back(s))
		return err_set(e, -ENOENT, "the previous spec has the same tasks");
	rc = task_spec_references_check(view, &s->previous_spec->task, e);
	if (rc == 0)
		rc = proxy_published_check(view, s->previous_spec, e);
	if (rc < 0 || !service_port_holder(view, s->previous_spec, s->o.id, &port))
		return rc;
	/* The message is shown to all who see this service, so it does not name the other one. */
	return err_set(e, -EINVAL, "port '%" PRIu32 "' is already in use by another service",
		       port.published);
}

/* ---- Templates and tasks ---- */

bool service_template_borrow(const struct store *s, const struct task *t, struct template *ret)
{
	const struct template *template = store_template(s, t->service, t->template_version);
	const struct service *svc = store_service(s, t->service);

	if (!template)
		return false;
	*ret = *template;
	if (svc)
		ret->service_labels = svc->spec.labels;
	return true;
}

/*
 * Returns a shallow copy without registry credentials. They matter only for new tasks, so changing
 * them must not replace running ones.
 */
static struct task_spec spec_borrow(const struct task_spec *from, struct container_spec *container)
{
	struct task_spec ret = *from;

	if (ret.container) {
		*container = *ret.container;
		container->registry_auth = (struct bytes){0};
		ret.container = container;
	}
	return ret;
}

enum template_fit service_template_fit(const struct service *s, const struct template *old)
{
	struct container_spec container_a, container_b;
	struct task_spec a, b;

	if (!old)
		return TEMPLATE_DIFFERS;
	if (old->template_version == s->template_version)
		return TEMPLATE_SAME;
	if (!endpoint_host_ports_equal(old->endpoint, s->spec.endpoint))
		return TEMPLATE_DIFFERS;
	a = spec_borrow(&old->spec, &container_a);
	b = spec_borrow(&s->spec.task, &container_b);
	if (table_equal(&task_spec_table, &a, &b))
		return TEMPLATE_SAME;
	a.placement = b.placement = NULL; /* placement is checked per task */
	return table_equal(&task_spec_table, &a, &b) ? TEMPLATE_MOVES : TEMPLATE_DIFFERS;
}

static bool node_allows(const struct node *n, const struct placement *p)
{
	struct constraints c;
	bool ret;

	if (!n)
		return false; /* not placed yet, and it would be placed by the old constraints */
	if (!p || !p->constraints.n)
		return true;
	if (constraints_parse(&p->constraints, &c, NULL) < 0)
		return false;
	ret = constraints_match(&c, n);
	constraints_done(&c);
	return ret;
}

bool service_task_fits(const struct store *view, const struct service *s, const struct task *t,
		       enum template_fit fit)
{
	if (fit != TEMPLATE_MOVES)
		return fit == TEMPLATE_SAME;
	return node_allows(t->node ? store_node(view, t->node) : NULL, s->spec.task.placement);
}

bool service_task_is_current(const struct store *view, const struct service *s,
			     const struct task *t)
{
	if (t->template_version == s->template_version)
		return true;
	return service_task_fits(
		view, s, t,
		service_template_fit(s, store_template(view, t->service, t->template_version)));
}
