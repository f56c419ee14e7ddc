/*
 * `history`: the build steps of an image.
 */
#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "cli/call.h"
#include "cli/image/image.h"
#include "cli/format/listing.h"
#include "cli/text.h"

#define SHOWN_COMMAND 45 /* characters */

static const struct column columns[] = {
	{"ID", "IMAGE", true},
	{"CreatedSince", "CREATED", true},
	{"CreatedAt", "CREATED AT", false},
	{"CreatedBy", "CREATED BY", true},
	{"Size", "SIZE", true},
	{"Comment", "COMMENT", true},
};

struct step_view {
	char *id, *created_by, *comment;
	int64_t created, size;
};
#define T struct step_view
static const struct field step_view_fields[] = {
	FIELD_STR(T, 0, id, "Id", 0),
	FIELD_I64(T, 0, created, "Created", 0),
	FIELD_STR(T, 0, created_by, "CreatedBy", 0),
	FIELD_I64(T, 0, size, "Size", 0),
	FIELD_STR(T, 0, comment, "Comment", 0),
};
#undef T
static TABLE_DEFINE(step_view, step_view_fields);

struct steps_view {
	LIST_OF(struct step_view) list;
};
#define T struct steps_view
static const struct field steps_view_fields[] = {
	FIELD_LIST(T, 0, list, "", 0, step_view),
};
#undef T
static TABLE_DEFINE(steps_view, steps_view_fields, .transparent = true);

/* Formats a time as RFC 3339 without fractional seconds. */
static void created_at(int64_t seconds, char ret[TEXT_SHORT])
{
	char *dot;

	time_local_rfc(seconds * NS_PER_SEC, ret);
	dot = strchr(ret, '.');
	if (dot)
		memmove(dot, dot + 10, strlen(dot + 10) + 1);
}

static void row_fill(json_t *row, const struct step_view *v, bool whole, bool human)
{
	char at[TEXT_SHORT], text[TEXT_SHORT];
	auto_free char *command = xstrdup(v->created_by ? v->created_by : "");

	for (char *tab = command; (tab = strchr(tab, '\t'));)
		*tab = ' ';
	created_at(v->created, at);
	cell_take(row, "ID", id_short(v->id, whole));
	cell_text(row, "CreatedAt", at);
	duration_human(clock_wall_ns() - v->created * NS_PER_SEC, text);
	if (human)
		cell_format(row, "CreatedSince", "%s ago", text);
	else
		cell_text(row, "CreatedSince", at);
	cell_take(row, "CreatedBy", whole ? xstrdup(command) : text_cut(command, SHOWN_COMMAND));
	size_human((double)v->size, 3, text);
	if (human)
		cell_text(row, "Size", text);
	else
		cell_format(row, "Size", "%" PRId64, v->size);
	cell_text(row, "Comment", v->comment);
}

int cli_history(struct cli *c, const struct flags *f)
{
	bool human = !flag_is_set(f, "human") || flag_true(f, "human");
	struct column shown[ARRAY_LEN(columns)];
	struct steps_view all = {0};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	struct listing l;
	int status;

	path_add(&path, "/images/%/history", f->args[0]);
	platform_add(&path, flag_text(f, "platform"));
	if (call_get(c, buf_text(&path), &steps_view_table, &all, &e) < 0)
		return cli_fail(c, &e);
	memcpy(shown, columns, sizeof shown);
	if (!human)
		shown[1].header = "CREATED AT";
	listing_init(&l, shown, ARRAY_LEN(shown), "ID");
	LIST_EACH (v, &all.list)
		row_fill(listing_row(&l), v, flag_true(f, "no-trunc"), human);
	status = listing_print(c, &l, f);
	listing_done(&l);
	table_done(&steps_view_table, &all);
	return status;
}
