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

static const struct transition errand_transitions[] = {
	{ERRAND_NEW, ERRAND_ON_ORDER, ERRAND_NEW},
	{ERRAND_NEW, ERRAND_ON_START, ERRAND_ACTIVE},
	{ERRAND_NEW, ERRAND_ON_RESULT, ERRAND_ENDED},
	{ERRAND_NEW, ERRAND_ON_WITHDRAW, ERRAND_WITHDRAWN},
	{ERRAND_LOADED, ERRAND_ON_ORDER, ERRAND_CONFIRMED},
	{ERRAND_LOADED, ERRAND_ON_START, ERRAND_ACTIVE}, /* only an action that resumes */
	{ERRAND_LOADED, ERRAND_ON_RESULT, ERRAND_ENDED},
	{ERRAND_LOADED, ERRAND_ON_WITHDRAW, ERRAND_WITHDRAWN},
	{ERRAND_CONFIRMED, ERRAND_ON_ORDER, ERRAND_CONFIRMED},
	{ERRAND_CONFIRMED, ERRAND_ON_START, ERRAND_ACTIVE},
	{ERRAND_CONFIRMED, ERRAND_ON_RESULT, ERRAND_ENDED},
	{ERRAND_CONFIRMED, ERRAND_ON_WITHDRAW, ERRAND_WITHDRAWN},

	{ERRAND_ACTIVE, ERRAND_ON_ORDER, ERRAND_ACTIVE},
	{ERRAND_ACTIVE, ERRAND_ON_STOP, ERRAND_STOPPING},
	{ERRAND_ACTIVE, ERRAND_ON_RESULT, ERRAND_ENDED},
	{ERRAND_ACTIVE, ERRAND_ON_WITHDRAW, ERRAND_WITHDRAWING},
	{ERRAND_STOPPING, ERRAND_ON_ORDER, ERRAND_STOPPING},
	{ERRAND_STOPPING, ERRAND_ON_STOPPED, ERRAND_INTERRUPTED},
	{ERRAND_STOPPING, ERRAND_ON_RESULT, ERRAND_ENDED}, /* it has succeeded anyway */
	{ERRAND_STOPPING, ERRAND_ON_WITHDRAW, ERRAND_WITHDRAWING},
	{ERRAND_INTERRUPTED, ERRAND_ON_ORDER, ERRAND_INTERRUPTED},
	{ERRAND_INTERRUPTED, ERRAND_ON_START, ERRAND_ACTIVE},
	{ERRAND_INTERRUPTED, ERRAND_ON_RESULT, ERRAND_ENDED},
	{ERRAND_INTERRUPTED, ERRAND_ON_WITHDRAW, ERRAND_WITHDRAWN},
	{ERRAND_ENDED, ERRAND_ON_ORDER, ERRAND_ENDED},
	{ERRAND_ENDED, ERRAND_ON_WITHDRAW, ERRAND_OBSOLETE},

	{ERRAND_WITHDRAWING, ERRAND_ON_STOPPED, ERRAND_WITHDRAWN},
	{ERRAND_WITHDRAWING, ERRAND_ON_RESULT, ERRAND_OBSOLETE},
	{ERRAND_WITHDRAWN, ERRAND_ON_START, ERRAND_WITHDRAWING},
	{ERRAND_WITHDRAWN, ERRAND_ON_RESULT, ERRAND_OBSOLETE},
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

MACHINE_DEFINE(errand, ERRAND_PHASES)
MACHINE_DEFINE(save, SAVE_PHASES)
MACHINE_DEFINE(sweep, SWEEP_PHASES)
MACHINE_DEFINE(trust, TRUST_PHASES)
