/*
 * The rules about a slot's volumes that requests and the controller share.
 * See docs/design/volumes.md.
 */
#pragma once

#include "manager/store/store.h"
#include "model/swarm/repository.h"
#include "model/swarm/slot_data.h"

#define store_repository(s) \
	((const struct swarm_repository *)store_get(s, KIND_REPOSITORY, REPOSITORY_ID))
/* Returns the slot's object, or NULL. */
const struct slot_data *store_slot_data(const struct store *s, const char *service, uint64_t slot);
/* Returns the service's object that follows `after`, its first one for NULL, or NULL at the end. */
const struct slot_data *store_slot_data_next(const struct store *s, const char *service,
					     const struct slot_data *after);
/* Returns a new object for a slot that has none. */
struct slot_data *slot_data_new(const struct store *s, const struct service *svc, uint64_t slot,
				int64_t now_ns);

/* Fills the empty `ret` like slot_data.volumes. Returns -EINVAL if they cannot be copied. */
int slot_volumes_read(const struct service *svc, uint64_t slot, struct strmap *ret, struct err *e);
/* Returns whether another sticky slot on the node, or on its way there, has one of the volumes. */
bool slot_volumes_are_shared(const struct store *s, const struct slot_data *d, const char *node);
/* Returns a digest of the slot's volumes. The caller frees its `p`. */
struct bytes slot_volumes_digest(const struct slot_data *d);
/* Returns whether a task of `svc` with `spec`, in `slot`, mounts one of the volumes. */
bool slot_volumes_are_mounted(const struct slot_data *d, const struct service *svc,
			      const struct task_spec *spec, uint64_t slot);
/* Returns the service of another live task that mounts one of them on the slot's node, or NULL. */
const struct service *slot_volumes_user(const struct store *s, const struct slot_data *d);
/* Returns whether the slot's node no longer reports a volume that it did. `slot` may be NULL. */
bool slot_has_lost_volume(const struct store *s, const struct sticky_slot *slot);
/* Returns whether the slot's node is ready, and has not reported that it lacks the volumes. */
bool slot_source_is_intact(const struct store *s, const struct slot_data *d);
/* Returns a one-off job that has not ended and is tied to the slot's present node, or NULL. */
const struct service *slot_one_off_job(const struct store *s, const struct slot_data *d);
/* Returns -EINVAL, and says why, if the slot cannot go to the node. Resources are not checked. */
int slot_target_check(const struct store *s, const struct service *svc, const struct slot_data *d,
		      const struct node *n, struct err *e);

/* Replaces the slot's operation with a new one. `to` may be NULL. */
struct slot_operation *slot_operation_begin(struct slot_data *d, enum operation_kind kind,
					    const char *id, const char *to, int64_t now_ns);

/* Returns a sentence, with a space after it, on how the slot can run without its node, or "". */
const char *slot_recovery_advice(const struct slot_data *d);

/* Returns whether the node exists and is ready. `id` may be NULL. */
bool node_id_is_ready(const struct store *s, const char *id);
/* Returns the node's hostname, or else its ID. */
const char *node_id_name(const struct store *s, const char *id);
