/*
 * Emits image events in Docker's format. See image_event.h.
 */
#include "agent/engine/engine_impl.h"
#include "agent/engine/image_event.h"
#include "base/clock.h"

void image_event(struct engine *e, const char *action, const char *id, const char *name)
{
	struct strmap attributes = {0};
	struct engine_event ev = {.type = "image",
				  .action = action,
				  .id = id,
				  .scope = "local",
				  .time_ns = clock_wall_ns(),
				  .attributes = &attributes};

	if (name)
		strmap_set(&attributes, "name", name);
	engine_event(e, &ev);
	strmap_done(&attributes);
}

void image_event_removed(struct engine *e, const struct image_removed *r)
{
	STRS_EACH (name, &r->untagged)
		image_event(e, "untag", r->id, name);
	if (r->deleted.n)
		image_event(e, "delete", r->deleted.v[0], r->deleted.v[0]);
}

char *image_name_shown(const char *name)
{
	auto_ref ref = {0};

	if (!name || image_ref_parse(name, &ref, NULL) < 0)
		return NULL;
	image_ref_default_tag(&ref);
	return image_ref_familiar(&ref);
}

void image_event_named(struct engine *e, const char *id, const char *name)
{
	auto_free char *shown = image_name_shown(name);

	if (shown)
		image_event(e, "tag", id, shown);
}
