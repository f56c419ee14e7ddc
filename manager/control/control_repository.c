/*
 * Requests that set and remove the backup repository, and record the leader's work on it.
 *
 * The sender has already opened the repository; see api/backup/access.c.
 */
#include "base/crypt/seal.h"
#include "base/str.h"
#include "manager/control/control.h"
#include "manager/rules/maintenance.h"
#include "model/swarm/image_backup.h"

int control_repository_set(struct control *c, const struct control_request *r, struct err *e)
{
	const struct swarm_repository *old = store_repository(c->view), *given = r->repository;
	struct swarm_repository next = {
		.o = {.kind = KIND_REPOSITORY, .id = (char *)(uintptr_t)REPOSITORY_ID}};

	if (!given || !str_is_set(given->repository.id) || given->state_key.n != SEAL_KEY_LEN)
		return err_set(e, -EINVAL, "the request lacks the repository's ID or keys");
	if (control_feature_need(c, FEATURE_SLOT_DATA, CONTROL_SLOT_DATA_FEATURE, e) < 0)
		return e->code;
	next.o.created = next.o.updated = c->now_ns;
	if (old)
		next = *old; /* shallow copies */
	next.repository = given->repository;
	next.state_key = given->state_key;
	/* Without the results of earlier runs, the leader backs up the state at once. */
	next.state = next.prune = (struct repository_run){0};
	if (old && !str_same(old->repository.id, given->repository.id))
		next.images = NULL;
	if (old && !str_same(old->repository.id, given->repository.id))
		*LIST_ADD(&c->answer->warnings) =
			xasprintf("earlier snapshots stay in %s; back up each service again with "
				  "`shoal backup run`",
				  old->repository.location);
	if (old && old->repository.rehearsal && !given->repository.rehearsal)
		strs_add(&c->answer->warnings,
			 "this swarm is no longer a rehearsal, and now writes to the repository");
	if (old)
		changes_update(c->out, &old->o, object_clone(&next.o), c->now_ns);
	else
		changes_create(c->out, object_clone(&next.o));
	str_set(&c->answer->id, given->repository.id);
	return 0;
}

int control_repository_remove(struct control *c, const struct control_request *r, struct err *e)
{
	const struct swarm_repository *old = store_repository(c->view);

	if (!old)
		return err_set(e, -ENOENT, REPOSITORY_MISSING);
	changes_delete(c->out, &old->o);
	return 0;
}

static void run_record(struct repository_run *run, const struct repository_run *given)
{
	if (!given->ended)
		return;
	run->ended = given->ended;
	str_set(&run->error, given->error);
	run->code = given->code;
	run->code_ended = given->code_ended;
	if (!given->error)
		run->succeeded = given->succeeded;
	run->succeeded = MIN_OF(run->succeeded, run->ended); /* the clock may have been set back */
}

int control_repository_result(struct control *c, const struct control_request *r, struct err *e)
{
	const struct swarm_repository *old = store_repository(c->view);
	struct swarm_repository *next;

	if (!old || !r->repository || old->o.version.index != r->version)
		return err_set(e, -ESTALE, "the repository was replaced or removed");
	next = object_clone(&old->o);
	run_record(&next->state, &r->repository->state);
	run_record(&next->prune, &r->repository->prune);
	if (r->repository->images && !r->repository->state.error) {
		table_free(&image_backups_table, next->images);
		next->images = table_dup(&image_backups_table, r->repository->images);
	}
	if (r->repository->pruned)
		next->pruned = r->repository->pruned;
	if (r->repository->highest_date) {
		next->highest_date = r->repository->highest_date;
		str_set(&next->highest_dated, r->repository->highest_dated);
	}
	changes_update(c->out, &old->o, &next->o, c->now_ns);
	return 0;
}
