/*
 * Applying, rolling back and removing a whole stack. See control_stack_impl.h.
 *
 * A part that fails does not stop the others, so that the result has all errors. If there are any,
 * all changes are dropped at the end.
 */
#include <inttypes.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stack.h"
#include "base/mem.h"
#include "manager/access/access.h"
#include "manager/control/follow/control_follow.h"
#include "manager/control/network/control_netpolicy.h"
#include "manager/control/proxy/control_route.h"
#include "manager/control/stack/control_stack_impl.h"
#include "manager/quota/admission.h"
#include "manager/rules/stack/plan_index.h"
#include "model/swarm/access/grant.h"
#include "model/value/labels.h"
#include "model/wire/grants.h"
#include "model/wire/stack/plan.h"

/*
 * Reports the missing grants for aliases in a shared network that was not found. Its placeholder
 * belongs to the stack, so no part has checked them.
 */
static void missing_aliases_report(struct stack_change *x)
{
	const struct plan_request all = {
		.services = {x->content->services.v, x->content->services.n},
		.networks = {x->content->networks.v, x->content->networks.n}};
	struct grant_report report = {0};

	access_grants_report(x->control->token, x->control->view, &all, false, &report);
	LIST_EACH (need, &report.grants) {
		bool known = strncmp(need->text, "alias=", strlen("alias=")) != 0;

		LIST_EACH (note, &x->result->errors)
			known = known || strcmp(str_or_empty(strstr(note->message, "alias=")),
						need->text) == 0;
		if (!known)
			stack_note_add(x, KIND_SERVICE, need->object + strlen("service "),
				       need->field, -EACCES, "%s: %s needs the grant %s",
				       need->object, need->field, need->text);
	}
	table_done(&grant_report_table, &report);
}

/*
 * Refuses to repeat a failed deployment without its build, which would report a success for
 * something else. If the tags are unchecked, it defers the request, so that the leader resolves
 * them and runs it again.
 */
static void stack_repetition_check(struct stack_change *x)
{
	const struct stack_version *failed = stack_failure_repeated(x);
	struct stack_conclusion before;

	if (failed && !x->withheld && x->request->tags == STACK_TAGS_UNCHECKED)
		STRS_EACH (id, &x->rejecting)
			if (!strs_has(&x->result->unchecked, id))
				strs_add(&x->result->unchecked, id);
	x->deferred = failed && x->rejecting.n && x->request->tags == STACK_TAGS_UNCHECKED;
	if (!failed || !(x->withheld || x->request->tags == STACK_TAGS_REJECTED))
		return;
	(void)stack_version_describe(x->control->view, x->request->name, failed, &before);
	x->result->failed_before = true;
	stack_note_add(x, KIND_STACK, x->request->name, NULL, -EALREADY,
		       "stack %s was not changed, because the same files and build have failed as "
		       "version %" PRIu64 ": %s",
		       x->request->name, failed->number, str_or_empty(before.message));
	table_done(&stack_conclusion_table, &before);
}

static void stack_policies_warn(struct stack_change *x)
{
	LIST_EACH (spec, &x->content->services) {
		CLEANUP(strs_done) struct strs warnings = {0};

		control_netpolicy_peers_warn(x->view, x->control->token, spec, &warnings);
		STRS_EACH (text, &warnings)
			stack_note_add(x, KIND_SERVICE, spec->name, "Labels", 0, "%s", text);
	}
}

/*
 * Records the request for a stack that follows git. A commit is recorded even if it changes
 * nothing. The leader then checks the tags first, as for any unchanged stack, because a moved one
 * must create a version.
 */
static void stack_follow_apply(struct stack_change *x)
{
	const struct stack_follow *f = store_follow(x->control->view, x->request->name);
	bool recorded;

	if (f && !f->suspended && !x->request->commit)
		stack_note_add(x, KIND_STACK, f->o.id, NULL, 0,
			       x->target ? "stack %s gets no new commits until `shoal stack resume`"
					 : "stack %s follows a git branch, whose next commit "
					   "replaces this deployment if it changes the stack",
			       f->o.id);
	recorded = control_follow_record(x->control, x->request, x->target != NULL);
	stack_commit_inputs_store(x);
	if (!recorded)
		return;
	x->deferred |= !x->result->changed && x->result->unchecked.n &&
		       x->request->tags == STACK_TAGS_UNCHECKED;
	x->result->changed = true;
}

