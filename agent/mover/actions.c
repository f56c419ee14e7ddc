/*
 * The table of actions. See actions.h.
 */
#include "agent/mover/actions.h"

#include "agent/mover/backup.h"
#include "agent/mover/copy_kept.h"
#include "agent/mover/handover.h"
#include "agent/mover/lease.h"
#include "agent/mover/send.h"
#include "agent/mover/verify.h"

const struct activity_action *activity_action_of(uint32_t action)
{
	static const struct activity_action *const actions[ORDER_ACTION_MAX] = {
		[ORDER_PREPARE] = &prepare_action,

		[ORDER_RECEIVE] = &receive_action,       [ORDER_SEND_LIVE] = &send_action,
		[ORDER_SEND_FINAL] = &send_action,       [ORDER_REPLICATE] = &replicate_action,

		[ORDER_BACKUP] = &backup_action,         [ORDER_FETCH] = &fetch_action,
		[ORDER_COPY_KEPT] = &copy_kept_action,   [ORDER_VERIFY] = &verify_action,

		[ORDER_INSTALL] = &install_action,       [ORDER_RETIRE] = &retire_action,
		[ORDER_DISCARD] = &discard_action,       [ORDER_EXPIRE] = &expire_action,

		[ORDER_HOLD_LEASE] = &lease_hold_action, [ORDER_GRANT_LEASE] = &lease_grant_action,
	};

	return action < ORDER_ACTION_MAX ? actions[action] : NULL;
}
