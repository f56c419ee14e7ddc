/*
 * Process scheduling attributes in config.json.
 *
 * This file translates the scheduler and I/O priority names of runtime-spec 1.2 to the kernel's
 * values. See spec_attrs.h.
 */
#include "runtime/container/spec/spec_attrs.h"

#include <errno.h>
#include <linux/ioprio.h>
#include <linux/sched.h>
#include <linux/sched/types.h>
#include <string.h>

#include "base/mem.h"

struct word {
	const char *name;
	unsigned int value;
};

static const struct word policies[] = {
	{"SCHED_OTHER", SCHED_NORMAL},
	{"SCHED_BATCH", SCHED_BATCH},
	{"SCHED_IDLE", SCHED_IDLE},
	{"SCHED_FIFO", SCHED_FIFO},
	{"SCHED_RR", SCHED_RR},
	{"SCHED_DEADLINE", SCHED_DEADLINE},
	{"SCHED_ISO", 4}, /* reserved; the kernel rejects it */
};

static const struct word flags[] = {
	{"SCHED_FLAG_RESET_ON_FORK", SCHED_FLAG_RESET_ON_FORK},
	{"SCHED_FLAG_RECLAIM", SCHED_FLAG_RECLAIM},
	{"SCHED_FLAG_DL_OVERRUN", SCHED_FLAG_DL_OVERRUN},
	{"SCHED_FLAG_KEEP_POLICY", SCHED_FLAG_KEEP_POLICY},
	{"SCHED_FLAG_KEEP_PARAMS", SCHED_FLAG_KEEP_PARAMS},
	{"SCHED_FLAG_UTIL_CLAMP_MIN", SCHED_FLAG_UTIL_CLAMP_MIN},
	{"SCHED_FLAG_UTIL_CLAMP_MAX", SCHED_FLAG_UTIL_CLAMP_MAX},
};

static const struct word io_classes[] = {
	{"IOPRIO_CLASS_RT", IOPRIO_CLASS_RT},
	{"IOPRIO_CLASS_BE", IOPRIO_CLASS_BE},
	{"IOPRIO_CLASS_IDLE", IOPRIO_CLASS_IDLE},
};

static int word_find(const struct word *list, size_t n, const char *name, unsigned int *ret)
{
	for (size_t i = 0; i < n; i++) {
		if (strcmp(list[i].name, name) == 0) {
			*ret = list[i].value;
			return 0;
		}
	}
	return -EINVAL;
}

int spec_scheduler_read(const struct spec_scheduler *s, struct sched_attr *ret, struct err *e)
{
	bool real_time;

	*ret = (struct sched_attr){.size = sizeof(*ret)};
	if (word_find(policies, ARRAY_LEN(policies), s->policy, &ret->sched_policy) < 0)
		return err_set(e, -EINVAL,
			       "config.json: process.scheduler.policy: unknown policy %.64s",
			       s->policy);
	for (size_t i = 0; i < s->flags.n; i++) {
		unsigned int bit;

		if (word_find(flags, ARRAY_LEN(flags), s->flags.v[i], &bit) < 0)
			return err_set(e, -EINVAL,
				       "config.json: process.scheduler.flags: unknown flag %.64s",
				       s->flags.v[i]);
		ret->sched_flags |= bit;
	}
	real_time = ret->sched_policy == SCHED_FIFO || ret->sched_policy == SCHED_RR;
	if (s->nice != SPEC_UNSET && (s->nice < -20 || s->nice > 19))
		return err_set(e, -EINVAL, "config.json: process.scheduler.nice is out of range");
	if (s->priority != SPEC_UNSET && s->priority != 0 && !real_time)
		return err_set(
			e, -EINVAL,
			"config.json: process.scheduler.priority requires SCHED_FIFO or SCHED_RR");
	if ((s->runtime > 0 || s->deadline > 0 || s->period > 0) &&
	    ret->sched_policy != SCHED_DEADLINE)
		return err_set(e, -EINVAL,
			       "config.json: process.scheduler.runtime, deadline and period "
			       "require SCHED_DEADLINE");
	ret->sched_nice = s->nice == SPEC_UNSET ? 0 : (int32_t)s->nice;
	ret->sched_priority = s->priority < 0 || s->priority > 99 ? 0 : (unsigned int)s->priority;
	ret->sched_runtime = (uint64_t)MAX_OF(s->runtime, 0);
	ret->sched_deadline = (uint64_t)MAX_OF(s->deadline, 0);
	ret->sched_period = (uint64_t)MAX_OF(s->period, 0);
	return 0;
}

int spec_io_priority_read(const struct spec_io_priority *p, int *ret, struct err *e)
{
	unsigned int class_;

	if (word_find(io_classes, ARRAY_LEN(io_classes), p->class_, &class_) < 0)
		return err_set(e, -EINVAL,
			       "config.json: process.ioPriority.class: unknown class %.64s",
			       p->class_);
	if (p->priority != SPEC_UNSET && (p->priority < 0 || p->priority > 7))
		return err_set(e, -EINVAL,
			       "config.json: process.ioPriority.priority is out of range");
	*ret = (int)(class_ << IOPRIO_CLASS_SHIFT) |
	       (p->priority == SPEC_UNSET ? 0 : (int)p->priority);
	return 0;
}

int spec_attrs_check(const struct spec_process *p, struct err *e)
{
	struct sched_attr attr;
	int value;
	int rc = p->scheduler.policy ? spec_scheduler_read(&p->scheduler, &attr, e) : 0;

	if (rc == 0 && p->io_priority.class_)
		rc = spec_io_priority_read(&p->io_priority, &value, e);
	if (rc < 0)
		return rc;
	rc = spec_affinity_check(p->exec_affinity.initial, "initial", e);
	if (rc < 0)
		return rc;
	return spec_affinity_check(p->exec_affinity.final, "final", e);
}