static void stack_content_apply(struct stack_change *x)
{
	const char *stack = x->request->name;
	const size_t first = x->control->out->n;
	CLEANUP(strs_done) struct strs scaled = {0};
	struct err e = ERR_INIT;

	if (x->target || x->request->prune)
		stack_prune(x);
	else
		stack_dropped_services_remove(x);
	stack_resources_apply(x);
	stack_services_apply(x);
	stack_addresses_check(x);
	stack_renames_check(x);
	if (!x->target)
		stack_volumes_check(x);
	if (!x->result->errors.n && control_pauses_inherit(x->control, x->view, stack, &e) < 0)
		stack_note_add(x, KIND_STACK, stack, NULL, e.code, "%s", e.msg);
	if (x->target && !x->request->guarded && !x->result->errors.n)
		stack_target_check(x);
	stack_expiry_check(x);
	stack_repetition_check(x);
	strs_done(&x->rejecting);
	if (!x->result->errors.n && quota_totals_admit(x->control->view, x->control->out, first,
						       x->control->now_ns, &scaled, &e) < 0)
		stack_note_add(x, KIND_STACK, stack, NULL, e.code, "%s", e.msg);
	STRS_EACH (text, &scaled)
		stack_note_add(x, KIND_STACK, stack, NULL, 0, "%s", text);
	if (x->result->errors.n && access_is_scoped(x->control->token))
		missing_aliases_report(x);
	if (x->result->errors.n)
		return;
	stack_policies_warn(x);
	stack_protection_warn(x);
	if (stack_has_members(x->view, stack, NULL)) {
		x->result->created = !stack_has_members(x->control->view, stack, NULL);
		stack_version_record(x);
	} else {
		stack_record_delete(x->control, stack);
	}
}

/* Applies the content, unless it is that of a commit that changes nothing or has to wait. */
static void stack_apply(struct stack_change *x)
{
	enum stack_commit_effect effect = stack_commit_begin(x);

	if (effect == STACK_COMMIT_APPLIES)
		stack_content_apply(x);
	else if (effect == STACK_COMMIT_UNCHANGED)
		stack_expiry_check(x);
	if (!x->result->errors.n) {
		stack_follow_apply(x);
		stack_stage(x);
		stack_expiry_store(x);
		x->result->etag = xmalloc(STACK_ETAG_SIZE);
		stack_etag(x->view, x->request->name, x->result->etag);
	}
	strs_done(&x->spared);
}

/* Reports a spec that is not the stack's own. `seen` has the earlier names of its kind. */
static void membership_check(struct stack_change *x, enum object_kind kind, const char *name,
			     const struct strmap *labels, struct strset *seen)
{
	const char *what = object_kind_name(kind);

	if (!str_is_set(name))
		stack_note_add(x, kind, "", "Name", -EINVAL, "a %s has no name", what);
	else if (strcmp(str_or_empty(strmap_get(labels, LABEL_STACK)), x->request->name) != 0)
		stack_note_add(x, kind, name, "Labels", -EINVAL,
			       "%s %s must have the label " LABEL_STACK "=%s", what, name,
			       x->request->name);
	else if (seen && !strset_add(seen, name, strlen(name)))
		stack_note_add(x, kind, name, "Name", -EINVAL, "%s %s is defined twice", what,
			       name);
}

static void stack_content_check(struct stack_change *x)
{
	auto_strset services = {0};

	LIST_EACH (spec, &x->content->networks)
		membership_check(x, KIND_NETWORK, spec->name, &spec->labels, NULL);
	LIST_EACH (spec, &x->content->secrets)
		membership_check(x, KIND_SECRET, spec->name, &spec->labels, NULL);
	LIST_EACH (spec, &x->content->configs)
		membership_check(x, KIND_CONFIG, spec->name, &spec->labels, NULL);
	LIST_EACH (spec, &x->content->services)
		membership_check(x, KIND_SERVICE, spec->name, &spec->labels, &services);
}

static void stack_preconditions_check(struct stack_change *x)
{
	const struct stack_request *r = x->request;
	bool exists = stack_has_members(x->control->view, r->name, NULL);
	char etag[STACK_ETAG_SIZE];
	const char *why = NULL;

	if (r->create_only && exists) {
		why = "already exists: choose another name, or update it";
	} else if (r->if_match.n && !exists) {
		why = "does not exist: it may have been removed since it was read";
	} else if (r->if_match.n && !strs_has(&r->if_match, "*")) {
		stack_etag(x->control->view, r->name, etag);
		if (!strs_has(&r->if_match, etag))
			why = "has changed since it was read: read it again";
	}
	x->result->precondition_failed = why != NULL;
	if (why)
		stack_note_add(x, KIND_STACK, r->name, NULL, -ESTALE, "stack %s %s", r->name, why);
}

/*
 * Validates the request's name and size. The leader accepts no more than a follower could forward.
 */
