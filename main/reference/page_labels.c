/*
 * The reference page of the "shoal." labels.
 */
#include <ctype.h>
#include <string.h>

#include "base/mem.h"
#include "main/reference/page.h"
#include "model/value/labels.h"

static const struct {
	const char *title, *text;
} scopes[] = {
	[LABEL_SCOPE_SERVICE] = {"Service labels",
				 "Set these with `--label` of `service create`, `--label-add` of "
				 "`service update`, or under `deploy.labels` in a Compose file. "
				 "Changing one does not replace the service's tasks."},
	[LABEL_SCOPE_CONTAINER] =
		{"Container labels",
		 "Set these with `--container-label` of `service create`, `--container-label-add` "
		 "of `service update`, or under `labels` in a Compose file. They are part of the "
		 "task template, so changing one starts a rolling update."},
	[LABEL_SCOPE_NETWORK] = {"Network options", "Set these with `--opt` of `network create`, "
						    "or under `driver_opts` in a Compose file."},
	[LABEL_SCOPE_SECRET] =
		{"Labels of secrets and configs",
		 "Set these with `--label` of `secret create` or `config create`, or "
		 "under `labels` of a top-level secret or config in a Compose file."},
	[LABEL_SCOPE_NODE] = {"Node labels", "Set these with `--label-add` of `node update`."},
};

static void label_row_write(struct page *p, const struct label *l)
{
	static const char *const tokens[] = {
		[LABEL_ADMIN] = "No", [LABEL_TOKEN] = "Yes", [LABEL_TOKEN_CHECKED] = "Restricted"};
	auto_free char *name = xasprintf("`%s`", l->name), *values = label_values(l);
	auto_free char *by_default = l->by_default ? xasprintf("`%s`", l->by_default)
						   : xstrdup(l->if_unset ? l->if_unset : "Not set");
	const struct label_flag *f = label_flags;
	auto_free char *help = NULL;

	while (f->label && strcmp(f->label, l->name) != 0)
		f++;
	help = f->label ? xasprintf("%s The flag is `--%s`.", l->help, f->flag) : xstrdup(l->help);
	if (l->type != LABEL_CHOICE)
		values[0] = (char)toupper((unsigned char)values[0]);
	page_row(p, CELLS(name, values, by_default, tokens[l->access], help));
}

/* Returns the prefixes below which unknown labels are refused. The caller must free the list. */
static char *reserved_prefixes(void)
{
	char *list = xstrdup("");

	for (const struct label *l = label_table; l->name; l++)
		if (l->reserves) {
			auto_free char *before = list;

			list = xasprintf("%s%s`%s`", before, *before ? ", " : "", l->reserves);
		}
	return list;
}

void page_labels(struct page *p)
{
	auto_free char *reserved = reserved_prefixes();

	page_title(p, "Label reference", "model/value/labels.def");
	page_text(p, "Shoal's extensions are configured with labels, so they work with the Docker "
		     "CLI, the SDKs and Compose files. Durations are written like `30s`, `1h30m` "
		     "or `3d`.");
	page_text(p,
		  "Creating or updating a service, or creating a container, with an unknown "
		  "`" LABEL_PREFIX "` label gives a warning with the nearest name. Unknown service "
		  "labels below these prefixes are refused: %s. The column Tokens shows whether a "
		  "token that is limited to stacks may set the label; a restricted label needs a "
		  "grant, or may name only the token's own services.",
		  reserved);
	for (size_t i = 0; i < ARRAY_LEN(scopes); i++) {
		page_section(p, scopes[i].title);
		page_text(p, "%s", scopes[i].text);
		page_table(p, CELLS("Name", "Values", "Default", "Tokens", "Meaning"));
		for (const struct label *l = label_table; l->name; l++)
			if (l->scope == i)
				label_row_write(p, l);
	}
}
