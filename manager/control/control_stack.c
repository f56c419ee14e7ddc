/*
 * Applying, rolling back and removing a whole stack. See control_stack_impl.h.
 *
 * A part that fails does not stop the others, so that the result has all errors. If there are any,
 * all changes are dropped at the end.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/limits/swarm/raft.h"
#include "base/limits/swarm/stack.h"
#include "base/mem.h"
#include "manager/access/policy.h"
#include "manager/control/control_follow.h"
#include "manager/control/control_netpolicy.h"
#include "manager/control/control_stack_impl.h"
#include "manager/quota/admission.h"
#include "manager/rules/plan_index.h"
#include "manager/rules/service_check.h"
#include "model/swarm/grant.h"
#include "model/value/labels.h"
#include "model/wire/spec_diff.h"

/* ---- Parts ---- */

void stack_note_add(struct stack_change *x, enum object_kind kind, const char *name,
		    const char *field, int code, const char *format, ...)
{
	size_t n = code ? x->result->errors.n : x->result->warnings.n;
	char message[ERR_MSG_MAX];
	struct stack_note *note;
	va_list args;

	if (n > LIMIT_STACK_NOTES)
		return;
	note = code ? LIST_ADD(&x->result->errors) : LIST_ADD(&x->result->warnings);
	note->code = code;
	if (n == LIMIT_STACK_NOTES) {
		note->kind = KIND_STACK;
		note->name = xstrdup(x->request->name);
		note->message = xasprintf("only the first %zu %s are shown", n,
					  code ? "errors" : "warnings");
		return;
	}
	va_start(args, format);
	(void)vsnprintf(message, sizeof message, format, args);
	va_end(args);
	note->kind = kind;
	note->name = xasprintf("%.200s", name);
	note->message = xstrdup(message);
	str_set(&note->field, field);
}

const void *stack_visible(const struct stack_change *x, enum object_kind kind, const char *name)
{
	const struct object *o = store_named(x->view, kind, str_or_empty(name));

	return o && access_sees(x->control->token, x->view, o) ? o : NULL;
}

static int part_try(struct stack_change *x, enum object_kind kind, const char *name,
		    struct control_request *part, const struct image_pins *restored, struct err *e)
{
	struct control_answer answer = {0};
	struct control c = *x->control;
	int rc;

	c.view = x->view;
	c.answer = &answer;
	c.stack = x->content;
	c.restored = restored;
	c.commit = x->request->commit != NULL;
	c.rebuilt = part->service && strs_has(&x->request->built_images,
					      str_or_empty(part->service->task.container->image));
	part->caller = x->caller;
	part->kind = kind;
	rc = control_build(&c, part, e);
	STRS_EACH (text, &answer.warnings)
		stack_note_add(x, kind, name, NULL, 0, "%s", text);
	table_done(&control_answer_table, &answer);
	return rc;
}

bool stack_part_build(struct stack_change *x, enum object_kind kind, const char *name,
		      struct control_request *part, const struct image_pins *restored)
{
	const void *spec = kind == KIND_SERVICE   ? (const void *)part->service
			   : kind == KIND_NETWORK ? (const void *)part->network
						  : (const void *)part->secret;
	struct policy_refusals refusals = {0};
	struct err e = ERR_INIT, invalid = ERR_INIT;
	int rc = part_try(x, kind, name, part, restored, &e);

	if (rc == 0)
		return true;
	if (spec && access_is_scoped(x->control->token))
		policy_refusals_list(x->control->token, x->view, kind, spec, &refusals);
	if (rc != -EACCES || !refusals.n)
		stack_note_add(x, kind, name, NULL, rc, "%s %.100s: %s", object_kind_name(kind),
			       name, e.msg);
	LIST_EACH (r, &refusals)
		stack_note_add(x, kind, name, r->field, -EACCES, "%s", r->message);
	/* The builder has not run, but the checks that read no other objects are safe to report. */
	if (rc == -EACCES && part->service && service_spec_check(part->service, &invalid) < 0)
		stack_note_add(x, kind, name, NULL, invalid.code, "service %.100s: %s", name,
			       invalid.msg);
	policy_refusals_done(&refusals);
	return false;
}

