/*
 * ORDER_BACKUP: runs the service's command, takes a snapshot, and saves that with restic.
 *
 * restic skips a file whose inode and times are those in the parent snapshot. That is sound only
 * for a parent that was saved from this very directory, so the copy remembers the last one.
 *
 * The snapshot's number comes from a listing of the repository. If that is incomplete, it gets
 * none.
 *
 * A snapshot with files that were read in place (files/in_place.h) is saved with the tag
 * TAG_UNCHECKED instead of RESTIC_TAG_SHOAL, so nothing takes it for a backup. It gets the real tag
 * only after the check that those files have not changed. Otherwise the backup takes another.
 */
#include "agent/mover/backup.h"

#include <fcntl.h>
#include <inttypes.h>

#include "agent/engine/volumes/engine_volumes.h"
#include "agent/mover/backup_command.h"
#include "agent/mover/files/copy.h"
#include "agent/mover/snapshot.h"
#include "agent/restic/cache.h"
#include "agent/restic/report.h"
#include "agent/tool/tool.h"
#include "base/clock.h"
#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/hex.h"
#include "base/id.h"
#include "base/limits/snapshot.h"
#include "base/limits/swarm/repository.h"
#include "base/limits/swarm/tools.h"
#include "base/log.h"
#include "base/str.h"
#include "model/swarm/backup/restic_snapshot.h"
#include "model/value/backup/host_path.h"

#define PARENT_FILE "parent" /* in the copy */
#define TAG_UNCHECKED "shoal-unchecked"
#define HISTORY_BYTES 6
#define SHORT_ID_LEN 8
#define RESTIC_WITH_ANY_LINKS "restic 0.17" /* saves a link's target that is not UTF-8 */

struct backup {
	struct repository_work w;
	struct backup_command *command;
	struct snapshot *snapshot;
	struct backup_files files;
	LIST_OF(struct tool_mount) covers; /* the parts that restic reads in place */
	char *unsaved;                     /* see struct host_sources */
	struct strs unchecked; /* the snapshots that are left to forget; the last is a parent */
	unsigned attempts;     /* snapshots that it has taken */
	struct err link_err; /* the snapshot's refusal of a link, while restic's version is read */
	struct cancel cancel;
	char *repository_id;
	struct restic_date date;
	uint64_t sequence; /* the snapshot's number, or 0 */
	struct buf listed;
	int listing_status;
	char history[2 * HISTORY_BYTES + 1];
	char *parent;        /* NULL: restic reads every file */
	bool parent_failed;  /* restic has complained about it */
	bool parent_damaged; /* the repository has lost some of the parent's data */
	bool parent_suspect; /* restic has failed on a file without a reason, which may be that */
	bool stopped, ending;
	char *saved; /* the new snapshot's ID, which is abbreviated at first */
};

static void covers_free(struct backup *b)
{
	while (b->covers.n)
		free((char *)(uintptr_t)b->covers.v[--b->covers.n].target);
	free(TAKE_PTR(b->covers.v));
}

static void backup_release(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);

	b->unsaved = TAKE_PTR(b->files.sources.unsaved);
	backup_files_release(&b->files, b->w.dir);
}

static void backup_on_released(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);

	fd_close_at(&b->files.lock); /* if the thread has not started */
	covers_free(b);
	strs_done(&b->unchecked);
	cancel_done(&b->cancel);
	if (!b->w.err.code)
		str_set(&b->w.x->result.snapshot, b->saved);
	str_set(&b->w.x->result.unsaved, b->unsaved);
	activity_end(b->w.x, b->w.err.code, &b->w.err);
	free(b->unsaved);
	free(b->w.dir);
	free(b->repository_id);
	free(b->parent);
	free(b->saved);
	buf_done(&b->listed);
	free(b);
}

static void backup_end(struct backup *b);

