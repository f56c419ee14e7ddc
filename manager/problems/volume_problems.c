/*
 * The rule for an image's VOLUMEs. See volume_problems.h.
 */
#include "manager/problems/volume_problems.h"

#include "base/mem.h"
#include "manager/rules/service_sticky.h"
#include "model/service/mount.h"
#include "model/swarm/service.h"

void volume_problems(const struct store *s, const struct service *svc, unsigned *visits,
		     const struct problem_sink *sink)
{
	const struct task *t = svc->pending_delete || service_data_is_disposable(&svc->spec)
				       ? NULL
				       : service_task_with_container(s, svc, visits);
	auto_free char *text =
		t ? image_volumes_warning(&svc->spec, &t->status.container->image_volumes) : NULL;
	struct problem_draft d = {
		.code = PROBLEM_DATA_NOT_KEPT,
		.object = &svc->o,
		.message = text,
		.advice =
			"Copy the data out with `shoal cp` first, because adding a mount replaces "
			"the task."};

	if (!text)
		return;
	d.task = t->o.id;
	problem_report(sink, &d, "%s loses data when a task is replaced", svc->spec.name);
}
