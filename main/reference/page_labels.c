/*
 * The reference page of the "shoal." labels.
 */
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

void page_labels(struct page *p)
{
	page_title(p, "Label reference", "model/value/labels.c");
	page_text(p,
		  "Shoal's extensions are configured with labels, so they work with the Docker "
		  "CLI, the SDKs and Compose files. Durations are written like `30s` or `1h30m`.");
	for (size_t i = 0; i < ARRAY_LEN(scopes); i++) {
		page_section(p, scopes[i].title);
		page_text(p, "%s", scopes[i].text);
		page_table(p, CELLS("Name", "Values", "Default", "Meaning"));
		for (const struct label_info *l = label_catalogue; l->name; l++) {
			auto_free char *name = xasprintf("`%s`", l->name);

			if (l->scope == i)
				page_row(p, CELLS(name, l->values,
						  l->by_default ? l->by_default : "Not set",
						  l->meaning));
		}
	}
}
