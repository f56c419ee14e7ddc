/*
 * The gate through which the scheduler passes each task of a stack with a quota. See README.md.
 */
#pragma once

#include "manager/quota/quota.h"

/* Returns the sizes of the tasks that are charged to the quota, in total. */
struct quota_amount quota_used(const struct store *s, const struct quota *q);

/*
 * Passes the charge of `old`, if it has one, to the unassigned task that replaces it. `old`
 * may be NULL.
 */
void quota_inherit(const struct store *s, const struct task *old, struct task *replacement);

struct quota_account {
	const struct quota *quota;
	struct quota_amount used; /* with the tasks that have passed the gate */
};

/* It starts zeroed, and lasts for one batch, during which the store must not change. */
struct quota_gate {
	LIST_OF(struct quota_account) accounts;
	/* These describe the selected template. */
	struct quota_account *account; /* NULL if it has no quota */
	const struct task_spec *spec;
};

/* Frees the gate's memory and zeroes it. */
void quota_gate_done(struct quota_gate *g);
/* Selects the template whose tasks the next calls are about. `svc` may be NULL. */
void quota_gate_select(struct quota_gate *g, const struct store *s, const struct service *svc,
		       const struct template *template);
/* Returns -EPERM if `t` must wait, given that `ahead` uncharged tasks will pass before it. */
int quota_gate_check(const struct quota_gate *g, const struct task *t, size_t ahead, struct err *e);
/* Charges a task that is about to be assigned, and gives it the quota's settings. */
void quota_gate_pass(struct quota_gate *g, struct task *t);
