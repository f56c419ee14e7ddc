/*
 * The audit records of builds. See build_audit.h.
 */
#include "api/build/build_audit.h"

#include <string.h>

#include "base/mem.h"
#include "model/audit/changes.h"

char *build_audit_exports(const struct build_exports *exports, struct strs *ret)
{
	char *first = NULL;

	LIST_EACH (output, &exports->outputs.list) {
		auto_free char *names = xstrdup(strmap_get(&output->attrs, "name"));
		const char *push = strmap_get(&output->attrs, "push");

		for (char *rest = names, *name; (name = strsep(&rest, ","));) {
			audit_change_add(ret, "tag", name);
			if (!first && *name)
				first = xstrdup(name);
		}
		if (strcmp(str_or_empty(output->type), "moby") != 0)
			audit_change_add(ret, "output", output->type);
		audit_change_add(ret, "push", push && !*push ? "true" : push);
	}
	LIST_EACH (cache, &exports->cache_to.list)
		audit_change_add(ret, "cache-to", strmap_get(&cache->attrs, "ref"));
	return first;
}

void build_audit_report(const struct audit_work *work, const struct build_exports *exports,
			const struct strs *entitlements, bool failed)
{
	struct strs changes = {0};
	auto_free char *tag = build_audit_exports(exports, &changes);

	for (size_t i = 0; entitlements && i < entitlements->n; i++)
		audit_change_add(&changes, "allow", entitlements->v[i]);
	audit_work_report(work, "ImageBuild", tag, failed ? 500 : 200, &changes);
	strs_done(&changes);
}