static void stack_stage(struct stack_change *x)
{
	struct store_result result;

	store_stage(x->view, x->control->out, x->staged, &result);
	x->staged = x->control->out->n;
	if (result.verdict != STORE_APPLIED)
		stack_note_add(x, KIND_STACK, x->request->name, NULL, -ESTALE,
			       "update out of sequence: %s has changed meanwhile; try again",
			       result.id);
}

void stack_part_commit(struct stack_change *x, enum object_kind kind, const char *name,
		       enum stack_action action)
{
	const struct object *old = store_named(x->control->view, kind, name), *cur;
	struct stack_outcome *outcome = LIST_ADD(&x->result->objects);

	stack_stage(x);
	cur = action == STACK_REMOVE ? old : store_named(x->view, kind, name);
	*outcome = (struct stack_outcome){.kind = kind,
					  .name = xstrdup(name),
					  .action = action,
					  .version = old ? old->version.index : 0};
	str_set(&outcome->id, cur ? cur->id : NULL);
	x->result->changed |= action != STACK_KEEP;
}

/* ---- Networks, secrets and configs ---- */

void stack_placeholder_stage(struct stack_change *x, enum object_kind kind, const char *name)
{
	char id[ID_CLUSTER_LEN + 1];
	const struct object *foreign = store_named(x->view, kind, name);
	struct object *o;

	x->control->new_id(x->control->new_id_arg, id);
	o = object_new(kind, id, x->control->now_ns);
	if (kind == KIND_NETWORK) {
		struct network_spec *spec = &((struct network *)o)->spec;

		spec->name = xstrdup(name);
		spec->driver = xstrdup("overlay");
		strmap_set(&spec->labels, LABEL_STACK, x->request->name);
	} else {
		struct secret_spec *spec = &((struct secret *)o)->spec;

		spec->name = xstrdup(name);
		spec->templating =
			xcalloc(1, sizeof *spec->templating); /* its data is not checked */
		strmap_set(&spec->labels, LABEL_STACK, x->request->name);
	}
	if (foreign) /* later errors must not reveal that it exists */
		store_branch_replace(x->view, foreign, NULL);
	store_branch_replace(x->view, NULL, o);
	object_unref(o);
}

static void external_network_check(struct stack_change *x, const char *name)
{
	const struct access_token *token = x->control->token;
	const struct object *o;

	if (network_is_predefined(name) ||
	    access_resolve(token, x->view, KIND_NETWORK, name, &o, NULL) == 0)
		return;
	if (access_sees_named(token, KIND_NETWORK, name, NULL))
		stack_note_add(x, KIND_NETWORK, name, NULL, -ENOENT,
			       "network \"%s\" is declared as external, but could not be found: "
			       "create it as a swarm-scoped network first",
			       name);
	else
		stack_note_add(x, KIND_NETWORK, name, NULL, -EACCES,
			       "network \"%s\" is declared as external, but could not be found in "
			       "the token's stacks; a shared one needs the grant network=%s",
			       name, name);
	stack_placeholder_stage(x, KIND_NETWORK, name);
}

/* A network cannot be updated, so one that exists is used as it is. */
static void stack_network_apply(struct stack_change *x, struct network_spec *spec)
{
	struct control_request part = {.op = CONTROL_NETWORK_CREATE, .network = spec};
	const struct network *old = stack_visible(x, KIND_NETWORK, spec->name);
	auto_free char *warning = old ? spec_diff_network_warning(spec, &old->spec) : NULL;

	if (network_is_predefined(spec->name))
		return;
	if (warning)
		stack_note_add(x, KIND_NETWORK, spec->name, NULL, 0, "%s", warning);
	if (old)
		stack_part_commit(x, KIND_NETWORK, spec->name, STACK_KEEP);
	else if (stack_part_build(x, KIND_NETWORK, spec->name, &part, NULL))
		stack_part_commit(x, KIND_NETWORK, spec->name, STACK_CREATE);
	else
		stack_placeholder_stage(x, KIND_NETWORK, spec->name);
}