static void backup_on_cleaned(void *arg, int status, struct buf *output, const struct err *e)
{
	struct backup *b = arg;

	b->w.restic = NULL;
	if (status < 0)
		log_warn("cannot remove the snapshots with the tag " TAG_UNCHECKED ": %s",
			 err_text(e));
	strs_done(&b->unchecked);
	backup_end(b);
}

static void backup_end(struct backup *b)
{
	b->ending = true;
	if (!b->unchecked.n || b->stopped) {
		b->w.job = (struct job){.run = backup_release, .done = backup_on_released};
		engine_job_start(b->w.x->engine, &b->w.job, JOB_THREAD);
		return;
	}
	repository_work_run(&b->w, &(struct restic_command){.op = RESTIC_FORGET,
							    .ids = b->unchecked,
							    .timeout_ms = LIMIT_BACKUP_FORGET_MS,
							    .done = backup_on_cleaned});
}

/* ---- After restic ---- */

static void backup_record(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);
	auto_free char *path = xasprintf("%s/" PARENT_FILE, b->w.dir);
	char *id = restic_cache_snapshot(b->w.x->engine, b->repository_id, b->saved);

	if (!id) {
		j->status = err_set(&j->err, -EIO,
				    "cannot find snapshot %s in restic's cache; check the free "
				    "space of the data root",
				    b->saved);
		return;
	}
	free(b->saved);
	b->saved = id;
	(void)file_write_unsynced(AT_FDCWD, path, id, strlen(id), 0600);
}

static void backup_on_recorded(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);

	(void)repository_work_fails(&b->w, j->status, &j->err);
	backup_end(b);
}

static void backup_record_start(struct backup *b)
{
	b->w.job = (struct job){.run = backup_record, .done = backup_on_recorded};
	engine_job_start(b->w.x->engine, &b->w.job, JOB_POOL);
}

static void backup_save(struct backup *b);

static void backup_repeat_without_parent(struct backup *b)
{
	b->w.err = ERR_INIT;
	str_set(&b->parent, NULL);
	str_set(&b->saved, NULL);
	backup_save(b);
}

/* Continues after a failure that has left no snapshot. */
static void backup_on_failed(struct backup *b)
{
	if (b->w.err.code == -ENODATA && b->parent && b->parent_suspect && !b->stopped)
		backup_repeat_without_parent(b);
	else
		backup_end(b);
}

static void backup_on_forgotten(void *arg, int status, struct buf *output, const struct err *e)
{
	struct backup *b = arg;

	b->w.restic = NULL;
	if (status == 0) {
		backup_on_failed(b);
		return;
	}
	(void)err_wrap(&b->w.err, "remove the incomplete snapshot %s with `restic forget`",
		       b->saved);
	backup_end(b);
}

/* ---- After restic has read files in place ---- */

static void backup_snapshot(struct backup *b);
static void backup_on_waiting(void *arg, const struct err *why);

/* Finds the snapshot that `restic tag` has saved in place of the unchecked one. */
static void backup_on_tagged_listed(void *arg, int status, struct buf *output, const struct err *e)
{
	json_auto_t *list = json_loads(buf_text(output), 0, NULL);
	struct backup *b = arg;
	const char *id = NULL;
	json_t *each;
	size_t i;

	b->w.restic = NULL;
	json_array_foreach (list, i, each)
		if (str_has_prefix(
			    str_or_empty(json_string_value(json_object_get(each, "original"))),
			    b->saved))
			id = json_string_value(json_object_get(each, "id"));
	if (id && restic_id_is_valid(id)) {
		b->w.err = ERR_INIT;
		free(b->unchecked.v[--b->unchecked.n]);
		str_set(&b->saved, id);
		backup_record_start(b);
		return;
	}
	if (!repository_work_fails(&b->w, status, e))
		(void)err_set(&b->w.err, -EIO, "restic has not tagged snapshot %.8s", b->saved);
	backup_end(b);
}

