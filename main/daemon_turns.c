/*
 * Logging of long event-loop iterations.
 */
#include "main/daemon_turns.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/stream/turn.h"

#define MINUTE_MS 60000
#define LONG_NS (20 * NS_PER_MS)
#define MUCH_TOO_LONG_NS (500 * NS_PER_MS) /* longer than the default election timeout */

static void minute_end(struct turns *t, uint64_t now_ms)
{
	enum log_level level = t->longest_ns < MUCH_TOO_LONG_NS ? LOG_LEVEL_INFO : LOG_LEVEL_WARN;

	if (t->longest_ns >= LONG_NS)
		log_line(level, "busy for %.0f ms at a stretch: heartbeats and clients waited",
			 (double)t->longest_ns / NS_PER_MS);
	t->longest_ns = 0;
	t->since_ms = now_ms;
}

static void on_turn(uv_prepare_t *prepare)
{
	struct turns *t = prepare->data;
	uint64_t now_ms = uv_now(prepare->loop), took = turn_spent_ns();

	if (took >= LONG_NS)
		log_debug("busy for %.0f ms at a stretch", (double)took / NS_PER_MS);
	if (took > t->longest_ns)
		t->longest_ns = took;
	if (now_ms - t->since_ms >= MINUTE_MS)
		minute_end(t, now_ms);
	turn_begin();
}

void turns_watch(struct turns *t, uv_loop_t *loop)
{
	(void)uv_prepare_init(loop, &t->prepare);
	t->prepare.data = t;
	t->longest_ns = 0;
	t->since_ms = uv_now(loop);
	turn_begin();
	(void)uv_prepare_start(&t->prepare, on_turn);
	uv_unref((uv_handle_t *)&t->prepare);
}

void turns_stop(struct turns *t)
{
	uv_close((uv_handle_t *)&t->prepare, NULL);
}
