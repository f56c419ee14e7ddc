/*
 * `images`: the list of local images.
 */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/format/listing.h"
#include "cli/image/image.h"
#include "cli/text.h"
#include "cli/views.h"

static const struct column columns[] = {
	{"Repository", "REPOSITORY", true},   {"Tag", "TAG", true},
	{"Digest", "DIGEST", false},          {"ID", "IMAGE ID", true},
	{"CreatedSince", "CREATED", true},    {"Size", "SIZE", true},
	{"CreatedAt", "CREATED AT", false},   {"Containers", "CONTAINERS", false},
	{"SharedSize", "SHARED SIZE", false}, {"UniqueSize", "UNIQUE SIZE", false},
	{"VirtualSize", "SIZE", false},
};

/* Splits "name:tag". A colon before a slash belongs to the registry's port. */
static void reference_split(const char *ref, char **ret_name, char **ret_tag)
{
	const char *colon = strrchr(ref, ':');

	if (colon && strchr(colon, '/'))
		colon = NULL;
	*ret_name = colon ? xstrndup(ref, (size_t)(colon - ref)) : xstrdup(ref);
	*ret_tag = xstrdup(colon ? colon + 1 : "<none>");
}

static const char *digest_of(const struct image_view *v, const char *name)
{
	size_t n = strlen(name);

	STRS_EACH (d, &v->digests)
		if (strncmp(d, name, n) == 0 && d[n] == '@')
			return d + n + 1;
	return "<none>";
}

static void shared_fill(json_t *row, const struct image_view *v)
{
	char text[TEXT_SHORT];

	if (v->shared_size < 0) {
		cell_text(row, "UniqueSize", "N/A");
		cell_text(row, "SharedSize", "N/A");
		return;
	}
	size_human((double)v->shared_size, 4, text);
	cell_text(row, "SharedSize", text);
	size_human((double)(v->size - v->shared_size), 4, text);
	cell_text(row, "UniqueSize", text);
}

void image_row(json_t *row, const struct image_view *v, const char *ref, bool whole)
{
	auto_free char *name = NULL;
	auto_free char *tag = NULL;
	char text[TEXT_SHORT];

	reference_split(ref, &name, &tag);
	cell_text(row, "Repository", name);
	cell_text(row, "Tag", tag);
	cell_text(row, "Digest", digest_of(v, name));
	cell_take(row, "ID", id_short(v->id, whole));
	duration_human(clock_wall_ns() - v->created * NS_PER_SEC, text);
	cell_format(row, "CreatedSince", "%s ago", text);
	time_local(v->created * NS_PER_SEC, text);
	cell_text(row, "CreatedAt", text);
	size_human((double)v->size, 3, text);
	cell_text(row, "Size", text);
	size_human((double)v->size, 4, text);
	cell_text(row, "VirtualSize", text);
	shared_fill(row, v);
	if (v->containers >= 0)
		cell_format(row, "Containers", "%" PRId64, v->containers);
	else
		cell_text(row, "Containers", "N/A");
}

static int images_get(struct cli *c, const struct flags *f, struct list_image_view *ret,
		      struct err *e)
{
	auto_buf path = CALL_PATH;
	const char *ref = f->n_args ? f->args[0] : NULL, *format = flag_text(f, "format");
	int rc;

	path_add(&path, "/images/json");
	if (flag_true(f, "all"))
		path_query(&path, "all", "1");
	/* Shared sizes are slow to compute, so request them only if they are printed. */
	if (format && (strstr(format, ".SharedSize") || strstr(format, ".UniqueSize")))
		path_query(&path, "shared-size", "1");
	rc = path_filters(&path, flag_list(f, "filter"), ref ? "reference" : NULL, ref, e);
	return rc < 0 ? rc : call_get(c, buf_text(&path), &list_image_view_table, ret, e);
}

int cli_images(struct cli *c, const struct flags *f)
{
	struct column shown[ARRAY_LEN(columns)];
	struct list_image_view all = {0};
	struct err e = ERR_INIT;
	struct listing l;
	bool whole = flag_true(f, "no-trunc");
	int status;

	if (images_get(c, f, &all, &e) < 0)
		return cli_fail(c, &e);
	memcpy(shown, columns, sizeof shown);
	shown[2].shown = flag_true(f, "digests");
	listing_init(&l, shown, ARRAY_LEN(shown), "ID");
	LIST_EACH (v, &all.list) {
		STRS_EACH (tag, &v->tags)
			image_row(listing_row(&l), v, tag, whole);
		if (v->tags.n == 0)
			image_row(listing_row(&l), v, "<none>", whole);
	}
	status = listing_print(c, &l, f);
	listing_done(&l);
	table_done(&list_image_view_table, &all);
	return status;
}
