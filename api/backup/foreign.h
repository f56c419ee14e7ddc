/*
 * Chooses the snapshot of a restore whose parameter `from` names another service.
 */
#pragma once

#include "api/backup/request.h"

/*
 * Returns the snapshot of `from`, which is SERVICE[.SLOT], for the swarm with the ID `swarm`. The
 * service need not exist. Returns NULL and sets b->r->err as backup_snapshot_choose() does.
 */
const struct restic_snapshot *backup_foreign_choose(struct backup_request *b, const char *swarm,
						    const char *from);
