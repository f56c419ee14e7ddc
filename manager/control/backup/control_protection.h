/*
 * What backups and standby copies add to requests for services: checks, the protection that a
 * rollback or a deployment keeps, warnings about weaker labels, and the snapshots to which a
 * retention applies.
 */
#pragma once

#include "manager/control/control.h"

/* Adds the sticky label to a protected service while a manager would not bind it without one. */
void control_protection_prepare(const struct control *c, struct service_spec *spec);
/* Validates a spec that is valid otherwise, and adds warnings. `old` is NULL for a new service. */
int control_protection_check(struct control *c, const struct service *old,
			     const struct service_spec *spec, struct err *e);

/* Returns whether the update `r` of `s` is a client's own rollback. */
bool control_update_is_rollback(const struct control *c, const struct service *s,
				const struct control_request *r);
/* Returns whether the update `r` of `s` is a client's own rollback that weakens its labels. */
bool control_protection_is_undone(const struct control *c, const struct service *s,
				  const struct control_request *r);
/* Calls service_protection_keep(), and adds a warning if that has changed `to`. */
void control_protection_keep(const struct service *from, struct service_spec *to,
			     struct strs *warnings);
/*
 * If the update `r` of `s` deploys a stack's file, gives `spec` the labels without which it would
 * be weaker. `r->edits_stored` marks an edit of the stored spec, whose labels are as the user wants
 * them.
 */
void control_protection_redeploy(struct control *c, const struct service *s,
				 const struct control_request *r, struct service_spec *spec);
/*
 * Updates the start of the retention of `s`, and warns about labels that are weaker than those of
 * `old`, which is NULL for a new service.
 */
void control_protection_changed(struct control *c, const struct service *old, struct service *s,
				bool rollback);
/* Warns if a service in `view` uses a volume of the `removed` one, and none protects it as well. */
void control_protection_removed_warn(const struct store *view, const struct access_token *token,
				     const struct service_spec *removed, struct strs *warnings);
