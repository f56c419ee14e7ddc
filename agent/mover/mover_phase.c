/*
 * The tables of transitions of the mover's state machines. See mover_phase.h.
 */
#include "agent/mover/mover_phase.h"

#include <assert.h>

#include "base/log.h"
#include "base/mem.h"

struct transition {
	unsigned char from, event, to;
};

static const struct transition activity_transitions[] = {
	{ACTIVITY_NEW, ACTIVITY_ON_ORDER, ACTIVITY_NEW},
	{ACTIVITY_NEW, ACTIVITY_ON_START, ACTIVITY_ACTIVE},
	{ACTIVITY_NEW, ACTIVITY_ON_RESULT, ACTIVITY_ENDED},
	{ACTIVITY_NEW, ACTIVITY_ON_WITHDRAW, ACTIVITY_WITHDRAWN},
	{ACTIVITY_LOADED, ACTIVITY_ON_ORDER, ACTIVITY_CONFIRMED},
	{ACTIVITY_LOADED, ACTIVITY_ON_START, ACTIVITY_ACTIVE}, /* only an action that resumes */
	{ACTIVITY_LOADED, ACTIVITY_ON_RESULT, ACTIVITY_ENDED},
	{ACTIVITY_LOADED, ACTIVITY_ON_WITHDRAW, ACTIVITY_WITHDRAWN},
	{ACTIVITY_CONFIRMED, ACTIVITY_ON_ORDER, ACTIVITY_CONFIRMED},
	{ACTIVITY_CONFIRMED, ACTIVITY_ON_START, ACTIVITY_ACTIVE},
	{ACTIVITY_CONFIRMED, ACTIVITY_ON_RESULT, ACTIVITY_ENDED},
	{ACTIVITY_CONFIRMED, ACTIVITY_ON_WITHDRAW, ACTIVITY_WITHDRAWN},

	{ACTIVITY_ACTIVE, ACTIVITY_ON_ORDER, ACTIVITY_ACTIVE},
	{ACTIVITY_ACTIVE, ACTIVITY_ON_STOP, ACTIVITY_STOPPING},
	{ACTIVITY_ACTIVE, ACTIVITY_ON_RESULT, ACTIVITY_ENDED},
	{ACTIVITY_ACTIVE, ACTIVITY_ON_WITHDRAW, ACTIVITY_WITHDRAWING},
	{ACTIVITY_STOPPING, ACTIVITY_ON_ORDER, ACTIVITY_STOPPING},
	{ACTIVITY_STOPPING, ACTIVITY_ON_STOPPED, ACTIVITY_INTERRUPTED},
	{ACTIVITY_STOPPING, ACTIVITY_ON_RESULT, ACTIVITY_ENDED}, /* it has succeeded anyway */
	{ACTIVITY_STOPPING, ACTIVITY_ON_WITHDRAW, ACTIVITY_WITHDRAWING},
	{ACTIVITY_INTERRUPTED, ACTIVITY_ON_ORDER, ACTIVITY_INTERRUPTED},
	{ACTIVITY_INTERRUPTED, ACTIVITY_ON_START, ACTIVITY_ACTIVE},
	{ACTIVITY_INTERRUPTED, ACTIVITY_ON_RESULT, ACTIVITY_ENDED},
	{ACTIVITY_INTERRUPTED, ACTIVITY_ON_WITHDRAW, ACTIVITY_WITHDRAWN},
	{ACTIVITY_ENDED, ACTIVITY_ON_ORDER, ACTIVITY_ENDED},
	{ACTIVITY_ENDED, ACTIVITY_ON_WITHDRAW, ACTIVITY_OBSOLETE},

	{ACTIVITY_WITHDRAWING, ACTIVITY_ON_STOPPED, ACTIVITY_WITHDRAWN},
	{ACTIVITY_WITHDRAWING, ACTIVITY_ON_RESULT, ACTIVITY_OBSOLETE},
	{ACTIVITY_WITHDRAWN, ACTIVITY_ON_START, ACTIVITY_WITHDRAWING},
	{ACTIVITY_WITHDRAWN, ACTIVITY_ON_RESULT, ACTIVITY_OBSOLETE},
};

