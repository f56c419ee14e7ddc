/*
 * The policy: which specifications a scoped token may write.
 *
 * A field that is set must be on a list of permitted fields, and some values need a grant. The
 * checks apply to a whole specification and not to what a request changes, because a token that can
 * change a service's image gets everything else that the service has.
 *
 * `t` must be a scoped token unless a function says otherwise. The specifications need not be
 * valid. A refusal is -EACCES, with a message that names the first field and all missing grants.
 */
#pragma once

#include "manager/access/access.h"
#include "model/swarm/secret.h"
#include "model/wire/grants.h"

int policy_service_check(const struct access_token *t, const struct store *s,
			 const struct service_spec *spec, struct err *e);
int policy_network_check(const struct access_token *t, const struct network_spec *spec,
			 struct err *e);
/* `kind` is KIND_SECRET or KIND_CONFIG. */
int policy_secret_check(const struct access_token *t, enum object_kind kind,
			const struct secret_spec *spec, struct err *e);

struct policy_refusals {
	struct policy_refusal {
		char *field, *message;
	} * v;
	size_t n;
	struct grant_report report; /* the same refusals, with each missing grant once */
};
/*
 * Lists the refusals of a spec of this kind, of which the checks above return the first. It only
 * explains their decision, and stops after LIMIT_STACK_NOTES.
 */
void policy_refusals_list(const struct access_token *t, const struct store *s,
			  enum object_kind kind, const void *spec, struct policy_refusals *ret);
void policy_refusals_done(struct policy_refusals *refusals);
/* Appends the missing grants to the message of a refusal, in place of any earlier such list. */
void policy_grants_append(const struct grant_report *report, struct err *e);

/* Checks that the token may change or remove `o`, which it sees. */
int policy_target_check(const struct access_token *t, const struct store *s, const struct object *o,
			struct err *e);
/* Checks a change that a builder made on `s`. Set `rollback` if the request asked for one. */
int policy_change_check(const struct access_token *t, const struct store *s,
			const struct change *change, bool rollback, struct err *e);

/*
 * A task without networks would join "bridge", which needs a grant. Returns the value that
 * spec->task.isolated must have when the token, which may be any or NULL, creates a service or
 * replaces `old`. Only a scoped token that changes the tasks changes that value.
 */
bool policy_isolates(const struct access_token *t, const struct service_spec *old,
		     const struct service_spec *spec);

/*
 * Volumes are local to nodes, so the leader can check only their names. It sets a mount's `owner`
 * to make the node check the volume itself. These two functions accept any token, or NULL.
 *
 * policy_volumes_claim() prepares `spec`, which creates a service or replaces `old`. Owners carry
 * over from `old`, so that an admin's later update does not lift the check. A token that leaves the
 * tasks as they are adds none, because that would restart them.
 */
void policy_volumes_claim(const struct access_token *t, const struct service_spec *old,
			  struct service_spec *spec);
/* Prepares a rollback from `current`: only volumes that it brings back get an owner. */
void policy_volumes_reclaim(const struct access_token *t, const struct service_spec *current,
			    struct service_spec *previous);
/* Returns the source of a volume that should have an owner but has none, or NULL. */
const char *policy_volume_unclaimed(const struct access_token *t, const struct task_spec *spec);
