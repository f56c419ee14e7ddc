/*
 * --cap-add and --cap-drop of a service. See service_flags.h.
 *
 * Names are case-insensitive, and the CAP_ prefix is optional.
 */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/str.h"
#include "cli/service/service_flags.h"
#include "cli/spec/spec_flags.h"

#define CAPS_ALL "ALL"
#define CAPS_RESET "RESET" /* in an update: clear the existing list */

static char *cap_name(const char *text)
{
	bool word = strcasecmp(text, CAPS_ALL) == 0 || strcasecmp(text, CAPS_RESET) == 0;
	char *name = word || strncasecmp(text, "CAP_", 4) == 0 ? xstrdup(text)
							       : xasprintf("CAP_%s", text);

	for (char *c = name; *c; c++)
		*c = (char)toupper((unsigned char)*c);
	return name;
}

static void caps_add(struct strs *set, const struct strs *names)
{
	STRS_EACH (text, names) {
		auto_free char *name = cap_name(text);

		if (!strs_has(set, name))
			strs_add(set, name);
	}
}

/* Sorts the set, so that equal sets give equal specs. "ALL" replaces all other names. */
static void caps_normalize(struct strs *set)
{
	if (strs_has(set, CAPS_ALL)) {
		strs_done(set);
		strs_add(set, CAPS_ALL);
	}
	if (set->n)
		qsort(set->v, set->n, sizeof *set->v, str_order);
}

/* Adds each requested name to `to` or, if it is in `from`, only removes it from there. */
static void caps_move(struct strs *to, struct strs *from, const struct strs *request,
		      const struct strs *except)
{
	STRS_EACH (name, request) {
		if (except && strs_has(except, name))
			continue;
		if (strs_has(from, name))
			spec_remove(from, name, 0);
		else if (!strs_has(to, name))
			strs_add(to, name);
	}
}

/* Normalises one flag's names into `request` and the spec's list `had`, and applies RESET. */
static void caps_request(struct strs *request, struct strs *had, const struct strs *given)
{
	struct strs before = *had;

	*had = (struct strs){0};
	caps_add(had, &before);
	strs_done(&before);
	caps_add(request, given);
	if (strs_has(request, CAPS_RESET)) {
		strs_done(had);
		spec_remove(request, CAPS_RESET, 0);
	}
}

/*
 * Adding takes precedence over dropping. Adding a dropped capability, or dropping an added one,
 * only restores the default; it takes a second update to add or drop it.
 */
void service_caps(struct container_spec *c, const struct flags *f, bool create)
{
	struct strs add = {0}, drop = {0};

	if (!flag_is_set(f, "cap-add") && !flag_is_set(f, "cap-drop"))
		return;
	caps_request(&add, &c->cap_add, flag_list(f, "cap-add"));
	caps_request(&drop, &c->cap_drop, flag_list(f, "cap-drop"));
	if (create)
		caps_normalize(&drop);
	caps_move(&c->cap_drop, &c->cap_add, &drop, &add);
	caps_move(&c->cap_add, &c->cap_drop, &add, NULL);
	caps_normalize(&c->cap_add);
	caps_normalize(&c->cap_drop);
	strs_done(&add);
	strs_done(&drop);
}
