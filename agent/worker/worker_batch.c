/*
 * Batching of writes to the worker's database.
 *
 * A task often changes several times while one message is handled, and a message can have many
 * tasks. A batch stores only the last state of each, in one transaction.
 */
#include <utlist.h>

#include "agent/worker/worker_impl.h"

void work_save(struct work *work)
{
	struct worker *w = work->worker;

	work_index(work);
	if (!work->prev)
		DL_APPEND(w->unsaved, work);
	if (!w->batching)
		worker_batch_end(w);
}

void work_unbatch(struct work *work)
{
	if (!work->prev)
		return;
	DL_DELETE(work->worker->unsaved, work);
	work->prev = work->next = NULL;
}

void worker_batch_begin(struct worker *w)
{
	w->batching = true;
}

void worker_batch_end(struct worker *w)
{
	w->batching = false;
	if (w->unsaved || w->seen_unsaved)
		worker_store_write(w);
	w->seen_unsaved = false;
	while (w->unsaved)
		work_unbatch(w->unsaved);
}