static int stack_request_check(const struct stack_request *r, struct err *e)
{
	const struct stack_content *all = &r->content;
	size_t objects = all->services.n + all->networks.n + all->secrets.n + all->configs.n;
	auto_buf bytes = BUF_INIT(LIMIT_STACK_REQUEST);

	if (!str_is_set(r->name) || strlen(r->name) > LIMIT_STACK_NAME)
		return err_set(e, -EINVAL,
			       "invalid stack name \"%.80s\": it must have 1 to %u characters",
			       str_or_empty(r->name), LIMIT_STACK_NAME);
	if (r->rest || all->rest)
		return err_set(e, -ENOSYS,
			       "cannot change stack %s: the request has a field from a later "
			       "version of Shoal; upgrade all managers",
			       r->name);
	if (objects > LIMIT_STACK_OBJECTS)
		return err_set(e, -EMSGSIZE,
			       "stack %s has %zu services, networks, secrets and configs, over the "
			       "limit of %u: split it",
			       r->name, objects, LIMIT_STACK_OBJECTS);
	if (tlv_write(&stack_request_table, r, &bytes) < 0)
		return err_set(e, -EMSGSIZE,
			       "stack %s and its source exceed the limit of %u KiB: split it, or "
			       "make large configs external",
			       r->name, LIMIT_STACK_REQUEST >> 10);
	return 0;
}

/* Checks the plan's index against the same services that a dry run reports. */
static int stack_plan_check(const struct stack_change *x, uint64_t index, struct err *e)
{
	struct strs ids = {0};
	int rc;

	LIST_EACH (o, &x->result->objects)
		if (o->kind == KIND_SERVICE && o->action != STACK_CREATE)
			strs_add(&ids, o->id);
	rc = plan_check(x->control->view, &ids, index, e);
	strs_done(&ids);
	return rc;
}

/*
 * Drops the changes from index `first` on unless they are to be committed, and checks their size.
 */
static int stack_finish(struct stack_change *x, size_t first, struct err *e)
{
	struct stack_result *result = x->result;
	struct changes *out = x->control->out;
	auto_buf entry = BUF_INIT(LIMIT_ENTRY);

	if (result->errors.n) {
		struct stack_result discarded = *result;

		*result =
			(struct stack_result){.errors = discarded.errors,
					      .warnings = discarded.warnings,
					      .precondition_failed = discarded.precondition_failed,
					      .failed_before = discarded.failed_before};
		memset(&discarded.errors, 0, sizeof discarded.errors);
		memset(&discarded.warnings, 0, sizeof discarded.warnings);
		table_done(&stack_result_table, &discarded);
	}
	if (x->request->tags != STACK_TAGS_UNCHECKED)
		strs_done(&result->unchecked);
	if (result->errors.n || x->deferred ||
	    (!result->changed && x->request->tags < STACK_TAGS_UNKNOWN)) {
		changes_truncate(out, first);
		x->control->raised = NULL;
		return 0;
	}
	strs_done(&result->unchecked); /* the batch has the checks */
	out->compressible = true;
	if (changes_overflow(out) && (out->n > LIMIT_BATCH || changes_encode(out, &entry) < 0)) {
		out->compressible = false;
		return err_set(
			e, -EMSGSIZE,
			"the changes of stack %s exceed the limit of %u KiB, compressed, for one "
			"write to the swarm: split it, or make large configs external",
			x->request->name, LIMIT_ENTRY >> 10);
	}
	return 0;
}

int control_stack_build(struct control *c, const struct control_request *r, struct err *e)
{
	struct stack_change x = {
		.control = c, .request = r->stack, .caller = r->caller, .staged = c->out->n};
	size_t first = c->out->n;
	int rc;

	if (!r->stack)
		return err_set(e, -EINVAL, "the stack is missing from the request");
	x.content = &r->stack->content;
	x.rollback.restores_secrets = r->update.restore_secrets || r->stack->guarded;
	rc = stack_request_check(r->stack, e);
	if (rc == 0 && r->op != CONTROL_STACK_APPLY &&
	    !stack_has_members(c->view, r->stack->name, NULL) &&
	    !store_follow(c->view, r->stack->name))
		rc = err_set(e, -ENOENT, "stack %s not found", r->stack->name);
	if (rc == 0)
		rc = control_follow_current_check(c->view, r->stack, e);
	if (rc == 0 && r->op == CONTROL_STACK_ROLLBACK)
		rc = stack_target_find(&x, e);
	if (rc == 0)
		rc = stack_expiry_prepare(&x, e);
	if (rc < 0)
		return rc;
	table_free(&stack_result_table, c->answer->stack);
	x.result = c->answer->stack = xcalloc(1, sizeof *x.result);
	x.result->time = c->now_ns;
	str_set(&c->answer->id, r->stack->name);
	x.view = store_branch(c->view);
	if (x.target)
		stack_target_take(&x);
	stack_stage(&x);
	stack_preconditions_check(&x);
	stack_content_check(&x);
	if (!x.result->errors.n && r->op == CONTROL_STACK_REMOVE)
		stack_members_remove(&x);
	else if (!x.result->errors.n)
		stack_apply(&x);
	store_free(x.view);
	stack_target_done(&x);
	if (!x.result->errors.n && r->check)
		rc = stack_plan_check(&x, r->check, e);
	return rc < 0 ? rc : stack_finish(&x, first, e);
}
