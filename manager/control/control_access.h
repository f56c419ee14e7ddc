/*
 * The step between control_build() and a builder, which enforces the caller's permissions.
 */
#pragma once

#include "manager/control/control.h"

typedef int control_builder(struct control *c, const struct control_request *r, struct err *e);

/* Sets c->token and runs the builder. After a failure, the caller must drop the new changes. */
int control_build_authorised(struct control *c, const struct control_request *r,
			     control_builder *build, struct err *e);

/* Adds the warnings about what a token with this specification could do. */
void control_token_warn(struct control *c, const struct access_token_spec *spec);

control_builder control_person_remove, control_person_readmit, control_tokens_confirm;
/* The builders in control_oidc.c. */
control_builder control_oidc_set, control_oidc_remove, control_oidc_exchange, control_oidc_collect;
