/*
 * The worker's indexes, with which one assignment costs the same among any number of tasks.
 *
 * A task is found by its template and its slot for as long as it is known, by its networks until it
 * has ended, and by its secrets and configs until it has ended or is marked for removal.
 */
#include <inttypes.h>

#include "agent/worker/worker_impl.h"
#include "base/mem.h"

char *worker_template_key(const char *service, uint64_t version)
{
	return xasprintf("%s.%" PRIu64, str_or_empty(service), version);
}

void work_index(struct work *work)
{
	struct worker *w = work->worker;
	const struct task *t = &work->record.task;
	const struct container_spec *c = work->record.template.spec.container;
	auto_free char *template = worker_template_key(t->service, t->template_version);
	auto_free char *slot = work_slot_key(work);

	multimap_remove(&work->links);
	multimap_add(&w->by_template, template, work, &work->links);
	if (slot)
		multimap_add(&w->by_slot, slot, work, &work->links);
	if (task_state_final(t->status.state))
		return;
	if (slot && !work_is_wanted(work))
		multimap_add(&w->by_slot, WORK_STOPPING_KEY, work, &work->links);
	LIST_EACH (a, &t->networks)
		multimap_add(&w->by_network, a->network, work, &work->links);
	if (!c || work->record.gone)
		return;
	LIST_EACH (r, &c->secrets)
		multimap_add(&w->by_secret, r->id, work, &work->links);
	LIST_EACH (r, &c->configs)
		multimap_add(&w->by_secret, r->id, work, &work->links);
}
