/*
 * The view of a service. It is apart from views.h, so that most commands do not depend on
 * `struct service`.
 */
#pragma once

#include "cli/views.h"
#include "model/swarm/service.h"

struct service_count {
	uint64_t running;
	uint64_t desired;
	uint64_t completed;
	uint64_t outdated; /* running tasks of another version */
	struct strs outdated_images;
};
extern const struct table service_count_table;

struct service_view {
	struct service s;
	struct service_count *count;
	bool image_check;     /* the managers are still checking whether its tag has moved */
	bool link_local_kept; /* it has link-local access from before the label existed */
};
extern const struct table service_view_table;
VIEW_LIST(service_view);
