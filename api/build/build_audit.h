/*
 * What the audit log records about a build.
 */
#pragma once

#include "api/audit/audit.h"
#include "builder/builder.h"

/* Appends the build's tags and outputs as changes. Returns the first tag or NULL; free it. */
char *build_audit_exports(const struct build_exports *exports, struct strs *ret);
/* Records a build that has ended. `entitlements` may be NULL. Any thread may call it. */
void build_audit_report(const struct audit_work *work, const struct build_exports *exports,
			const struct strs *entitlements, bool failed);
