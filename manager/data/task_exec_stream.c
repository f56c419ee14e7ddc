/*
 * Connects an exec's client to the data stream of the task's node; see task_exec.h.
 *
 * Both directions have backpressure, so no queue grows without bound. A slow client pauses the
 * stream, which leaves output in TCP. Input waits here while the node has LIMIT_EXEC_INPUT bytes
 * unacknowledged.
 */
#include "manager/data/task_exec_impl.h"

#include <errno.h>

#include "base/limits/daemon.h"
#include "base/limits/swarm/service.h"
#include "base/limits/swarm/stream.h"
#include "base/mem.h"

#define INPUT_PIECE (64u << 10)
#define ERRNO_MAX 4095 /* the kernel's highest errno */

void live_state_set(struct live *x, enum task_exec_state state)
{
	x->v.state = state;
	x->since_ms = world_mono_ms(world_of(x->all));
}

/* Closing */

void live_stream_drop(struct live *x, int code, const char *why)
{
	if (x->stream)
		stream_leave(TAKE_PTR(x->stream), code, why);
	x->paused = false;
}

/* Marks the exec as ended. The client is notified once it has consumed the remaining output. */
static void live_ended(struct live *x)
{
	bool opened = x->v.state == TASK_EXEC_RUNNING;

	if (x->v.state == TASK_EXEC_ENDED)
		return;
	world_timer_stop(world_of(x->all), &x->limit);
	data_request_done(manager_services(x->all->manager)->data, &x->pending);
	live_state_set(x, TASK_EXEC_ENDED);
	x->notified = !opened;
	buf_done(&x->in);
	if (opened)
		world_timer_start(world_of(x->all), &x->soon, 0);
}

void live_broken(struct live *x, int code, const char *why)
{
	bool opened = x->v.state == TASK_EXEC_RUNNING;
	const struct task_exec_ops *ops = x->ops;
	struct err e = ERR_INIT;

	if (x->v.state == TASK_EXEC_ENDED)
		return;
	str_set(&x->v.error, why);
	live_stream_drop(x, -ECANCELED, why);
	live_ended(x);
	if (opened || !ops)
		return;
	x->ops = NULL;
	(void)err_set(&e, code, "%s", why);
	ops->opened(x->arg, code, &e);
}

static void limit_fire(struct world_timer *t)
{
	struct live *x = container_of(t, struct live, limit);
	auto_free char *why = xasprintf("node %s, which runs task %s, is not responding: nothing "
					"was executed; see \"node ls\"",
					x->v.node, x->v.task);

	live_broken(x, -ETIMEDOUT, why);
}

/* Output */

/* Delivers buffered output. Returns false if the client is not ready for it. */
static bool live_out_flush(struct live *x)
{
	if (x->out.len && x->ops && !x->ops->output(x->arg, x->out_stream, x->out.p, x->out.len))
		return false;
	buf_reset(&x->out);
	return true;
}

static void live_soon_fire(struct world_timer *t)
{
	struct live *x = container_of(t, struct live, soon);
	const struct task_exec_ops *ops = x->ops;

	if (!live_out_flush(x))
		return;
	if (x->paused && x->stream) {
		x->paused = false;
		stream_resume(x->stream);
	}
	if (x->v.state != TASK_EXEC_ENDED || x->notified || !ops)
		return;
	x->notified = true;
	x->ops = NULL;
	ops->end(x->arg);
}

void task_exec_resume(struct task_exec *v)
{
	struct live *x = live_of(v);
	world_timer_start(world_of(x->all), &x->soon, 0);
}

static void output_read(struct live *x, int stream, const struct frame_view *f)
{
	if (!x->ops || x->detach || x->ops->output(x->arg, stream, f->payload, f->len))
		return;
	x->out_stream = stream;
	(void)buf_add(&x->out, f->payload, f->len);
	x->paused = true;
	stream_pause(x->stream);
}

/* Input */

static void in_flush(struct live *x)
{
	while (x->in.len && x->in_flight < LIMIT_EXEC_INPUT) {
		size_t n = MIN_OF(MIN_OF(x->in.len, (size_t)INPUT_PIECE),
				  (size_t)LIMIT_EXEC_INPUT - x->in_flight);

		(void)stream_send_copy(x->stream, DATA_INPUT, x->in.p, n);
		buf_shift(&x->in, n);
		x->in_flight += n;
	}
	if (x->in_over && !x->in.len) {
		x->in_over = false;
		(void)stream_send_copy(x->stream, DATA_INPUT_END, NULL, 0);
	}
}

int task_exec_write(struct task_exec *v, const void *p, size_t n)
{
	struct live *x = live_of(v);
	if (!x->stream || x->v.state != TASK_EXEC_RUNNING || buf_add(&x->in, p, n) < 0)
		return 0;
	in_flush(x);
	x->in_full = x->in.len > 0;
	return x->in_full;
}

void task_exec_close_stdin(struct task_exec *v)
{
	struct live *x = live_of(v);
	if (!x->stream || x->v.state != TASK_EXEC_RUNNING)
		return;
	x->in_over = true;
	in_flush(x);
}