static void stack_secret_update(struct stack_change *x, const struct secret *old,
				const struct secret_spec *wanted)
{
	struct secret_spec spec;
	struct control_request part = {.op = CONTROL_SECRET_UPDATE,
				       .id = old->o.id,
				       .version = old->o.version.index,
				       .secret = &spec};
	struct changes *out = x->control->out;

	table_copy(&secret_spec_table, &spec, wanted);
	/* The version may be older than the label that allowed the data to change. */
	if (x->target && spec.data.n && label_is(&old->spec.labels, ROTATE_LABEL, "true"))
		strmap_set(&spec.labels, ROTATE_LABEL, "true");
	if (stack_part_build(x, old->o.kind, spec.name, &part, NULL)) {
		size_t at = changes_find(out, old->o.kind, old->o.id);
		const struct secret *cur = (const struct secret *)out->v[at].object;
		enum stack_action action =
			secret_is_superseded(&cur->o) ? STACK_ROTATE : STACK_UPDATE;

		if (table_equal(&secret_spec_table, &old->spec, &cur->spec)) {
			changes_truncate(out, x->staged);
			action = STACK_KEEP;
		}
		stack_part_commit(x, old->o.kind, spec.name, action);
	}
	table_done(&secret_spec_table, &spec);
}

static void stack_secret_apply(struct stack_change *x, enum object_kind kind,
			       struct secret_spec *spec)
{
	struct control_request part = {.op = CONTROL_SECRET_CREATE, .secret = spec};
	const struct secret *old = stack_visible(x, kind, spec->name);

	if (old) {
		stack_secret_update(x, old, spec);
	} else if (!spec->data.n) {
		stack_note_add(x, kind, spec->name, NULL, -EINVAL,
			       "%s %s has no value and does not exist: %s", object_kind_name(kind),
			       spec->name,
			       x->target ? "create it again, and repeat the rollback"
					 : "send its value with the stack");
		stack_placeholder_stage(x, kind, spec->name);
	} else if (stack_part_build(x, kind, spec->name, &part, NULL)) {
		stack_part_commit(x, kind, spec->name, STACK_CREATE);
	} else {
		stack_placeholder_stage(x, kind, spec->name);
	}
}

/* ---- Removing ---- */

/* Something outside the stack may use any member but a service. Such a member stays. */
static void stack_member_remove(struct stack_change *x, const struct object *o)
{
	struct control_request part = {.op = o->kind == KIND_SERVICE   ? CONTROL_SERVICE_REMOVE
					     : o->kind == KIND_NETWORK ? CONTROL_NETWORK_REMOVE
								       : CONTROL_SECRET_REMOVE,
				       .id = o->id};
	struct err e = ERR_INIT;
	int rc = part_try(x, o->kind, object_name(o), &part, NULL, &e);

	if (rc == 0)
		stack_part_commit(x, o->kind, object_name(o), STACK_REMOVE);
	else
		stack_note_add(x, o->kind, object_name(o), NULL,
			       o->kind == KIND_SERVICE || rc == -EACCES ? rc : 0,
			       "cannot remove %s %s: %s", object_kind_name(o->kind), object_name(o),
			       e.msg);
}

static void stack_members_remove(struct stack_change *x)
{
	static const enum object_kind others[] = {KIND_SECRET, KIND_CONFIG, KIND_NETWORK};
	const char *stack = x->request->name;
	const struct service *s;
	const struct object *o;
	struct store_search w;

	x->result->changed |= control_follow_end(x->control, stack);
	stack_stage(x); /* its credential may be a member */
	stack_members_start(&w, x->control->view, KIND_SERVICE, stack);
	while ((s = store_search_next(&w))) /* with the one-off jobs */
		if (!s->pending_delete && strcmp(str_or_empty(access_stack_of(&s->o)), stack) == 0)
			stack_member_remove(x, &s->o);
	for (size_t i = 0; i < ARRAY_LEN(others); i++) {
		stack_members_start(&w, x->control->view, others[i], stack);
		while ((o = stack_members_next(&w, stack)))
			stack_member_remove(x, o);
	}
	x->result->changed |= store_stack(x->control->view, stack) != NULL;
	stack_record_delete(x->control, stack);
	stack_volumes_expire(x);
}

