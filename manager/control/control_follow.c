/*
 * Writes the objects of followed stacks (model/swarm/stack_follow.h). See control_follow.h.
 */
#include "manager/control/control_follow.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/follow.h"
#include "base/limits/swarm/raft.h"
#include "base/mem.h"
#include "manager/access/access_follow.h"
#include "manager/audit/audit_log.h"
#include "manager/control/control_history.h"
#include "manager/rules/stack_expiry.h"
#include "manager/rules/stack_state.h"
#include "model/swarm/grant.h"
#include "model/value/git_remote.h"
#include "model/wire/stack_request.h"
#include "model/oidc/person.h"

/* ---- Users' requests ---- */

static int follow_file_check(const char *file, struct err *e)
{
	auto_free char *framed = xasprintf("/%s/", file);

	if (strlen(file) > LIMIT_FOLLOW_FILE || strstr(framed, "//") || strstr(framed, "/../"))
		return err_set(e, -EINVAL,
			       "invalid file \"%.80s\": give its path from the repository's root, "
			       "without \"..\" and with at most %u bytes",
			       file, LIMIT_FOLLOW_FILE);
	return 0;
}

static int follow_settings_check(const struct stack_follow *f, struct err *e)
{
	const struct follow_spec *spec = &f->spec;

	if (spec->rest)
		return err_set(e, -ENOSYS,
			       "a setting is from a later version of Shoal; upgrade all managers");
	if (strchr(f->o.id, '*') || stack_pattern_check(f->o.id, NULL) < 0)
		return err_set(e, -EINVAL,
			       "its name must begin with a letter or digit, and have only those, "
			       "'_', '.' and '-'");
	if ((spec->branch && git_branch_check(spec->branch, e) < 0) ||
	    (spec->file && follow_file_check(spec->file, e) < 0))
		return -EINVAL;
	if (spec->interval < LIMIT_FOLLOW_INTERVAL_MIN_S * NS_PER_SEC ||
	    spec->interval > LIMIT_FOLLOW_INTERVAL_MAX_S * NS_PER_SEC)
		return err_set(e, -EINVAL, "the interval must be between %ds and %dh",
			       LIMIT_FOLLOW_INTERVAL_MIN_S, LIMIT_FOLLOW_INTERVAL_MAX_S / 3600);
	if (f->hook_key.n &&
	    (f->hook_key.n < LIMIT_FOLLOW_KEY_MIN || f->hook_key.n > LIMIT_FOLLOW_KEY))
		return err_set(e, -EINVAL, "the webhook's key must have %u to %u bytes",
			       LIMIT_FOLLOW_KEY_MIN, LIMIT_FOLLOW_KEY);
	return 0;
}

/* Other tokens' stacks count too, because a rule issues a new token for each job. */
static int follow_share_check(const struct control *c, struct err *e)
{
	const struct stack_follow *f;
	struct store_walk w;
	unsigned n = 0;

	for (store_walk_kind(&w, c->view, KIND_STACK_FOLLOW); (f = store_walk_next(&w));)
		n += f->caller.token && access_sees_named(c->token, KIND_STACK, NULL, f->o.id);
	if (n >= LIMIT_FOLLOWS_SCOPED)
		return err_set(e, -EINVAL,
			       "%u stacks of token %.64s follow a branch, and the limit is %u; end "
			       "one with `shoal stack unfollow`",
			       n, c->token->spec.name, LIMIT_FOLLOWS_SCOPED);
	return 0;
}

static int follow_check(struct control *c, const struct stack_follow *f, struct err *e)
{
	struct git_credential parts;
	struct follow_rights rights;
	struct git_remote remote;
	int rc;

	if (follow_settings_check(f, e) < 0 ||
	    git_remote_parse(str_or_empty(f->spec.url), &remote, e) < 0 ||
	    access_follow_check(c->view, f, c->now_ns, c->clock, &rights, e) < 0)
		return e->code;
	rc = git_credential_parse(
		&remote, rights.credential ? rights.credential->spec.data : (struct bytes){0},
		&parts, e);
	git_credential_done(&parts);
	if (rc < 0)
		return rc;
	if (!store_follow(c->view, f->o.id) &&
	    store_count(c->view, KIND_STACK_FOLLOW) >= LIMIT_FOLLOWS)
		return err_set(e, -EINVAL,
			       "%u stacks follow a branch, which is the limit; end one with `shoal "
			       "stack unfollow`",
			       LIMIT_FOLLOWS);
	if (!store_follow(c->view, f->o.id) && access_is_scoped(c->token) &&
	    follow_share_check(c, e) < 0)
		return e->code;
	return control_feature_need(c, FEATURE_FOLLOW, FOLLOW_FEATURE, e);
}

