/*
 * Streams images between the image store and restic. See agent/engine/backup/engine_restic_image.h.
 *
 * A thread writes or reads the archive at one end of a socket pair, and restic has the other end.
 * The first failure of either stops both, and the run ends once both have.
 */
#include <sys/socket.h>

#include "agent/engine/backup/engine_restic.h"
#include "agent/engine/backup/engine_restic_image.h"
#include "agent/engine/image/engine_pull.h"
#include "agent/engine/image/image_event.h"
#include "agent/restic/cache.h"
#include "base/crypt/secret_memory.h"
#include "base/hex.h"
#include "base/str.h"
#include "model/swarm/backup/restic_snapshot.h"
#include "model/value/stack/shipped.h"
#include "runtime/image/export/save.h"
#include "runtime/image/store/store_hold.h"

/*
 * restic ends a chunk at the first 64 zeros after its minimum size of 512 KiB ("Backups and
 * Deduplication" in its design document). So many zeros after a layer keep the next layer out of
 * its chunks.
 */
#define LAYER_PADDING (513u << 10)
#define SHORT_ID_LEN 8

struct restic_image_run {
	struct engine *engine;
	void (*done)(void *arg, int status, const char *snapshot, const struct err *e);
	void *arg;
	struct repository repository;
	struct bytes password;
	char *id, *swarm, *snapshot;
	char *ref; /* finds the image: its ID, or the source of shipped files */
	struct strs tags;
	struct image_hold hold;

	struct engine_pull *pull;
	bool pulled;
	struct image_saving *saving;
	uint64_t written, read; /* bytes of the archive, by the thread's count and by restic's */
	struct event_labels labels;
	bool restic_failed; /* `err` is restic's -EIO, and the run has not been cancelled */
	bool reloaded;

	int socket; /* the thread's end */
	struct job job;
	bool working; /* the job has not ended */
	struct restic *restic;
	void (*next)(struct restic_image_run *r); /* follows once both have ended */
	struct err err;
};

/* ---- Steps ---- */

static void run_end(struct restic_image_run *r)
{
	struct engine *engine = r->engine;

	image_hold_release(engine->images, &r->hold);
	r->done(r->arg, r->err.code, r->err.code ? NULL : r->snapshot, &r->err);
	table_done(&repository_table, &r->repository);
	secret_free(r->password.p, r->password.n);
	free(r->id);
	free(r->ref);
	free(r->swarm);
	free(r->snapshot);
	strs_done(&r->tags);
	event_labels_done(&r->labels);
	fd_close_at(&r->socket);
	free(r);
	engine_release(engine);
}

/* Records the first failure, and stops restic. */
static void run_fail(struct restic_image_run *r, const struct err *e)
{
	if (!r->err.code)
		r->err = *e;
	if (r->restic)
		engine_restic_cancel(r->restic);
}

static void run_continue(struct restic_image_run *r)
{
	if (!r->working && !r->restic)
		r->next(r);
}

/* restic would save a truncated archive, so it sees the end of its input only after a success. */
static void run_on_worked(struct job *j)
{
	struct restic_image_run *r = container_of(j, struct restic_image_run, job);

	r->working = false;
	if (j->status < 0)
		run_fail(r, &j->err);
	else if (r->restic && !r->err.code)
		(void)shutdown(r->socket, SHUT_WR);
	run_continue(r);
}

/* Calls `work`, which may be NULL, on a thread of its own. */
static void run_work(struct restic_image_run *r, void (*work)(struct job *j),
		     void (*next)(struct restic_image_run *r))
{
	r->next = next;
	r->working = true;
	r->job = (struct job){.run = work, .done = run_on_worked};
	engine_job_start(r->engine, &r->job, JOB_THREAD);
}

static void run_on_restic_done(void *arg, int status, struct buf *output, const struct err *e)
{
	struct restic_image_run *r = arg;

	r->restic = NULL;
	r->restic_failed = status == -EIO && !r->err.code;
	if (status < 0)
		run_fail(r, e);
	run_continue(r);
}

