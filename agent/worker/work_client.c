/*
 * Holds the task of an attached job (model/value/one_off.h) until its client is attached.
 *
 * Such a task has no log, so output that it wrote earlier would be lost.
 */
#include "agent/worker/worker_impl.h"
#include "base/limits/swarm/one_off.h"
#include "base/mem.h"
#include "base/str.h"
#include "model/value/labels.h"

#define CLIENT_POLL_MS 20

bool work_lacks_client(struct work *work)
{
	const struct container_spec *spec = work->record.template.spec.container;
	uint64_t now = uv_now(work->worker->config.loop);
	auto_free char *why = NULL;
	struct runner_state state;

	if (!spec || !str_same(strmap_get(&spec->labels, ATTACHED_LABEL), "true"))
		return false;
	state = work_inspect(work, work->id);
	if (state.attached || state.started || !state.exists)
		return false;
	if (!work->client_ms)
		work->client_ms = now + (uint64_t)LIMIT_ONE_OFF_CLIENT_S * 1000;
	if (now < work->client_ms) {
		work_schedule(work, now + CLIENT_POLL_MS);
		return true;
	}
	why = xasprintf("the command did not run, because no client attached within %d seconds",
			LIMIT_ONE_OFF_CLIENT_S);
	work_status(work, TASK_FAILED, "starting", why);
	worker_vault_prune(work->worker);
	return true;
}