void stack_service_names_add(const struct stack_content *content, struct strset *ret)
{
	LIST_EACH (spec, &content->services)
		(void)strset_add(ret, spec->name, strlen(spec->name));
}

/* Removes the services that the content lacks. A rollback removes only what later versions added.
 */
static void stack_prune(struct stack_change *x)
{
	const struct store *before = x->control->view;
	const char *stack = x->request->name;
	const struct stack_version *v = x->target;
	auto_strset kept = {0};
	auto_strset later = {0};
	const struct service *s;
	struct store_search w;

	stack_service_names_add(x->content, &kept);
	for (size_t i = 0; v && i < v->unlisted.n; i++) {
		/* A later prune adds no version, so the name may belong to a new service now. */
		s = stack_service_before(x, v->unlisted.v[i]);
		if (s && s->o.created <= v->o.created)
			(void)strset_add(&kept, s->spec.name, strlen(s->spec.name));
	}
	while (v && (v = stack_version_after(before, stack, v->number)))
		stack_service_names_add(&v->content, &later);
	stack_members_start(&w, before, KIND_SERVICE, stack);
	while ((s = stack_members_next(&w, stack))) {
		size_t n = strlen(s->spec.name);

		if (!strset_has(&kept, s->spec.name, n) &&
		    (!x->target || strset_has(&later, s->spec.name, n)))
			stack_member_remove(x, &s->o);
	}
}

/* Warns once about each service that the files have dropped since the current version. */
static void stack_dropped_services_warn(struct stack_change *x)
{
	const struct stack_version *v = stack_version_find(x->control->view, x->request->name, 0);
	auto_strset listed = {0};

	if (!v)
		return;
	stack_service_names_add(x->content, &listed);
	LIST_EACH (spec, &v->content.services)
		if (!strset_has(&listed, spec->name, strlen(spec->name)) &&
		    stack_service_before(x, spec->name))
			stack_note_add(x, KIND_SERVICE, spec->name, NULL, 0,
				       "service %s keeps running, although the files or their "
				       "active profiles "
				       "no longer have it; deploy with prune to remove it",
				       spec->name);
}

/* ---- The whole request ---- */

/* The placeholder of a shared network belongs to the stack, so no part has checked its aliases. */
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
 * Repeating a failed deployment without its build would report a success for something else. The
 * leader resolves the tags first, and runs the request again.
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
 * A commit is recorded even if it changes nothing. The leader then checks the tags first, as for
 * any unchanged stack, because a moved one must create a version.
 */