/* Opens the socket pair. Returns restic's end, which the caller closes, or -errno. */
static int run_connect(struct restic_image_run *r)
{
	int ends[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
		return err_sys(&r->err, "cannot start restic");
	r->socket = ends[0];
	return ends[1];
}

static void run_restic(struct restic_image_run *r, struct restic_command *c)
{
	c->repository = &r->repository;
	c->password = r->password;
	c->done = run_on_restic_done;
	c->arg = r;
	r->restic = engine_restic_run(r->engine, c);
}

static struct restic_image_run *run_new(struct engine *engine,
					const struct restic_image_request *request)
{
	struct restic_image_run *r = xmalloc(sizeof *r);

	*r = (struct restic_image_run){.engine = engine,
				       .done = request->done,
				       .arg = request->arg,
				       .id = xstrdup(request->id),
				       .swarm = xstrdup(request->swarm),
				       .snapshot = xstrdup(request->snapshot),
				       .socket = -1};
	r->ref = xstrdup(shipped_is_source(request->name) ? request->name : request->id);
	table_copy(&repository_table, &r->repository, request->repository);
	if (request->password.n)
		r->password = (struct bytes){secret_copy(request->password.p, request->password.n),
					     request->password.n};
	STRS_EACH (tag, &request->tags)
		strs_add(&r->tags, tag);
	engine_hold(engine);
	image_hold_add(engine->images, &r->hold, r->ref);
	return r;
}

void engine_restic_image_cancel(struct restic_image_run *r)
{
	struct err e = ERR_INIT;

	(void)err_set(&e, -ECANCELED, "the operation was cancelled");
	r->restic_failed = false;
	run_fail(r, &e);
	if (!r->pull)
		return;
	engine_image_pull_leave(TAKE_PTR(r->pull));
	run_work(r, NULL, run_end);
}

/* ---- Saving ---- */

static void save_finish(struct job *j)
{
	struct restic_image_run *r = container_of(j, struct restic_image_run, job);
	auto_free char *printed = TAKE_PTR(r->snapshot);

	image_saving_close(TAKE_PTR(r->saving));
	if (printed && r->read == r->written)
		r->snapshot = restic_cache_snapshot(r->engine, r->repository.id, printed);
	if (!r->snapshot)
		j->status = err_set(&j->err, -EIO,
				    "restic has not confirmed a snapshot of the whole image; check "
				    "the free space of the data root");
}

static void save_streamed(struct restic_image_run *r)
{
	run_work(r, save_finish, run_end);
}

static int piece_send(int socket, const struct buf *piece, struct err *e)
{
	for (size_t sent = 0; sent < piece->len;) {
		ssize_t n = send(socket, piece->p + sent, piece->len - sent, MSG_NOSIGNAL);

		if (n < 0 && errno != EINTR)
			return err_sys(e, "cannot pass the image to restic");
		sent += n > 0 ? (size_t)n : 0;
	}
	return 0;
}

static void save_write(struct job *j)
{
	struct restic_image_run *r = container_of(j, struct restic_image_run, job);
	const struct buf *piece;

	while ((j->status = image_saving_next(r->saving, &piece, &j->err)) > 0 &&
	       (j->status = piece_send(r->socket, piece, &j->err)) == 0)
		r->written += piece->len;
}

static void save_on_line(void *arg, const char *line)
{
	struct restic_image_run *r = arg;
	json_auto_t *message = json_loads(line, 0, NULL);
	const char *id = json_string_value(json_object_get(message, "snapshot_id"));

	if (!id || strlen(id) < SHORT_ID_LEN || id[hex_span(id)])
		return;
	str_set(&r->snapshot, id);
	r->read = (uint64_t)json_integer_value(json_object_get(message, "total_bytes_processed"));
}

static void save_stream(struct restic_image_run *r)
{
	auto_free char *tags = xasprintf(RESTIC_TAG_SHOAL "," RESTIC_TAG_IMAGE "%s", r->id);
	auto_close int theirs = r->err.code ? -1 : run_connect(r);

	if (theirs < 0) {
		save_streamed(r);
		return;
	}
	run_restic(r, &(struct restic_command){
			      .op = RESTIC_BACKUP,
			      .backup = {.host = r->swarm, .tags = {&tags, 1}, .force = true},
			      .file = RESTIC_IMAGE_FILE,
			      .background = true,
			      .input_fd = &theirs,
			      .line = save_on_line});
	run_work(r, save_write, save_streamed);
}

/* Opens the image's archive. It leaves `saving` NULL if the image has yet to be downloaded. */
static void save_open(struct job *j)
{
	struct restic_image_run *r = container_of(j, struct restic_image_run, job);
	char id[DIGEST_TEXT_LEN + 1];

	if (!r->pulled && image_id(r->engine->images, r->ref, id, NULL) == -ENOENT)
		return;
	j->status = image_saving_open(r->engine->images, &(struct strs){&r->ref, 1}, NULL,
				      &r->saving, &j->err);
	if (j->status == 0)
		image_saving_pad(r->saving, LAYER_PADDING);
}

static void save_on_pulled(void *arg, int status, const struct pull_result *results, size_t n,
			   const struct err *e)
{
	struct restic_image_run *r = arg;

	r->pull = NULL;
	r->pulled = true;
	if (status < 0) {
		run_fail(r, e);
		run_end(r);
	} else {
		run_work(r, save_open, save_stream);
	}
}

static void save_opened(struct restic_image_run *r)
{
	static const struct engine_pull_ops ops = {.done = save_on_pulled};
	static const struct registry_login anonymous;
	const struct pull_options options = {.login = &anonymous, .shared = true, .for_task = true};

	if (r->saving)
		save_stream(r);
	else if (r->err.code ||
		 engine_image_pull(r->engine, r->ref, &options, &ops, r, &r->pull, &r->err) < 0)
		run_end(r);
}

struct restic_image_run *engine_restic_image_save(struct engine *engine,
						  const struct restic_image_request *request)
{
	struct restic_image_run *r = run_new(engine, request);

	run_work(r, save_open, save_opened);
	return r;
}

/* ---- Loading ---- */

/* Gives the image those of its tags that are free. It blocks. */
static int tags_set(const struct restic_image_run *r, struct err *e)
{
	char other[DIGEST_TEXT_LEN + 1];

	STRS_EACH (tag, &r->tags)
		if (image_id(r->engine->images, tag, other, NULL) == -ENOENT &&
		    image_tag(r->engine->images, r->id, tag, e) < 0)
			return e->code;
	return 0;
}

static void load_read(struct job *j)
{
	struct restic_image_run *r = container_of(j, struct restic_image_run, job);
	struct image_loaded loaded;

	j->status = image_load(r->engine->images, r->socket,
			       &(struct image_load_options){.only = r->id}, &loaded, &j->err);
	table_done(&image_loaded_table, &loaded);
	if (j->status == 0)
		j->status = tags_set(r, &j->err);
	if (j->status == 0)
		event_labels_read(&r->labels, r->engine->images, r->id);
}

static void load_stream(struct restic_image_run *r);

/*
 * An image with the right ID is intact, whatever restic has reported. A load that restic has failed
 * is repeated once, because a prune may have moved the data.
 */
static void load_streamed(struct restic_image_run *r)
{
	if (r->job.status == 0) {
		r->err = ERR_INIT;
		image_event(r->engine, &r->labels, "load", r->id, r->id);
	} else if (r->restic_failed && !r->reloaded) {
		r->reloaded = true;
		r->err = ERR_INIT;
		fd_close_at(&r->socket);
		load_stream(r);
		return;
	}
	run_end(r);
}

/* Tags the image and clears `snapshot` if this host has it. */
static void load_find(struct job *j)
{
	struct restic_image_run *r = container_of(j, struct restic_image_run, job);
	char id[DIGEST_TEXT_LEN + 1];

	j->status = image_id(r->engine->images, r->ref, id, &j->err);
	if (j->status == 0) {
		str_set(&r->snapshot, NULL);
		j->status = tags_set(r, &j->err);
	} else if (j->status == -ENOENT && r->snapshot) {
		j->status = 0;
	}
}

static void load_stream(struct restic_image_run *r)
{
	auto_close int theirs = r->err.code || !r->snapshot ? -1 : run_connect(r);

	if (theirs < 0) {
		run_end(r);
		return;
	}
	run_restic(r, &(struct restic_command){.op = RESTIC_DUMP,
					       .id = r->snapshot,
					       .file = RESTIC_IMAGE_FILE,
					       .output_fd = &theirs});
	run_work(r, load_read, load_streamed);
}

struct restic_image_run *engine_restic_image_load(struct engine *engine,
						  const struct restic_image_request *request)
{
	struct restic_image_run *r = run_new(engine, request);

	run_work(r, load_find, load_stream);
	return r;
}
