/*
 * Private definitions shared by the files that build a request for a whole stack.
 *
 * A part is an ordinary request for one of the stack's objects. It is built and authorised by
 * control_build(), on a working view that has the changes of the parts before it.
 */
#pragma once

#include "base/strset.h"
#include "manager/control/stack/control_stack.h"
#include "manager/rules/proxy/route_restrictions.h"
#include "manager/rules/stack/stack_results.h"
#include "manager/store/store_branch.h"
#include "model/allocation/port_index.h"
#include "model/swarm/service.h"
#include "model/wire/stack/stack_request.h"

/* How a rollback differs from its target. See control_stack_target.c. */
struct stack_rollback {
	struct stack_content content;
	struct routes_target routes;
	struct strmap spared, substituted; /* the keys are services */
	bool repeated;                     /* the stack has already been rolled back */
	bool restores_secrets;   /* it was asked to, or undoes a deployment that has failed */
	bool keeps_secret;       /* a service keeps another value of a secret than the target has */
	const char *lost_secret; /* one whose value in `content` is no longer stored, or NULL */
};

struct stack_change {
	struct control *control;
	const struct stack_request *request;
	struct caller *caller;
	const struct stack_content *content;
	const struct stack_version *target; /* of a rollback; otherwise NULL */
	struct stack_rollback rollback;
	struct store *view;
	size_t staged; /* the changes before this index are in `view` */
	struct stack_result *result;
	struct strset replaced; /* the services whose tasks are being replaced */
	struct strset retried;  /* those whose waiting dependents resume */
	struct strs rejecting;  /* the templates of the services that have rejected builds */
	bool withheld;          /* a service keeps its digest in place of a rejected one */
	bool rebuilt;           /* a service gets another image from the request's `builds` */
	bool deferred;          /* nothing is written until the leader has resolved their tags */
	struct strmap held; /* for each secret without a value, the ID that services have, or "" */
	struct port_index ports; /* those that `content` publishes */
	const char *volume_mark; /* the record's, `new_mark` or NULL */
	char new_mark[ID_CLUSTER_LEN + 1];
	const struct commit_inputs *previous; /* what a commit is compared with, or NULL */
	struct strs spared;                   /* the services that it has left alone */
};

/* Adds an error to the result, or a warning if `code` is 0. `field` may be NULL. */
void stack_note_add(struct stack_change *x, enum object_kind kind, const char *name,
		    const char *field, int code, const char *format, ...)
	__attribute__((format(printf, 6, 7)));
/* Looks up a name among the objects of the working view that the caller sees. */
const void *stack_visible(const struct stack_change *x, enum object_kind kind, const char *name);

/*
 * Builds a part and returns true, or reports its errors. `restored` is for struct control. Until
 * stack_part_commit(), the caller may edit or drop the changes from x->staged on.
 */
bool stack_part_build(struct stack_change *x, enum object_kind kind, const char *name,
		      struct control_request *part, const struct image_pins *restored);
/* Builds a part like stack_part_build(), but returns its error instead of reporting it. */
int stack_part_try(struct stack_change *x, enum object_kind kind, const char *name,
		   struct control_request *part, const struct image_pins *restored, struct err *e);
/* Applies the changes from x->staged on to the working view. */
void stack_stage(struct stack_change *x);
/* Stages the part's changes and reports its outcome. */
void stack_part_commit(struct stack_change *x, enum object_kind kind, const char *name,
		       enum stack_action action);
/*
 * Puts a placeholder for a network, secret or config into the working view, after an error about
 * it, so that the services that use it report their own errors instead.
 */
void stack_placeholder_stage(struct stack_change *x, enum object_kind kind, const char *name);

/* Checks the external networks, and applies the networks, secrets and configs of x->content. */
void stack_resources_apply(struct stack_change *x);
/* Refuses a deployment whose staged services need more addresses than the stack's networks have. */
void stack_addresses_check(struct stack_change *x);

/* Removes all members of the stack, and its record. */
void stack_members_remove(struct stack_change *x);
/* Removes the services that x->content lacks. A rollback removes only what later versions added. */
void stack_prune(struct stack_change *x);
/* Removes the services that the request's files have dropped. Warns once about those that stay. */
void stack_dropped_services_remove(struct stack_change *x);