static void stack_follow_apply(struct stack_change *x)
{
	const struct stack_follow *f = store_follow(x->control->view, x->request->name);

	if (f && !f->suspended && !x->request->commit)
		stack_note_add(x, KIND_STACK, f->o.id, NULL, 0,
			       x->target ? "stack %s gets no new commits until `shoal stack resume`"
					 : "stack %s follows a git branch, whose next commit "
					   "replaces this deployment",
			       f->o.id);
	if (!control_follow_record(x->control, x->request, x->target != NULL))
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
		stack_dropped_services_warn(x);
	STRS_EACH (name, &x->request->external_networks)
		external_network_check(x, name);
	LIST_EACH (spec, &x->content->networks)
		stack_network_apply(x, spec);
	LIST_EACH (spec, &x->content->secrets)
		stack_secret_apply(x, KIND_SECRET, spec);
	LIST_EACH (spec, &x->content->configs)
		stack_secret_apply(x, KIND_CONFIG, spec);
	stack_services_apply(x);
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
	stack_follow_apply(x);
	stack_stage(x);
	stack_expiry_store(x);
	x->result->etag = xmalloc(STACK_ETAG_SIZE);
	stack_etag(x->view, stack, x->result->etag);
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

/* The leader accepts no more than a follower could forward. */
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

/* A rollback on failure undoes only the deployment that asked for it. */
static int stack_guard_check(struct stack_change *x, struct err *e)
{
	const struct store *view = x->control->view;
	const char *stack = x->request->name;
	const struct stack_record *record = store_stack(view, stack);
	const struct stack_version *v = stack_version_find(view, stack, 0);

	if (!record || !record->guard || record->o.version.index != x->request->guarded ||
	    stack_version_result(view, stack, v) < STACK_FAILED)
		return err_set(e, -ESTALE, "stack %s has changed meanwhile", stack);
	if (stack_tasks_have_drifted(view, stack, v))
		return err_set(e, -ENOENT, "another client has updated its services since");
	x->target = stack_good_version(view, stack, stack_version_before(view, stack, v->number));
	return x->target ? 0 : err_set(e, -ENOENT, "no earlier version has succeeded");
}

static int stack_target_find(struct stack_change *x, struct err *e)
{
	const struct stack_request *r = x->request;
	const struct store *view = x->control->view;
	const struct stack_record *record = store_stack(view, r->name);

	if (r->guarded)
		return stack_guard_check(x, e);
	x->target = r->to_version ? stack_version_find(view, r->name, r->to_version)
				  : stack_rollback_target(view, r->name);
	if (x->target)
		return 0;
	if (!record || (!r->to_version && record->oldest == record->current))
		return err_set(e, -ENOENT, "cannot roll back stack %s: it has no earlier version",
			       r->name);
	if (!r->to_version)
		return err_set(e, -ENOENT,
			       "cannot roll back stack %s: all its earlier versions have failed; "
			       "name one from `shoal stack history %s`",
			       r->name, r->name);
	return err_set(e, -ENOENT,
		       "cannot roll back stack %s to version %" PRIu64
		       ": the swarm has versions %" PRIu64 " to %" PRIu64 "%s",
		       r->name, r->to_version, record->oldest, record->current,
		       stack_version_before(view, r->name, record->oldest)
			       ? ", and the last good one"
			       : "");
}

static void stack_target_take(struct stack_change *x)
{
	const struct stack_version *v = x->target;
	const char *stack = x->request->name;
	bool current = v == stack_version_find(x->control->view, stack, 0);

	x->content = &v->content;
	x->result->restores = current && v->restores ? v->restores : v->number;
	if (x->request->to_version &&
	    stack_version_result(x->control->view, stack, v) >= STACK_FAILED)
		stack_note_add(x, KIND_STACK, stack, NULL, 0,
			       "version %" PRIu64
			       " of stack %s has failed or was rolled back before",
			       v->number, stack);
	if (!x->request->to_version && current && v->restores)
		stack_note_add(
			x, KIND_STACK, stack, NULL, 0,
			"stack %s has already been rolled back; to go further, name a version "
			"from `shoal stack history %s`",
			stack, stack);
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

/* Drops the changes from index `first` on unless they are to be committed, and checks their size.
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
	if (rc == 0 && r->stack->rollback_on_failure)
		rc = control_feature_need(c, FEATURE_SAFE_UPDATES, CONTROL_GUARD_FEATURE, e);
	if (rc == 0)
		rc = control_feature_need(c, FEATURE_STACKS, CONTROL_STACK_FEATURE, e);
	if (rc < 0)
		return rc;
	table_free(&stack_result_table, c->answer->stack);
	x.result = c->answer->stack = xcalloc(1, sizeof *x.result);
	str_set(&c->answer->id, r->stack->name);
	if (x.target)
		stack_target_take(&x);
	x.view = store_branch(c->view);
	stack_stage(&x);
	stack_preconditions_check(&x);
	stack_content_check(&x);
	if (!x.result->errors.n && r->op == CONTROL_STACK_REMOVE)
		stack_members_remove(&x);
	else if (!x.result->errors.n)
		stack_content_apply(&x);
	store_free(x.view);
	if (!x.result->errors.n && r->check)
		rc = stack_plan_check(&x, r->check, e);
	return rc < 0 ? rc : stack_finish(&x, first, e);
}