/* An append-only server keeps the original, so only a listing tells whether it has succeeded. */
static void backup_on_tagged(void *arg, int status, struct buf *output, const struct err *e)
{
	struct backup *b = arg;
	auto_free char *tags =
		xasprintf(RESTIC_TAG_SHOAL "," RESTIC_TAG_SERVICE "%s", b->w.x->order.service_name);

	b->w.restic = NULL;
	(void)repository_work_fails(&b->w, status, e);
	if (b->stopped)
		backup_end(b);
	else
		repository_work_run(&b->w,
				    &(struct restic_command){.op = RESTIC_SNAPSHOTS,
							     .with_tags = tags,
							     .done = backup_on_tagged_listed});
}

static void backup_check(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);

	j->status = backup_files_check(b->w.x, &b->files, &b->cancel, &j->err);
}

/* restic also fails if a file vanishes, so the check comes before its error. */
static void backup_on_checked(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);

	if (j->status == -ESTALE && !b->stopped) {
		b->w.err = ERR_INIT;
		if (b->attempts < LIMIT_IN_PLACE_ATTEMPTS) {
			backup_snapshot(b);
			return;
		}
		(void)err_wrap(&j->err,
			       "the disk has no space for a copy of all files, and those that were "
			       "read in place have changed in %d attempts; free some space",
			       LIMIT_IN_PLACE_ATTEMPTS);
	}
	if (repository_work_fails(&b->w, j->status, &j->err))
		backup_on_failed(b);
	else
		repository_work_run(&b->w,
				    &(struct restic_command){.op = RESTIC_RETAG,
							     .id = b->saved,
							     .add_tag = RESTIC_TAG_SHOAL,
							     .remove_tag = TAG_UNCHECKED,
							     .lock_wait_ms = LIMIT_IN_PLACE_LOCK_MS,
							     .waiting = backup_on_waiting,
							     .done = backup_on_tagged});
}

static void backup_check_start(struct backup *b, int status, const struct err *e)
{
	if (!repository_work_fails(&b->w, status, e) && !b->saved)
		(void)err_set(&b->w.err, -EPROTO, "restic has not named its snapshot");
	if (b->saved)
		strs_add(&b->unchecked, b->saved);
	b->w.job = (struct job){.run = backup_check, .done = backup_on_checked};
	engine_job_start(b->w.x->engine, &b->w.job, JOB_THREAD);
}

/* ---- restic ---- */

static void backup_on_saved(void *arg, int status, struct buf *output, const struct err *e)
{
	struct backup *b = arg;
	bool complete = status == 0 && b->w.err.code != -ENODATA;

	b->w.restic = NULL;
	if (!b->w.err.code && b->parent &&
	    (b->parent_damaged || (status == -EIO && b->parent_failed))) {
		/* It is damaged, or was forgotten since the listing. */
		backup_repeat_without_parent(b);
	} else if (b->covers.n) {
		backup_check_start(b, status, e);
	} else if (complete && b->saved) {
		b->w.err = ERR_INIT; /* it was too late to stop it */
		backup_record_start(b);
	} else {
		(void)repository_work_fails(&b->w, status, e);
		if (!b->w.err.code)
			(void)err_set(&b->w.err, -EPROTO, "restic has not named its snapshot");
		if (b->saved && b->w.err.code == -ENODATA)
			repository_work_run(&b->w, &(struct restic_command){
							   .op = RESTIC_FORGET,
							   .id = b->saved,
							   .timeout_ms = LIMIT_BACKUP_FORGET_MS,
							   .done = backup_on_forgotten});
		else
			backup_on_failed(b);
	}
}

