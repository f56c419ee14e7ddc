/*
 * Label filters and the final event of a prune. See prune.h.
 */
#include "api/prune.h"

#include <inttypes.h>

#include "agent/engine/engine_events.h"
#include "base/mem.h"

bool prune_labels_allow(const struct filters *f, const struct strmap *labels)
{
	return filters_match_labels(f, "label", labels) &&
	       !(filters_has(f, "label!") && filters_match_labels(f, "label!", labels));
}

void prune_announce(struct engine *engine, const char *type, int64_t reclaimed)
{
	auto_free char *bytes = xasprintf("%" PRId64, reclaimed);
	struct strmap attributes = {0};
	const struct engine_event ev = {
		.type = type, .action = "prune", .id = "", .attributes = &attributes};

	strmap_set(&attributes, "reclaimed", bytes);
	engine_event(engine, &ev);
	strmap_done(&attributes);
}
