/*
 * `context ls` and `context show`.
 */
#include <string.h>

#include "cli/context.h"
#include "cli/format/listing.h"
#include "cli/text.h"

static const struct column context_columns[] = {
	{".Name", "NAME", true},
	{"Description", "DESCRIPTION", true},
	{"DockerEndpoint", "DOCKER ENDPOINT", true},
	{"Name", "NAME", false},
	{"Current", "CURRENT", false},
};

static void context_row_fill(json_t *row, const char *name, const char *description,
			     const char *url, const char *current)
{
	bool selected = strcmp(name, current) == 0;

	cell_format(row, ".Name", "%s%s", name, selected ? " *" : "");
	cell_text(row, "Name", name);
	cell_text(row, "Description", description);
	cell_text(row, "DockerEndpoint", url);
	json_object_set_new(row, "Current", json_boolean(selected));
}

static const char *meta_name(const json_t *meta)
{
	return str_or_empty(json_string_value(config_member(meta, "Name")));
}

static int meta_order(const void *a, const void *b)
{
	return text_natural(meta_name(*(json_t *const *)a), meta_name(*(json_t *const *)b));
}

int cli_context_ls(struct cli *c, const struct flags *f)
{
	auto_free char *current = cli_context_name(c);
	json_auto_t *all = context_list(c);
	size_t n = json_array_size(all);
	auto_free json_t **sorted = xcalloc(n + 1, sizeof(json_t *));
	struct listing l;
	int status;

	for (size_t i = 0; i < n; i++)
		sorted[i] = json_array_get(all, i);
	qsort(sorted, n, sizeof(json_t *), meta_order);
	listing_init(&l, context_columns, ARRAY_LEN(context_columns), "Name");
	context_row_fill(listing_row(&l), CONTEXT_DEFAULT, "From --host, SHOAL_HOST or DOCKER_HOST",
			 cli_default_url(c), current);
	for (size_t i = 0; i < n; i++)
		context_row_fill(listing_row(&l), meta_name(sorted[i]),
				 json_string_value(config_member(
					 config_member(sorted[i], "Metadata"), "Description")),
				 context_url(sorted[i]), current);
	status = listing_print(c, &l, f);
	listing_done(&l);
	return status;
}

int cli_context_show(struct cli *c, const struct flags *f)
{
	auto_free char *name = cli_context_name(c);
	auto_free char *plain = text_plain(name, "");

	(void)fprintf(c->out, "%s\n", plain);
	return 0;
}