static void backup_on_line(void *arg, const char *line)
{
	struct backup *b = arg;
	struct volume_progress *progress = &b->w.x->result.progress;
	json_auto_t *message = json_loads(line, 0, NULL);
	const char *id = json_string_value(json_object_get(message, "snapshot_id"));
	json_int_t bytes = json_integer_value(json_object_get(message, "bytes_done"));
	struct err e = ERR_INIT;

	if (id && strlen(id) >= SHORT_ID_LEN && !id[hex_span(id)])
		str_set(&b->saved, id);
	progress->bytes = id ? progress->total : MIN_OF((uint64_t)bytes, progress->total);
	activity_set(b->w.x, ORDER_RUNNING, NULL);
	activity_report(b->w.x);
	if (!b->saved)
		(void)repository_work_fails(&b->w, backup_space_check(&b->files, &e), &e);
}

/* restic would skip the file and save a snapshot without it, so it is stopped at once. */
static void backup_on_error_line(void *arg, const char *line)
{
	struct backup *b = arg;
	json_auto_t *message = json_loads(line, 0, NULL);
	const char *item = json_string_value(json_object_get(message, "item"));
	struct err e = ERR_INIT;

	if (b->parent && memmem(line, strlen(line), b->parent, SHORT_ID_LEN))
		b->parent_failed = true;
	/* After a repair of the index, the parent may refer to data that is gone. */
	if (b->parent && (strstr(line, "the repository could be damaged") ||
			  strstr(line, "not found in the repository index"))) {
		b->parent_damaged = true;
		engine_restic_cancel(b->w.restic);
		return;
	}
	/* It does not count these as errors. */
	if (strstr(line, "can not obtain extended attribute") || strstr(line, "exist, skipping"))
		item = line;
	if (!item)
		return;
	(void)err_set(&e, -ENODATA, "restic cannot read %.200s in the snapshot; check the disk",
		      item);
	b->parent_suspect |= restic_line_lacks_reason(line);
	b->w.err = b->w.err.code == -ENODATA ? b->w.err : e;
	restic_cache_distrust(); /* it also reports a damaged tree of the parent in this way */
	engine_restic_cancel(b->w.restic);
}

static void backup_on_waiting(void *arg, const struct err *why)
{
	activity_set(((struct backup *)arg)->w.x, ORDER_RUNNING, why);
}

static void backup_tags_add(const struct backup *b, struct strs *tags)
{
	const struct volume_order *o = &b->w.x->order;

	strs_add(tags, b->covers.n ? TAG_UNCHECKED : RESTIC_TAG_SHOAL);
	*LIST_ADD(tags) = xasprintf(RESTIC_TAG_SERVICE "%s", o->service_name);
	*LIST_ADD(tags) = xasprintf(RESTIC_TAG_SLOT "%" PRIu64, o->slot);
	*LIST_ADD(tags) = xasprintf(RESTIC_TAG_HISTORY "%s", b->history);
	if (str_is_set(o->stack))
		*LIST_ADD(tags) = xasprintf(RESTIC_TAG_STACK "%s", o->stack);
	if (o->stack_life)
		*LIST_ADD(tags) = xasprintf(RESTIC_TAG_LIFE "%" PRIu64, o->stack_life);
	if (o->retention_start)
		*LIST_ADD(tags) = xasprintf(RESTIC_TAG_RETENTION "%" PRIu64, o->retention_start);
	if (volumes_count_paths(&o->volumes))
		*LIST_ADD(tags) = host_paths_tag(b->w.x->engine, o);
	if (o->by_default)
		strs_add(tags, RESTIC_TAG_DEFAULT);
	if (o->renews)
		strs_add(tags, RESTIC_TAG_RENEWAL);
	else if (o->by_token)
		strs_add(tags, RESTIC_TAG_BY_TOKEN);
	else if (o->manual)
		strs_add(tags, RESTIC_TAG_MANUAL);
}