/* After the client has left, closes the stream once the node has received all of its input. */
static void left_check(struct live *x)
{
	if (x->left && !x->in.len && !x->in_flight)
		live_broken(x, -ECANCELED,
			    "the client disconnected; the process may still be running");
}

static void live_taken_read(struct live *x, const struct frame_view *f)
{
	uint64_t n = f->len == sizeof n ? le64_get(f->payload) : UINT64_MAX;

	if (n > x->in_flight) {
		live_broken(x, -EPROTO, "the task's node sent an invalid message");
		return;
	}
	x->in_flight -= n;
	in_flush(x);
	left_check(x);
	if (x->in_full && !x->in.len) {
		x->in_full = false;
		if (x->ops)
			x->ops->drain(x->arg);
	}
}

static void size_send(struct live *x)
{
	uint8_t bytes[2 * sizeof(uint32_t)];

	le32_put(bytes, x->rows);
	le32_put(bytes + sizeof(uint32_t), x->cols);
	(void)stream_send_copy(x->stream, DATA_RESIZE, bytes, sizeof bytes);
}

int task_exec_resize(struct task_exec *v, uint32_t rows, uint32_t cols, struct err *e)
{
	struct live *x = live_of(v);
	if (x->v.state == TASK_EXEC_ENDED)
		return err_set(e, -ESRCH, "exec %s has ended", x->v.id);
	x->rows = rows;
	x->cols = cols;
	if (x->stream)
		size_send(x);
	return 0;
}

/* Messages from the node */

static void live_open_read(struct live *x)
{
	if (x->v.state != TASK_EXEC_STARTING)
		return;
	world_timer_stop(world_of(x->all), &x->limit);
	live_state_set(x, TASK_EXEC_RUNNING);
	if (x->ops)
		x->ops->opened(x->arg, 0, NULL);
	if (x->detach)
		x->ops = NULL;
}

static void exit_read(struct live *x, const struct frame_view *f)
{
	struct data_exit end = {0};

	if (tlv_read(&data_exit_table, f->payload, f->len, &end, NULL) < 0) {
		live_broken(x, -EPROTO, "the task's node sent an invalid message");
		return;
	}
	if (end.code) {
		live_broken(x, end.code > 0 && end.code <= ERRNO_MAX ? -end.code : -EIO,
			    str_is_set(end.error) ? end.error : "the process did not start");
	} else {
		live_open_read(x); /* the client needs a response even if DATA_OPEN is missing */
		x->v.has_code = true;
		x->v.exit_code = end.exit_code;
		live_stream_drop(x, 0, NULL);
		live_ended(x);
	}
	table_done(&data_exit_table, &end);
}

static void live_on_recv(struct stream *s, const struct frame_view *f, void *data)
{
	struct live *x = data;

	(void)s;
	switch (f->type) {
	case DATA_OPEN:
		live_open_read(x);
		break;
	case DATA_STDOUT:
	case DATA_STDERR:
		output_read(x, f->type == DATA_STDERR ? 2 : 1, f);
		break;
	case DATA_TAKEN:
		live_taken_read(x, f);
		break;
	case DATA_INPUT_READ:
		if (x->ops && x->ops->input_read)
			x->ops->input_read(x->arg);
		break;
	case DATA_EXIT:
		exit_read(x, f);
		break;
	default: /* from a later version */
		break;
	}
}

static void live_on_closed(struct stream *s, const struct err *why, void *data)
{
	struct live *x = data;
	auto_free char *text =
		xasprintf("lost the connection to node %s; the process may still be running: %s",
			  x->v.node, err_text(why));

	(void)s;
	x->stream = NULL;
	x->paused = false;
	live_broken(x, -ENOTCONN, text);
}

void live_taken(struct data_open_request *a, struct stream *s)
{
	static const struct stream_ops ops = {.recv = live_on_recv, .closed = live_on_closed};
	struct live *x = container_of(a, struct live, pending);
	const struct data_exec message = {.config = {(uint8_t *)x->request.p, x->request.len},
					  .rows = x->rows,
					  .cols = x->cols,
					  .detach = x->detach,
					  .hang_up = x->v.hang_up};
	auto_buf bytes = BUF_INIT(LIMIT_FRAME);

	x->stream = s;
	stream_start(s, &ops, x);
	if (tlv_write(&data_exec_table, &message, &bytes) < 0 ||
	    stream_send_copy(s, DATA_EXEC, bytes.p, bytes.len) < 0)
		stream_close(s, -EMSGSIZE, "cannot send the command");
	buf_done(&x->request);
}

void task_exec_leave(struct task_exec *v)
{
	struct live *x = live_of(v);
	x->ops = NULL;
	if (x->v.state == TASK_EXEC_STARTING && x->detach)
		return; /* a detached exec starts even without its client */
	x->left = true;
	task_exec_resume(v); /* output is discarded from now on */
	left_check(x);
}

void live_init(struct live *x)
{
	x->out = BUF_INIT(LIMIT_FRAME);
	x->in = BUF_INIT(LIMIT_HTTP_STREAM);
	x->limit.fire = limit_fire;
	x->soon.fire = live_soon_fire;
	live_state_set(x, TASK_EXEC_CREATED);
}
