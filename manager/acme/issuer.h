/*
 * Runs the reconciler of the proxy's certificates on the leader, and writes its changes.
 *
 * While the proxy is disabled, and on followers, there is no reconciler and no timer runs.
 */
#pragma once

#include "manager/member/member.h"

/* `config` must outlive the issuer. */
struct issuer *issuer_new(struct replica *replica, const struct manager_config *config);
/* Drops the work in progress and starts again from the store. Call it when leadership changes. */
void issuer_restart(struct issuer *i);
void issuer_free(struct issuer *i);