static void backup_save(struct backup *b)
{
	auto_free char *snapshot = xasprintf("%s/" COPY_SNAPSHOT, b->w.dir);
	CLEANUP(strs_done) struct strs tags = {0}, paths = {0};
	struct restic_backup backup = {.host = activity_context(b->w.x)->cluster,
				       .sequence = b->sequence,
				       .date = b->date,
				       .parent = b->parent,
				       .force = true};

	covers_free(b);
	LIST_EACH (part, &b->files.in_place.parts)
		if (part->omitted)
			*LIST_ADD(&b->covers) = (struct tool_mount){
				.source = part->source,
				.target = xasprintf("%s/%s", snapshot, part->path),
				.inode = part->inode};
	backup_tags_add(b, &tags);
	backup.tags = tags;
	LIST_EACH (volume, &b->w.x->order.volumes) {
		auto_free char *name = volume_dir_name(volume->key);

		*LIST_ADD(&paths) = xasprintf(RESTIC_VOLUMES "/%s", name);
	}
	repository_work_run(&b->w, &(struct restic_command){.op = RESTIC_BACKUP,
							    .backup = backup,
							    .paths = paths,
							    .background = true,
							    .dir = snapshot,
							    .dir_target = RESTIC_VOLUMES,
							    .covers = b->covers.v,
							    .n_covers = b->covers.n,
							    .line = backup_on_line,
							    .error_line = backup_on_error_line,
							    .waiting = backup_on_waiting,
							    .done = backup_on_saved});
}

/* ---- Before restic ---- */

/* Finds the number, and gives up a parent that the repository has lost or cannot read. */
static void backup_listing_read(struct backup *b)
{
	CLEANUP(restic_snapshots_done) struct restic_snapshots list = {0};
	bool has_parent = b->listing_status == -EMSGSIZE;

	if (restic_snapshots_parse(buf_text(&b->listed), b->listed.len, &list, NULL) == 0 &&
	    b->listing_status == 0)
		b->sequence = restic_sequence_next(&list, clock_wall_ns());
	LIST_EACH (s, &list)
		has_parent |= str_same(s->id, b->parent);
	if (!has_parent)
		str_set(&b->parent, NULL);
	buf_done(&b->listed);
}

/* Finds the history, the parent and the number. */
static void backup_describe(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);
	auto_free char *snapshot = xasprintf("%s/" COPY_SNAPSHOT, b->w.dir);
	auto_free char *path = xasprintf("%s/" PARENT_FILE, b->w.dir);
	auto_buf parent = BUF_INIT(RESTIC_ID_LEN), volumes = BUF_INIT(SIZE_MAX);
	uint8_t hash[SHA256_LEN];

	LIST_EACH (volume, &b->w.x->order.volumes) {
		struct volume v = {0};

		if (volume_is_path(volume->key)) /* it has no creation time that a restore keeps */
			continue;
		if (j->status == 0)
			j->status = volume_read_plain(snapshot, volume->key, &v, &j->err);
		(void)buf_addf(&volumes, "%s %" PRId64 "\n", volume->key, v.created_ns);
		table_done(&volume_table, &v);
	}
	crypto_sha256(buf_text(&volumes), volumes.len, hash);
	hex_encode(hash, HISTORY_BYTES, b->history);
	if (file_read_at(AT_FDCWD, path, &parent) == 0 && restic_id_is_valid(parent.p))
		b->parent = buf_take(&parent);
	backup_listing_read(b);
	if (b->unchecked.n)
		str_set(&b->parent, b->unchecked.v[b->unchecked.n - 1]);
}

static void backup_on_described(struct job *j)
{
	struct backup *b = container_of(j, struct backup, w.job);

	if (j->status == 0)
		j->status = backup_space_check(&b->files, &j->err);
	if (repository_work_fails(&b->w, j->status, &j->err))
		backup_end(b);
	else
		backup_save(b);
}

static void backup_on_listed(void *arg, int status, struct buf *output, const struct err *e)
{
	struct backup *b = arg;

	b->w.restic = NULL;
	b->listing_status = status;
	if (repository_work_fails(&b->w, status == -EUCLEAN || status == -EMSGSIZE ? 0 : status,
				  e)) {
		backup_end(b);
		return;
	}
	b->listed = *output;
	*output = BUF_INIT(0);
	b->w.job = (struct job){.run = backup_describe, .done = backup_on_described};
	engine_job_start(b->w.x->engine, &b->w.job, JOB_POOL);
}