static const struct transition save_transitions[] = {
	{SAVE_DONE, SAVE_ON_CHANGE, SAVE_DUE},
	{SAVE_DONE, SAVE_ON_NEW_ORDER, SAVE_DUE},
	{SAVE_DUE, SAVE_ON_CHANGE, SAVE_DUE},
	{SAVE_DUE, SAVE_ON_NEW_ORDER, SAVE_DUE},
	{SAVE_DUE, SAVE_ON_START, SAVE_WRITING},

	{SAVE_WRITING, SAVE_ON_CHANGE, SAVE_WRITING_DUE},
	{SAVE_WRITING, SAVE_ON_NEW_ORDER, SAVE_WRITING_DUE},
	{SAVE_WRITING, SAVE_ON_SUCCESS, SAVE_DONE},
	{SAVE_WRITING, SAVE_ON_FAILURE, SAVE_FAILED},
	{SAVE_WRITING_DUE, SAVE_ON_CHANGE, SAVE_WRITING_DUE},
	{SAVE_WRITING_DUE, SAVE_ON_NEW_ORDER, SAVE_WRITING_DUE},
	{SAVE_WRITING_DUE, SAVE_ON_SUCCESS, SAVE_DUE},
	{SAVE_WRITING_DUE, SAVE_ON_FAILURE, SAVE_FAILED},

	{SAVE_FAILED, SAVE_ON_CHANGE, SAVE_FAILED},
	{SAVE_FAILED, SAVE_ON_NEW_ORDER, SAVE_DUE},
	{SAVE_FAILED, SAVE_ON_START, SAVE_RETRYING},
	{SAVE_RETRYING, SAVE_ON_CHANGE, SAVE_RETRYING_DUE},
	{SAVE_RETRYING, SAVE_ON_NEW_ORDER, SAVE_WRITING_DUE},
	{SAVE_RETRYING, SAVE_ON_SUCCESS, SAVE_DONE},
	{SAVE_RETRYING, SAVE_ON_FAILURE, SAVE_FAILED},
	{SAVE_RETRYING_DUE, SAVE_ON_CHANGE, SAVE_RETRYING_DUE},
	{SAVE_RETRYING_DUE, SAVE_ON_NEW_ORDER, SAVE_WRITING_DUE},
	{SAVE_RETRYING_DUE, SAVE_ON_SUCCESS, SAVE_DUE},
	{SAVE_RETRYING_DUE, SAVE_ON_FAILURE, SAVE_FAILED},
};

static const struct transition sweep_transitions[] = {
	{SWEEP_AWAITING_ORDERS, SWEEP_ON_ORDERS, SWEEP_DUE},
	{SWEEP_DONE, SWEEP_ON_ORDERS, SWEEP_DONE},
	{SWEEP_DONE, SWEEP_ON_CHANGE, SWEEP_DUE},
	{SWEEP_DUE, SWEEP_ON_ORDERS, SWEEP_DUE},
	{SWEEP_DUE, SWEEP_ON_CHANGE, SWEEP_DUE},
	{SWEEP_DUE, SWEEP_ON_START, SWEEP_RUNNING},
	{SWEEP_RUNNING, SWEEP_ON_ORDERS, SWEEP_RUNNING},
	{SWEEP_RUNNING, SWEEP_ON_CHANGE, SWEEP_RUNNING_DUE},
	{SWEEP_RUNNING, SWEEP_ON_SUCCESS, SWEEP_DONE},
	{SWEEP_RUNNING, SWEEP_ON_FAILURE, SWEEP_FAILED},
	{SWEEP_RUNNING_DUE, SWEEP_ON_ORDERS, SWEEP_RUNNING_DUE},
	{SWEEP_RUNNING_DUE, SWEEP_ON_CHANGE, SWEEP_RUNNING_DUE},
	{SWEEP_RUNNING_DUE, SWEEP_ON_SUCCESS, SWEEP_DUE},
	{SWEEP_RUNNING_DUE, SWEEP_ON_FAILURE, SWEEP_DUE},
	{SWEEP_FAILED, SWEEP_ON_ORDERS, SWEEP_FAILED},
	{SWEEP_FAILED, SWEEP_ON_CHANGE, SWEEP_DUE},
	{SWEEP_FAILED, SWEEP_ON_START, SWEEP_RUNNING},
};

static const struct transition trust_transitions[] = {
	{TRUST_FULL, TRUST_ON_FILE_LOST, TRUST_LOST},
	{TRUST_FULL, TRUST_ON_OLD_ORDERS, TRUST_OUTDATED},
	{TRUST_LOST, TRUST_ON_RECOVERED, TRUST_FULL},
	{TRUST_LOST, TRUST_ON_OLD_ORDERS, TRUST_LOST_OUTDATED},
	{TRUST_OUTDATED, TRUST_ON_TAKEOVER, TRUST_FULL},
	{TRUST_LOST_OUTDATED, TRUST_ON_RECOVERED, TRUST_OUTDATED},
	{TRUST_LOST_OUTDATED, TRUST_ON_TAKEOVER, TRUST_LOST},
};

/* Defines NAME_phase_next() and NAME_phase_apply() for the table NAME_transitions. */
#define MACHINE_DEFINE(name, count)                                                               \
	enum name##_phase name##_phase_next(enum name##_phase phase, enum name##_event event)     \
	{                                                                                         \
		for (size_t i = 0; i < ARRAY_LEN(name##_transitions); i++)                        \
			if (name##_transitions[i].from == phase &&                                \
			    name##_transitions[i].event == event)                                 \
				return (enum name##_phase)name##_transitions[i].to;               \
		return count;                                                                     \
	}                                                                                         \
	void name##_phase_apply(enum name##_phase *phase, enum name##_event event)                \
	{                                                                                         \
		enum name##_phase next = name##_phase_next(*phase, event);                        \
                                                                                                  \
		if (next == (count))                                                              \
			log_error("mover: event %d is illegal in " #name " phase %d", (int)event, \
				  (int)*phase);                                                   \
		assert(next != (count));                                                          \
		*phase = next;                                                                    \
	}

MACHINE_DEFINE(activity, ACTIVITY_PHASES)
MACHINE_DEFINE(save, SAVE_PHASES)
MACHINE_DEFINE(sweep, SWEEP_PHASES)
MACHINE_DEFINE(trust, TRUST_PHASES)
