/*
 * The names of the injected bugs, and those bugs that wrap a function of the product.
 */
#include "sim/operator/flaws.h"

#include <string.h>

#include "base/mem.h"
#include "manager/problems/scan.h"
#include "model/value/update.h"

enum flaw flaw;

bool flaw_select(const char *name)
{
	static const char *const names[] = {
		[FLAW_EARLY_STOP] = "early-stop",
		[FLAW_VOLUMES_UNREPORTED] = "volumes-unreported",
		[FLAW_ROLLBACK_PREVIOUS] = "rollback-previous",
		[FLAW_UPDATE_TOO_MANY] = "update-too-many",
		[FLAW_DOWNLOAD_UNREPORTED] = "download-unreported",
		[FLAW_NO_PROBLEMS] = "no-problems",
	};

	for (size_t i = 1; i < ARRAY_LEN(names); i++)
		if (strcmp(name, names[i]) == 0)
			flaw = (enum flaw)i;
	return flaw != FLAW_NONE;
}

void __real_update_rules_of(const struct update_config *c, struct update_rules *ret);
void __wrap_update_rules_of(const struct update_config *c, struct update_rules *ret);
void __wrap_update_rules_of(const struct update_config *c, struct update_rules *ret)
{
	__real_update_rules_of(c, ret);
	ret->parallelism += flaw == FLAW_UPDATE_TOO_MANY && ret->parallelism != UINT64_MAX;
}

bool __real_problem_scan_step(struct problem_scan *s, const struct usage *usage);
bool __wrap_problem_scan_step(struct problem_scan *s, const struct usage *usage);
bool __wrap_problem_scan_step(struct problem_scan *s, const struct usage *usage)
{
	return flaw == FLAW_NO_PROBLEMS || __real_problem_scan_step(s, usage);
}