static void stack_expiry_warn(struct control *c, const char *stack)
{
	const struct stack_expiry *expiry =
		stack_expiry_active(c->view, store_stack(c->view, stack));
	char at[TIME_TEXT_MAX];

	if (!expiry)
		return;
	time_format(stack_expiry_time(expiry, c->clock) / NS_PER_SEC * NS_PER_SEC, at);
	*LIST_ADD(&c->answer->warnings) = xasprintf(
		"stack %s still expires at %s%s, and following ends then; to keep it, deploy with "
		"`--expires never`",
		stack, at, expiry->volumes ? ", with its volumes" : "");
}

static void token_expiry_warn(struct control *c)
{
	char left[DURATION_TEXT_MAX];

	if (!c->token || !c->token->expires)
		return;
	duration_format((access_token_expiry(c->token, c->clock) - c->now_ns) / NS_PER_SEC *
				NS_PER_SEC,
			left);
	*LIST_ADD(&c->answer->warnings) = xasprintf(
		"token %s expires in %s, and no commit is deployed after that%s",
		c->token->spec.name, left,
		oidc_identity_is_person(c->token->identity) ? " or after you sign out" : "");
}

/* The spec and the caller are replaced together, so nobody inherits rights or a credential. */
int control_follow_set(struct control *c, const struct control_request *r, struct err *e)
{
	const struct stack_follow *old = r->id ? store_follow(c->view, r->id) : NULL;
	auto_free char *author = control_history_caller(r->caller);
	struct stack_follow next = {.o = {.kind = KIND_STACK_FOLLOW,
					  .id = r->id,
					  .created = c->now_ns,
					  .updated = c->now_ns}}; /* it borrows its members */

	if (!r->id || !r->follow || !r->caller)
		return err_set(e, -EINVAL, "the request lacks the stack, its source or the caller");
	if (old)
		next = *old;
	next.spec = r->follow->spec;
	if (!next.spec.interval)
		next.spec.interval = FOLLOW_INTERVAL_DEFAULT_S * NS_PER_SEC;
	if (r->follow->hook_key.n)
		next.hook_key = r->follow->hook_key;
	next.caller = *r->caller;
	next.caller.address = next.caller.node = next.caller.operation = NULL;
	next.author = author;
	next.renewed = true;
	next.suspended = next.fault = NULL;
	if (follow_check(c, &next, e) < 0)
		return err_wrap(e, "stack %.80s cannot follow the repository", r->id);
	if (old)
		changes_update(c->out, &old->o, object_clone(&next.o), c->now_ns);
	else
		changes_create(c->out, object_clone(&next.o));
	stack_expiry_warn(c, r->id);
	token_expiry_warn(c);
	str_set(&c->answer->id, r->id);
	return 0;
}

bool control_follow_end(struct control *c, const char *stack)
{
	const struct stack_follow *f = store_follow(c->view, stack);

	if (f)
		changes_delete(c->out, &f->o);
	return f != NULL;
}

int control_follow_remove(struct control *c, const struct control_request *r, struct err *e)
{
	if (!control_follow_end(c, str_or_empty(r->id)))
		return err_set(e, -ENOENT, FOLLOW_MISSING, str_or_empty(r->id));
	return 0;
}

int control_follow_resume(struct control *c, const struct control_request *r, struct err *e)
{
	const struct stack_follow *old = store_follow(c->view, str_or_empty(r->id));
	struct stack_follow *f;

	if (!old)
		return err_set(e, -ENOENT, FOLLOW_MISSING, str_or_empty(r->id));
	if (!old->suspended)
		return 0;
	f = object_clone(&old->o);
	free(TAKE_PTR(f->suspended));
	changes_update(c->out, &old->o, &f->o, c->now_ns);
	return 0;
}

