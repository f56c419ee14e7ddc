/*
 * Waiting for an event or a cancellation. See event.h.
 */
#include "builder/buildkit/event.h"

int event_wait(struct cancel *event, struct cancel *cancel, uint64_t ms, struct err *e)
{
	struct cancel_watch on_event, on_cancel;
	struct cancel either;

	cancel_init(&either);
	cancel_forward(event, &on_event, &either);
	cancel_forward(cancel, &on_cancel, &either);
	while (cancel_wait(&either, ms == EVENT_FOREVER ? INT32_MAX : ms, NULL) == 0 &&
	       ms == EVENT_FOREVER)
		;
	cancel_unwatch(&on_event);
	cancel_unwatch(&on_cancel);
	cancel_done(&either);
	if (cancel_is_signaled(event))
		return 0;
	return cancel_check(cancel, e) < 0 ? -ECANCELED : -ETIMEDOUT;
}