/* Returns the stack's service as it was before the request, or NULL. */
const struct service *stack_service_before(const struct stack_change *x, const char *name);
/* Creates or updates all services of x->content. */
void stack_services_apply(struct stack_change *x);

/* Gives a service of a rollback the protection that a removed service gave its volumes. */
void stack_protection_inherit(struct stack_change *x, struct service_spec *spec);
/* Gives a service of a rollback the restrictions that its hosts had in the stack just before. */
void stack_route_restrictions_inherit(struct stack_change *x, struct service_spec *spec);
/* Warns about the volumes of pruned services that stay in use with weaker protection. */
void stack_protection_warn(struct stack_change *x);
/* Refuses to replace a service under another name if the data in its unnamed volumes stays behind.
 */
void stack_renames_check(struct stack_change *x);
/* Refuses to give a staged service another volume in place of the one with its data. */
void stack_volumes_check(struct stack_change *x);

/* Sets x->target for a rollback. */
int stack_target_find(struct stack_change *x, struct err *e);
/* Sets x->rollback and x->content from x->target. stack_target_done() frees them. */
void stack_target_take(struct stack_change *x);
/* Refuses a staged rollback that cannot restore the secrets as asked, or changes nothing. */
void stack_target_check(struct stack_change *x);
void stack_target_done(struct stack_change *x);
/* Returns the pins that a rollback gives to a service of x->content, as a shallow copy. */
struct image_pins stack_target_pins(const struct stack_change *x, const struct service_spec *spec);
/*
 * Reports the service as unchanged and returns true, if a rollback leaves it as it is. A spared
 * service still changes if a restricted path of another service falls to it.
 */
bool stack_target_spares(struct stack_change *x, const struct service_spec *spec);
/* Pauses the failed update of a spared service again, which such a change has resumed in `s`. */
void stack_target_pause_keep(const struct stack_change *x, const struct service *old,
			     struct service *s);

/* Sets v->unchanged for the request's new version. `previous` may be NULL. */
void stack_unchanged_set(const struct stack_change *x, const struct stack_version *previous,
			 struct stack_version *v);
/* Returns whether the request deploys or runs a service again that `current` has not changed. */
bool stack_restarts_unchanged(const struct stack_change *x, const struct stack_version *current);
/* Tells the client not to wait for the unsuccessful services that `v` has not changed. */
void stack_unchanged_report(struct stack_change *x, const struct stack_version *v);

/* Returns the version that has failed last, if the request has its source; otherwise NULL. */
const struct stack_version *stack_failure_repeated(const struct stack_change *x);
/* Stores what has been applied as a new version, unless the current version is the same. */
void stack_version_record(struct stack_change *x);
/* Deletes the stack's record and versions, if it has any. */
void stack_record_delete(struct control *c, const char *stack);

/* Checks what the request says about the expiry, and sets x->volume_mark. */
int stack_expiry_prepare(struct stack_change *x, struct err *e);
/* Adds the errors and warnings about the expiry, once the services are staged. */
void stack_expiry_check(struct stack_change *x);
/* Writes the requested expiry into the record, once that is staged. */
void stack_expiry_store(struct stack_change *x);
/* Orders the nodes to delete the marked volumes, if the stack is removed because they expire. */
void stack_volumes_expire(struct stack_change *x);
/* Removes the expiry and the mark from the stack's record, if it has them. */
void stack_expiry_end(struct control *c, const char *stack);

enum stack_commit_effect { STACK_COMMIT_APPLIES, STACK_COMMIT_UNCHANGED, STACK_COMMIT_WAITS };

/* Sets x->previous, and decides whether x->content is applied. A wait is reported as an error. */
enum stack_commit_effect stack_commit_begin(struct stack_change *x);
/* Returns whether the request is a commit that does not change this object's input. */
bool stack_commit_spares(const struct stack_change *x, enum object_kind kind, const char *name);
/* Reports the service's outcome and returns true, if the request is a commit that spares it. */
bool stack_commit_service_spare(struct stack_change *x, const struct service_spec *wanted);
/* Returns whether a user has asked for a commit again, and that resumes the update of `old`. */
bool stack_commit_resumes(struct stack_change *x, const struct service *old);
/* Stores a commit's input, or that another request has replaced what it has deployed. */
void stack_commit_inputs_store(struct stack_change *x);