int control_follow_secret_check(const struct control *c, const struct object *o, struct err *e)
{
	const struct stack_follow *f;
	struct store_walk w;

	for (store_walk_kind(&w, c->view, KIND_STACK_FOLLOW); (f = store_walk_next(&w));)
		if (o->kind == KIND_SECRET &&
		    strcmp(str_or_empty(f->spec.credential), object_name(o)) == 0)
			return err_set(e, -EINVAL,
				       "secret '%s' is in use as the git credential of stack %s; "
				       "first repeat "
				       "`shoal stack follow` with another --credential",
				       object_name(o),
				       access_sees(c->token, c->view, &f->o)
					       ? f->o.id
					       : access_name(c->token, c->view, &f->o));
	return 0;
}

/* ---- Commits ---- */

static int follow_version_check(const struct store *s, const char *stack, uint64_t version,
				struct err *e)
{
	const struct stack_follow *f = store_follow(s, stack);

	if (!f || f->o.version.index != version || f->suspended)
		return err_set(e, -ESTALE, "what stack %s follows has changed meanwhile", stack);
	return 0;
}

int control_follow_current_check(const struct store *s, const struct stack_request *r,
				 struct err *e)
{
	return r->commit ? follow_version_check(s, r->name, r->followed, e) : 0;
}

static void follow_outcome_add(struct control *c, struct stack_follow *f,
			       const struct follow_outcome *outcome)
{
	struct follow_outcome *added;

	if (f->outcomes.n >= LIMIT_FOLLOW_OUTCOMES) {
		table_done(&follow_outcome_table, f->outcomes.v);
		memmove(f->outcomes.v, f->outcomes.v + 1, --f->outcomes.n * sizeof *f->outcomes.v);
	}
	added = LIST_ADD(&f->outcomes);
	table_copy(&follow_outcome_table, added, outcome);
	added->at = c->now_ns;
	f->renewed = false;
	free(TAKE_PTR(f->fault));
}

bool control_follow_record(struct control *c, const struct stack_request *r, bool rollback)
{
	const struct stack_follow *old = store_follow(c->view, r->name);
	const struct stack_result *result = c->answer->stack;
	struct stack_follow *f;

	if (!old || old->suspended || !(rollback || r->commit))
		return false;
	f = object_clone(&old->o);
	if (rollback) {
		f->suspended = xasprintf("the stack was rolled back to version %" PRIu64,
					 result->restores);
		free(TAKE_PTR(f->fault));
	} else {
		const struct stack_record *record = store_stack(c->view, r->name);

		follow_outcome_add(
			c, f,
			&(struct follow_outcome){.commit = *r->commit,
						 .version = result->version,
						 .unchanged = record &&
							      record->current == result->version});
	}
	changes_update(c->out, &old->o, &f->o, c->now_ns);
	return true;
}

/* The error is left out, because it may quote the commit's files. */
static void follow_failure_audit(struct control *c, const struct stack_follow *f)
{
	auto_free char *detail = xasprintf("commit %s", follow_last(f)->commit.id);
	char id[AUDIT_ID_LEN + 1], operation[] = "StackDeploy";
	struct audit_record r = {.o = {.id = id, .created = c->now_ns, .updated = c->now_ns},
				 .caller = f->caller,
				 .object = f->o.id,
				 .detail = detail,
				 .status = 400};

	r.caller.operation = operation;
	audit_id(AUDIT_SWARM, c->now_ns, store_version(c->view) * LIMIT_BATCH + c->out->n, id);
	audit_log_add(c->view, AUDIT_SWARM, &r, 1, c->now_ns, c->out);
}

int control_follow_result(struct control *c, const struct control_request *r, struct err *e)
{
	const struct stack_follow *old;
	struct stack_follow *f;

	if (!r->id || !r->follow)
		return err_set(e, -EINVAL, "the request lacks the stack or its result");
	if (follow_version_check(c->view, r->id, r->version, e) < 0)
		return -ESTALE;
	old = store_follow(c->view, r->id);
	f = object_clone(&old->o);
	str_set(&f->fault, r->follow->fault);
	if (r->follow->outcomes.n) {
		follow_outcome_add(c, f, follow_last(r->follow));
		follow_failure_audit(c, f);
	}
	changes_update(c->out, &old->o, &f->o, c->now_ns);
	return 0;
}
