/*
 * Chooses the snapshot of a restore from another service. See foreign.h.
 */
#include "api/backup/foreign.h"

#include <inttypes.h>

#include "base/str.h"

static bool snapshot_is_named(const struct restic_snapshot *s, const void *from)
{
	auto_free char *slot = s->is_state ? NULL : slot_data_id(s->service, s->slot);

	return slot && (str_same(s->service, from) || str_same(slot, from));
}

const struct restic_snapshot *backup_foreign_choose(struct backup_request *b, const char *swarm,
						    const char *from)
{
	const struct restic_snapshots *list = &b->snapshots;

	backup_snapshots_filter(b, snapshot_is_named, from);
	if (!list->n)
		(void)err_set(
			&b->r->err, -ENOENT,
			"the repository has no snapshot of \"%.100s\"%s; see `shoal backup ls`",
			from, access_is_scoped(b->r->token) ? " in this token's stacks" : "");
	LIST_EACH (s, list)
		if (s->slot != list->v->slot && !http_req_arg(b->r->http, "snapshot"))
			(void)err_set(
				&b->r->err, -EINVAL,
				"%s has snapshots of several slots; name one, such as %s.%" PRIu64,
				from, from, list->v->slot);
	return b->r->err.code ? NULL : backup_snapshot_choose(b, swarm, snapshot_is_named, from);
}