/* Takes the snapshot again if restic is recent enough for the link that has failed it. */
static void backup_on_version(void *arg, int status, struct buf *output, const struct err *e)
{
	struct backup *b = arg;

	b->w.restic = NULL;
	b->files.any_links = status == 0 && str_has_prefix(buf_text(output), "restic ") &&
			     strverscmp(buf_text(output), RESTIC_WITH_ANY_LINKS) >= 0;
	if (repository_work_fails(&b->w, b->files.any_links ? 0 : -EILSEQ, &b->link_err)) {
		backup_end(b);
		return;
	}
	b->attempts--;
	backup_snapshot(b);
}

static void backup_on_snapshot(void *arg, int status, int64_t taken_ns, uint64_t bytes,
			       const struct err *e)
{
	struct backup *b = arg;

	b->snapshot = NULL;
	if (status == -EILSEQ && !b->files.any_links && !b->w.err.code) {
		b->link_err = *e;
		repository_work_run(&b->w, &(struct restic_command){.op = RESTIC_VERSION,
								    .done = backup_on_version});
		return;
	}
	if (repository_work_fails(&b->w, status, e)) {
		backup_end(b);
		return;
	}
	b->date = engine_restic_date(taken_ns);
	b->w.x->result.progress.total = bytes;
	repository_work_run(&b->w, &(struct restic_command){.op = RESTIC_SNAPSHOTS,
							    .with_tags = RESTIC_TAG_SHOAL,
							    .background = true,
							    .done = backup_on_listed});
}

static void backup_snapshot(struct backup *b)
{
	b->attempts++;
	b->sequence = 0;
	str_set(&b->parent, NULL);
	str_set(&b->saved, NULL);
	b->snapshot = snapshot_take_for_backup(b->w.x, &b->files, backup_on_snapshot, b);
}

static void backup_on_command(void *arg, int status, const struct err *e)
{
	struct backup *b = arg;

	b->command = NULL;
	if (repository_work_fails(&b->w, status, e))
		backup_end(b);
	else
		backup_snapshot(b);
}

static void backup_start(struct activity *x)
{
	const struct repository *r = activity_context(x)->repository;
	struct backup *b = x->state = xcalloc(1, sizeof *b);
	struct err e = ERR_INIT;

	b->w = (struct repository_work){.x = x, .dir = activity_copy_dir(x)};
	b->files.lock = -1;
	cancel_init(&b->cancel);
	b->repository_id = xstrdup(r ? r->id : NULL);
	if (!b->repository_id)
		(void)err_set(&e, -ENOENT,
			      "the swarm has no repository; run `shoal backup enable`");
	else if (!x->order.volumes.n)
		(void)err_set(&e, -EINVAL, "the slot has no volumes");
	else if (strpbrk(str_or_empty(x->order.stack),
			 ", \t\n\v\f\r")) /* it splits and trims them */
		(void)err_set(&e, -EINVAL,
			      "restic's tags cannot hold the comma or space in the stack's name");
	else if (str_is_set(x->order.command))
		(void)backup_command_start(x, backup_on_command, b, &b->command, &e);
	if (!b->command)
		backup_on_command(b, e.code, &e);
}

static void backup_stop(struct activity *x)
{
	struct backup *b = x->state;

	b->stopped = true;
	cancel_signal(&b->cancel);
	if (b->ending && b->w.restic)
		engine_restic_cancel(b->w.restic);
	/* The removal of an incomplete snapshot is left to finish. */
	if (b->w.err.code != -ENODATA && !b->ending)
		(void)repository_work_fails(&b->w, -ECANCELED, NULL);
	if (b->command)
		backup_command_cancel(b->command);
	if (b->snapshot)
		snapshot_cancel(b->snapshot);
}

const struct activity_action backup_action = {.start = backup_start, .stop = backup_stop};
