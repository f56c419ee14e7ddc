/*
 * The checks of a stack's rollbacks.
 *
 * They keep their own record of the apps that the stack's latest change has touched, and of the
 * releases that ran when a change had last succeeded in all of its apps.
 */
#include <string.h>

#include "manager/store/changes.h"
#include "sim/operator/follow.h"
#include "sim/operator/life.h"

/* After commands for single services, it is not known which version a retry continues. */
enum involvement { UNTOUCHED, PERHAPS_CHANGED, CHANGED };

static struct {
	enum involvement changed[APPS];    /* in the latest change */
	struct release *good_before[APPS]; /* each app's last good release before that change */
	struct release *undone[APPS];      /* what ran just before the latest rollback */
	bool automatic;                    /* that was a rollback on failure */
} stack;

/* Returns whether the app runs the release that was requested, and that has succeeded. */
static bool has_succeeded(const struct store *s, const struct app *a)
{
	return a->shown && a->shown == a->good && a->shown == a->requested &&
	       !service_is_unsettled(app_service(s, a));
}

static bool change_has_succeeded(const struct store *s)
{
	EACH_APP (a)
		if (!a->shown || (stack.changed[a->role] && !has_succeeded(s, a)))
			return false;
	return true;
}

static bool all_have_succeeded(const struct store *s)
{
	EACH_APP (a)
		if (!has_succeeded(s, a))
			return false;
	return true;
}

static void serving_note(const struct store *s, const struct app *a)
{
	const struct service *service = app_service(s, a);
	const struct task *t;
	struct store_walk w;
	unsigned ready = 0;

	if (!service || !service->deployment ||
	    service->deployment->state != DEPLOYMENT_PROGRESSING)
		return;
	for (store_walk_service_tasks(&w, s, a->id); (t = store_walk_next(&w));)
		ready += t->desired == TASK_RUNNING && t->status.state == TASK_RUNNING &&
			 !t->status.unready &&
			 release_of(&store_template(s, a->id, t->template_version)->spec) ==
				 a->shown;
	a->shown->was_serving |= ready >= app_wanted(s, service);
}

void stack_good_note(void)
{
	const struct store *s = leader_await();

	EACH_APP (a) {
		if (!history.file_deployed)
			serving_note(s, a);
		stack.good_before[a->role] = a->good;
	}
	if (history.stack_is_mixed || !change_has_succeeded(s))
		return;
	EACH_APP (a)
		history.stack_good[a->role] = a->shown;
}

void stack_changes_note(const bool changed[APPS], bool continues)
{
	bool any = false;

	EACH_APP (a)
		any |= changed[a->role];
	EACH_APP (a)
		if (changed[a->role] || (any && !continues))
			stack.changed[a->role] = changed[a->role] ? CHANGED : UNTOUCHED;
}

bool stack_has_changed(const struct app *a)
{
	return stack.changed[a->role] == CHANGED;
}

void stack_drift(void)
{
	history.file_deployed = history.guarded = false;
	memset(history.stack_good, 0, sizeof history.stack_good);
	memset(history.stack_back, 0, sizeof history.stack_back);
	EACH_APP (a)
		stack.changed[a->role] = PERHAPS_CHANGED;
}

bool stack_mix_note(struct release *ret[APPS])
{
	bool good = !history.stack_is_mixed && all_have_succeeded(leader_await());

	history.stack_is_mixed = !good;
	EACH_APP (a)
		ret[a->role] = a->shown;
	return good;
}

void stack_amendment_note(struct release *const before[APPS])
{
	memcpy(history.stack_back, before, sizeof history.stack_back);
}

void stack_rollback_begin(bool automatic)
{
	stack.automatic = automatic;
	EACH_APP (a)
		stack.undone[a->role] = a->shown;
}

void check_stack_undo(const struct store *s, const struct changes *batch)
{
	if (life.active)
		return;
	if (change_has_succeeded(s) && history.file_deployed && !history.stack_is_mixed)
		check_fail(CHECK_WRONG_UNDO,
			   "a deployment is undone, whose changes have succeeded");
	LIST_EACH (change, batch) {
		const struct app *a = change->kind == KIND_SERVICE && change->object
					      ? app_of((const void *)change->object)
					      : NULL;

		if (a && !stack.changed[a->role])
			check_fail(CHECK_WRONG_UNDO,
				   "the rollback on failure changes %s, which was left alone",
				   a->name);
	}
}

/* Returns whether the apps that the latest change has left alone ran in the last good version. */
static bool others_are_as_in_target(void)
{
	EACH_APP (a)
		if (!stack_has_changed(a) && stack.undone[a->role] != history.stack_back[a->role])
			return false;
	return true;
}

static void target_check(struct app *a)
{
	const struct release *expected = history.stack_back[a->role];
	bool spared = stack.automatic && !stack_has_changed(a) && a->shown == stack.undone[a->role];

	a->shown->was_spared |= spared && app_is_job(a);
	if (spared || a->shown->was_serving || a->shown->was_spared)
		return;
	if (stack.automatic && expected && !others_are_as_in_target())
		expected = stack.good_before[a->role];
	/* A release that had failed before the target stays, but no rollback deploys it again. */
	if (!expected || !expected->good) {
		if (a->shown != stack.undone[a->role] || (stack.automatic && a->good))
			check_rollback(a, NULL);
		return;
	}
	check_rollback(a, expected);
}

void check_stack_rollback(void)
{
	trace("  the stack is rolled back");
	following.suspended = true;
	EACH_APP (a) {
		a->requested = a->shown;
		if (a->shown != stack.undone[a->role] || a->shown->good)
			a->shown->needs = NULL;
		/* A rollback on failure may come just before a deployment that is on its way. */
		if (a->role == APP_MIGRATE && a->shown != a->in_file && !history.requesting)
			a->may_run = false;
		target_check(a);
	}
	history.stack_is_mixed = false;
	stack_drift();
}
