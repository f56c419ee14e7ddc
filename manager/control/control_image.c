/*
 * Records the image that the leader has resolved a service's tag to (model/value/image_pin.h).
 */
#include <string.h>

#include "base/limits/swarm/report.h"
#include "base/mem.h"
#include "manager/control/control.h"
#include "manager/control/control_isolation.h"
#include "manager/rules/service_history.h"
#include "manager/rules/service_images.h"
#include "manager/rules/service_spec.h"

/* The first pin for a platform wins, in this template and in those compatible with it. */
static void pin_record(struct control *c, const struct template *target,
		       const struct image_pin *pin)
{
	const struct template *old;
	struct store_walk w;

	store_walk_service_templates(&w, c->view, target->service);
	while ((old = store_walk_next(&w))) {
		struct template *t;

		if (image_pins_find(&old->images, str_or_empty(pin->platform)) ||
		    old->images.all.n >= LIMIT_IMAGE_PINS ||
		    !task_specs_compatible(&old->spec, &target->spec) ||
		    (old != target && !changes_fit(c->out)))
			continue;
		t = object_clone(&old->o);
		table_copy(&image_pin_table, LIST_ADD(&t->images.all), pin);
		changes_update(c->out, &old->o, &t->o, c->now_ns);
	}
}

/* Starts a rolling update. The new template has no pins yet, so the tag is resolved for it. */
static void pin_replace_tasks(struct control *c, const struct service *old,
			      const struct template *t)
{
	struct service *s = object_clone(&old->o);
	struct service_spec spec = old->spec; /* shallow copy */
	const struct version_cause cause = {.caller = old->origin ? old->origin->redeployer : NULL,
					    .now_ns = c->now_ns};

	spec.task.image_revision = service_image_revision_next(c->view, s);
	control_isolation_check_apply(c, t, &spec.task);
	service_spec_change(s, &spec, c->view, c->now_ns, c->out);
	service_history_record(c->view, old, s, &cause, c->out);
	changes_update(c->out, &old->o, &s->o, c->now_ns);
}

/* Completes a recheck of the tag. Each platform has a result, and any may trigger an update. */
static void pin_check_finish(struct control *c, const struct template *old,
			     const struct control_request *r)
{
	const struct service *s = store_service(c->view, old->service);
	struct template *t;

	if (r->image && s && !s->pending_delete && s->template_version == old->template_version)
		pin_replace_tasks(c, s, old);
	if (old->image_check != r->version)
		return;
	t = object_clone(&old->o);
	t->image_check = 0;
	changes_update(c->out, &old->o, &t->o, c->now_ns);
}

int control_image_pin(struct control *c, const struct control_request *r, struct err *e)
{
	const struct template *t =
		(const struct template *)store_get(c->view, KIND_TEMPLATE, str_or_empty(r->id));

	if (!t)
		return err_set(e, -ENOENT, "cannot pin the image: task template %s not found",
			       str_or_empty(r->id));
	if (r->image ? !image_pin_is_valid(r->image) : !r->version)
		return err_set(e, -EINVAL,
			       "cannot pin the image of service %s: no valid image ID or digest",
			       t->service_name);
	if (r->version)
		pin_check_finish(c, t, r);
	else
		pin_record(c, t, r->image);
	return 0;
}
