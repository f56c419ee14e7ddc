/*
 * The progress of a build. See progress.h.
 */
#include "builder/common/progress.h"

#include <stdio.h>

#include "base/clock.h"

void progress_init(struct build_progress *p, const struct build_sink *sink)
{
	*p = (struct build_progress){.sink = *sink};
	(void)pthread_mutex_init(&p->lock, NULL);
}

void progress_done(struct build_progress *p)
{
	LIST_EACH (v, &p->vertices) {
		free((*v)->name);
		free((*v)->error);
		free(*v);
	}
	free(p->vertices.v);
	(void)pthread_mutex_destroy(&p->lock);
}

struct build_vertex *progress_add(struct build_progress *p, const char *fmt, ...)
{
	struct build_vertex *v = xcalloc(1, sizeof *v);
	va_list args;

	va_start(args, fmt);
	if (vasprintf(&v->name, fmt, args) < 0)
		abort();
	va_end(args);
	(void)pthread_mutex_lock(&p->lock);
	*LIST_ADD(&p->vertices) = v;
	v->id = (unsigned)p->vertices.n;
	(void)pthread_mutex_unlock(&p->lock);
	return v;
}

void progress_announce(struct build_progress *p, struct build_vertex *v)
{
	(void)pthread_mutex_lock(&p->lock);
	p->sink.vertex(p->sink.arg, v);
	(void)pthread_mutex_unlock(&p->lock);
}

struct build_vertex *progress_start(struct build_progress *p, struct build_vertex *v)
{
	if (!v->started_ns) {
		v->started_ns = clock_wall_ns();
		progress_announce(p, v);
	}
	return v;
}

int progress_end(struct build_progress *p, struct build_vertex *v, int status, const struct err *e)
{
	v->completed_ns = clock_wall_ns();
	if (!v->started_ns)
		v->started_ns = v->completed_ns;
	/* Clients recognize this text, and show the vertex as cancelled instead of failed. */
	if (status < 0)
		str_set(&v->error, status == -ECANCELED ? "context canceled" : err_text(e));
	progress_announce(p, v);
	return status;
}

void progress_cached(struct build_progress *p, struct build_vertex *v)
{
	v->cached = true;
	(void)progress_end(p, v, 0, NULL);
}

void progress_status(struct build_progress *p, struct build_vertex *v, struct build_status *s)
{
	if (!s->started_ns)
		s->started_ns = clock_wall_ns();
	(void)pthread_mutex_lock(&p->lock);
	if (p->sink.status)
		p->sink.status(p->sink.arg, v, s);
	(void)pthread_mutex_unlock(&p->lock);
}

void progress_note(struct build_progress *p, struct build_vertex *v, const char *fmt, ...)
{
	char name[ERR_MSG_MAX];
	struct build_status s = {.name = name, .completed = true};
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(name, sizeof name, fmt, args);
	va_end(args);
	progress_status(p, v, &s);
}

void progress_log(struct build_progress *p, struct build_vertex *v, enum build_log_stream stream,
		  const void *data, size_t n)
{
	(void)pthread_mutex_lock(&p->lock);
	p->sink.log(p->sink.arg, v, stream, data, n);
	(void)pthread_mutex_unlock(&p->lock);
}

void progress_warn(struct build_progress *p, struct build_vertex *v, const struct build_warning *w)
{
	(void)pthread_mutex_lock(&p->lock);
	if (p->sink.warning)
		p->sink.warning(p->sink.arg, v, w);
	(void)pthread_mutex_unlock(&p->lock);
}
