/*
 * `system df` and `builder du`: disk usage of images, containers, volumes and the build cache.
 *
 * The tables for people also have the containers' logs. Formatted output has only Docker's rows.
 */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "cli/call.h"
#include "cli/container/container_row.h"
#include "cli/format/listing.h"
#include "cli/format/template.h"
#include "cli/image/image.h"
#include "cli/text.h"

struct volume_usage_view {
	int64_t size, users;
};
#define T struct volume_usage_view
static const struct field volume_usage_view_fields[] = {
	FIELD_I64(T, 0, size, "Size", 0),
	FIELD_I64(T, 0, users, "RefCount", 0),
};
#undef T
static TABLE_DEFINE(volume_usage_view, volume_usage_view_fields);

struct df_volume {
	char *name, *driver, *scope, *mountpoint;
	struct strmap labels;
	struct volume_usage_view usage;
};
#define T struct df_volume
static const struct field df_volume_fields[] = {
	FIELD_STR(T, 0, name, "Name", 0),
	FIELD_STR(T, 0, driver, "Driver", 0),
	FIELD_STR(T, 0, scope, "Scope", 0),
	FIELD_STR(T, 0, mountpoint, "Mountpoint", 0),
	FIELD_STRMAP(T, 0, labels, "Labels", 0),
	FIELD_OBJ(T, 0, usage, "UsageData", 0, volume_usage_view),
};
#undef T
static TABLE_DEFINE(df_volume, df_volume_fields);

struct df_cache {
	char *id, *type, *description;
	bool in_use, shared;
	int64_t size, created_ns, last_used_ns, usage_count;
};
#define T struct df_cache
static const struct field df_cache_fields[] = {
	FIELD_STR(T, 0, id, "ID", 0),
	FIELD_STR(T, 0, type, "Type", 0),
	FIELD_STR(T, 0, description, "Description", 0),
	FIELD_BOOL(T, 0, in_use, "InUse", 0),
	FIELD_BOOL(T, 0, shared, "Shared", 0),
	FIELD_I64(T, 0, size, "Size", 0),
	FIELD_TIME(T, 0, created_ns, "CreatedAt", 0),
	FIELD_TIME(T, 0, last_used_ns, "LastUsedAt", 0),
	FIELD_I64(T, 0, usage_count, "UsageCount", 0),
};
#undef T
static TABLE_DEFINE(df_cache, df_cache_fields);

struct df_view {
	int64_t layers_size;
	uint64_t archived_logs;
	int64_t archived_logs_size;
	uint64_t copies; /* local snapshots and other copies of volumes */
	int64_t copies_size, copies_idle;
	LIST_OF(struct image_view) images;
	LIST_OF(struct container_view) containers;
	LIST_OF(struct df_volume) volumes;
	LIST_OF(struct df_cache) cache;
};
#define T struct df_view
static const struct field df_view_fields[] = {
	FIELD_I64(T, 0, layers_size, "LayersSize", 0),
	FIELD_LIST(T, 0, images, "Images", 0, image_view),
	FIELD_LIST(T, 0, containers, "Containers", 0, container_view),
	FIELD_LIST(T, 0, volumes, "Volumes", 0, df_volume),
	FIELD_LIST(T, 0, cache, "BuildCache", 0, df_cache),
	FIELD_U64(T, 0, archived_logs, "ArchivedLogs", 0),
	FIELD_I64(T, 0, archived_logs_size, "ArchivedLogsSize", 0),
	FIELD_U64(T, 0, copies, "VolumeCopies", 0),
	FIELD_I64(T, 0, copies_size, "VolumeCopiesSize", 0),
	FIELD_I64(T, 0, copies_idle, "VolumeCopiesReclaimable", 0),
};
#undef T
static TABLE_DEFINE(df_view, df_view_fields);

/* One line of the summary. */
struct df_sum {
	const char *type;
	size_t total, active;
	int64_t size, free;
};

static void sum_row(struct listing *l, const struct df_sum *s)
{
	json_t *row = listing_row(l);
	char text[TEXT_SHORT];

	cell_text(row, "Type", s->type);
	cell_format(row, "TotalCount", "%zu", s->total);
	cell_format(row, "Active", "%zu", s->active);
	size_human((double)s->size, 4, text);
	cell_text(row, "Size", text);
	size_human((double)s->free, 4, text);
	if (s->size > 0)
		cell_format(row, "Reclaimable", "%s (%" PRId64 "%%)", text,
			    (int64_t)((double)s->free * 100 / (double)s->size));
	else
		cell_text(row, "Reclaimable", text);
}

/*
 * The daemon reports what a prune would free from API 1.52 on. For an older one, everything counts
 * as reclaimable except the unshared layers of images that containers use.
 */
static struct df_sum images_sum(struct cli *c, const struct df_view *v)
{
	struct http_answer answer = {0};
	json_t *usage;
	json_int_t reclaimable;
	struct df_sum s = {.type = "Images",
			   .total = v->images.n,
			   .size = v->layers_size,
			   .free = v->layers_size};

	LIST_EACH (image, &v->images) {
		if (image->containers == 0)
			continue;
		s.active++;
		s.free -= image->size - image->shared_size;
	}
	if (call_send(c, "GET", "/v1.52/system/df?type=image", NULL, &answer, &ERR_INIT) < 0)
		return s;
	usage = json_loadb(buf_text(&answer.body), answer.body.len, 0, NULL);
	if (json_unpack(usage, "{s:{s:I}}", "ImageUsage", "Reclaimable", &reclaimable) == 0)
		s.free = reclaimable;
	json_decref(usage);
	http_answer_done(&answer);
	return s;
}

static bool container_is_active(const struct container_view *c)
{
	const char *state = str_or_empty(c->state);

	return strcmp(state, "running") == 0 || strcmp(state, "paused") == 0 ||
	       strcmp(state, "restarting") == 0;
}

static struct df_sum logs_sum(const struct df_view *v)
{
	struct df_sum s = {
		.type = "Container Logs", .total = v->archived_logs, .size = v->archived_logs_size};

	LIST_EACH (c, &v->containers) {
		s.total += c->size_log > 0;
		s.active += c->size_log > 0 && container_is_active(c);
		s.size += c->size_log;
		s.free += container_is_active(c) ? 0 : c->size_log;
	}
	return s;
}

static struct df_sum containers_sum(const struct df_view *v)
{
	struct df_sum s = {.type = "Containers", .total = v->containers.n};

	LIST_EACH (c, &v->containers) {
		bool active = container_is_active(c);

		s.active += active;
		s.size += c->size_rw;
		s.free += active ? 0 : c->size_rw;
	}
	return s;
}

static struct df_sum volumes_sum(const struct df_view *v)
{
	struct df_sum s = {.type = "Local Volumes", .total = v->volumes.n};

	LIST_EACH (volume, &v->volumes) {
		s.active += volume->usage.users > 0;
		s.size += volume->usage.size;
		s.free += volume->usage.users > 0 ? 0 : volume->usage.size;
	}
	return s;
}

/* A shared record is also a layer of an image, and counts there. */
static struct df_sum cache_sum(const struct df_view *v)
{
	struct df_sum s = {.type = "Build Cache", .total = v->cache.n};

	LIST_EACH (r, &v->cache) {
		s.active += r->in_use;
		s.size += r->shared ? 0 : r->size;
		s.free += r->shared || r->in_use ? 0 : r->size;
	}
	return s;
}

static int print_sums(struct cli *c, const struct df_view *v, const char *format)
{
	static const struct column columns[] = {
		{"Type", "TYPE", true},
		{"TotalCount", "TOTAL", true},
		{"Active", "ACTIVE", true},
		{"Size", "SIZE", true},
		{"Reclaimable", "RECLAIMABLE", true},
	};
	const struct df_sum sums[] = {images_sum(c, v), containers_sum(v), volumes_sum(v),
				      cache_sum(v)};
	const struct df_sum logs = logs_sum(v);
	const struct df_sum copies = {"Volume Copies", v->copies, v->copies, v->copies_size,
				      v->copies_idle};
	struct listing l;
	int status;

	listing_init(&l, columns, ARRAY_LEN(columns), "Type");
	for (size_t i = 0; i < ARRAY_LEN(sums); i++)
		sum_row(&l, &sums[i]);
	if (logs.total && !str_is_set(format))
		sum_row(&l, &logs);
	if (copies.total && !str_is_set(format))
		sum_row(&l, &copies);
	status = listing_format(c, &l, format);
	listing_done(&l);
	return status;
}

/* --verbose lists every object: in one table per kind or, with --format, in one object of lists. */

static void images_fill(struct listing *l, const struct df_view *v, bool whole)
{
	LIST_EACH (image, &v->images)
		image_row(listing_row(l), image, image->tags.n ? image->tags.v[0] : "<none>",
			  whole);
}

static void containers_fill(struct listing *l, const struct df_view *v, bool whole)
{
	LIST_EACH (container, &v->containers) {
		struct container_view own = *container;

		own.size_root = 0; /* the image's size is listed separately */
		container_row(listing_row(l), &own, whole, clock_wall_ns());
	}
}

static void volumes_fill(struct listing *l, const struct df_view *v, bool whole)
{
	static const char *const unknown[] = {"Availability", "Group", "Status"};

	(void)whole;
	LIST_EACH (volume, &v->volumes) {
		json_t *row = listing_row(l);
		char text[TEXT_SHORT];

		size_human((double)volume->usage.size, 4, text);
		cell_text(row, "Name", volume->name);
		cell_format(row, "Links", "%" PRId64, volume->usage.users);
		cell_text(row, "Size", text);
		cell_text(row, "Driver", volume->driver);
		cell_text(row, "Scope", volume->scope);
		cell_text(row, "Mountpoint", volume->mountpoint);
		cell_labels(row, &volume->labels);
		for (size_t i = 0; i < ARRAY_LEN(unknown); i++)
			cell_text(row, unknown[i], "N/A");
	}
}

static void cell_time(json_t *row, const char *at, const char *since, int64_t wall_ns)
{
	char text[MAX_OF(TEXT_SHORT, DURATION_TEXT_MAX)];

	if (!wall_ns)
		return;
	time_local(wall_ns, text);
	cell_text(row, at, text);
	duration_human(clock_wall_ns() - wall_ns, text);
	cell_format(row, since, "%s ago", text);
}

static void cache_fill(struct listing *l, const struct df_view *v, bool whole)
{
	LIST_EACH (r, &v->cache) {
		const char *description = str_or_empty(r->description);
		json_t *row = listing_row(l);
		char text[TEXT_SHORT];

		size_human((double)r->size, 3, text);
		cell_take(row, "ID", id_short(str_or_empty(r->id), whole));
		cell_text(row, "CacheType", r->type);
		cell_text(row, "Size", text);
		cell_time(row, "CreatedAt", "CreatedSince", r->created_ns);
		cell_time(row, "LastUsedAt", "LastUsedSince", r->last_used_ns);
		cell_format(row, "UsageCount", "%" PRId64, r->usage_count);
		cell_text(row, "InUse", r->in_use ? "true" : "false");
		cell_text(row, "Reclaimable", r->in_use ? "false" : "true");
		cell_text(row, "Shared", r->shared ? "true" : "false");
		cell_take(row, "Description",
			  whole ? xstrdup(description) : text_cut(description, 45));
	}
}

static const struct column image_columns[] = {
	{"Repository", "REPOSITORY", true},
	{"Tag", "TAG", true},
	{"ID", "IMAGE ID", true},
	{"CreatedSince", "CREATED", true},
	{"Size", "SIZE", true},
	{"SharedSize", "SHARED SIZE", true},
	{"UniqueSize", "UNIQUE SIZE", true},
	{"Containers", "CONTAINERS", true},
};
static const struct column container_columns[] = {
	{"ID", "CONTAINER ID", true}, {"Image", "IMAGE", true},
	{"Command", "COMMAND", true}, {"LocalVolumes", "LOCAL VOLUMES", true},
	{"Size", "SIZE", true},       {"RunningFor", "CREATED", true},
	{"Status", "STATUS", true},   {"Names", "NAMES", true},
};
static const struct column volume_columns[] = {
	{"Name", "VOLUME NAME", true}, {"Links", "LINKS", true}, {"Size", "SIZE", true}};
static const struct column cache_columns[] = {
	{"ID", "CACHE ID", true},
	{"CacheType", "CACHE TYPE", true},
	{"Size", "SIZE", true},
	{"CreatedSince", "CREATED", true},
	{"LastUsedSince", "LAST USED", true},
	{"UsageCount", "USAGE", true},
	{"Shared", "SHARED", true},
};
static const struct part {
	const char *name, *title;
	const struct column *columns;
	size_t n_columns;
	void (*fill)(struct listing *l, const struct df_view *v, bool whole);
} parts[] = {
	{"Images", "Images space usage:", image_columns, ARRAY_LEN(image_columns), images_fill},
	{"Containers", "\nContainers space usage:", container_columns, ARRAY_LEN(container_columns),
	 containers_fill},
	{"Volumes", "\nLocal Volumes space usage:", volume_columns, ARRAY_LEN(volume_columns),
	 volumes_fill},
	{"BuildCache", "\nBuild cache usage:", cache_columns, ARRAY_LEN(cache_columns), cache_fill},
};

static int log_size_order(const void *pa, const void *pb)
{
	const struct container_view *a = pa, *b = pb;

	return (a->size_log < b->size_log) - (a->size_log > b->size_log);
}

/* Sorts the containers, and prints those that have a log, the largest first. */
static void print_logs(struct cli *c, struct df_view *v)
{
	static const struct column columns[] = {
		{"ID", "CONTAINER ID", true}, {"Size", "LOG SIZE", true}, {"Names", "NAMES", true}};
	struct listing l;

	if (!logs_sum(v).total)
		return;
	qsort(v->containers.v, v->containers.n, sizeof *v->containers.v, log_size_order);
	(void)fputs("\nContainer logs space usage:\n\n", c->out);
	listing_init(&l, columns, ARRAY_LEN(columns), NULL);
	for (size_t i = 0; i < v->containers.n && v->containers.v[i].size_log > 0; i++) {
		json_t *row = listing_row(&l);
		char size[TEXT_SHORT];

		container_row(row, &v->containers.v[i], false, clock_wall_ns());
		size_human((double)v->containers.v[i].size_log, 4, size);
		cell_text(row, "Size", size);
	}
	(void)listing_format(c, &l, NULL);
	listing_done(&l);
}

static void print_copies(struct cli *c, const struct df_view *v)
{
	char size[TEXT_SHORT];

	size_human((double)v->copies_size, 4, size);
	if (v->copies)
		(void)fprintf(c->out, "\nVolume Copies: %s, including blocks that reflinks share\n",
			      size);
}

static void print_parts(struct cli *c, struct df_view *v)
{
	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		char size[TEXT_SHORT] = "";
		struct listing l;

		if (parts[i].fill == cache_fill)
			size_human((double)cache_sum(v).size, 4, size);
		(void)fprintf(c->out, "%s%s%s\n\n", parts[i].title, *size ? " " : "", size);
		listing_init(&l, parts[i].columns, parts[i].n_columns, NULL);
		parts[i].fill(&l, v, false);
		(void)listing_format(c, &l, NULL);
		listing_done(&l);
	}
	print_logs(c, v);
	print_copies(c, v);
}

/* Removes the rows' internal template keys, which must not be printed. */
static void rows_plain(const json_t *rows)
{
	json_t *row;
	size_t i;

	json_array_foreach (rows, i, row) {
		(void)json_object_del(row, TEMPLATE_ROW);
		(void)json_object_del(row, TEMPLATE_LABELS);
	}
}

static int print_object(struct cli *c, const struct df_view *v, const char *format)
{
	auto_buf text = BUF_INIT(LIMIT_HTTP_ANSWER);
	json_t *all = json_object();
	struct err e = ERR_INIT;
	int rc;

	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		struct listing l;

		listing_init(&l, parts[i].columns, parts[i].n_columns, NULL);
		parts[i].fill(&l, v, true);
		rows_plain(l.rows);
		json_object_set(all, parts[i].name, l.rows);
		listing_done(&l);
	}
	rc = template_run(strcmp(format, "json") == 0 ? "{{json .}}" : format, all, &text, &e);
	json_decref(all);
	if (rc < 0)
		return cli_fail(c, &e);
	(void)fprintf(c->out, "%s\n", buf_text(&text));
	return 0;
}

int cli_system_df(struct cli *c, const struct flags *f)
{
	const char *format = flag_text(f, "format");
	bool verbose = flag_true(f, "verbose");
	struct df_view v = {0};
	auto_buf path = CALL_PATH;
	struct err e = ERR_INIT;
	int status = 0;

	path_add(&path, "/system/df");
	if (call_get(c, buf_text(&path), &df_view_table, &v, &e) < 0)
		return cli_fail(c, &e);
	if (!verbose)
		status = print_sums(c, &v, format);
	else if (format && *format && strcmp(format, "table") != 0)
		status = print_object(c, &v, format);
	else
		print_parts(c, &v);
	table_done(&df_view_table, &v);
	return status;
}

static void cache_totals_print(struct cli *c, const struct df_view *v)
{
	static const char *const names[] = {"Shared:", "Private:", "Reclaimable:", "Total:"};
	int64_t bytes[ARRAY_LEN(names)] = {0};

	LIST_EACH (r, &v->cache) {
		bytes[r->shared ? 0 : 1] += r->size;
		bytes[2] += r->in_use ? 0 : r->size;
		bytes[3] += r->size;
	}
	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		char size[TEXT_SHORT];

		size_human((double)bytes[i], 4, size);
		(void)fprintf(c->out, "%-14s%s\n", names[i], size);
	}
}

int cli_builder_du(struct cli *c, const struct flags *f)
{
	static const struct column columns[] = {
		{"ID", "ID", true},
		{"Reclaimable", "RECLAIMABLE", true},
		{"Size", "SIZE", true},
		{"LastUsedSince", "LAST ACCESSED", true},
		{"Description", "DESCRIPTION", true},
		{"CacheType", "TYPE", false},
		{"CreatedAt", "CREATED AT", false},
		{"CreatedSince", "CREATED", false},
		{"LastUsedAt", "LAST ACCESSED AT", false},
		{"UsageCount", "USAGE", false},
		{"InUse", "IN USE", false},
		{"Shared", "SHARED", false},
	};
	auto_buf path = CALL_PATH;
	struct df_view v = {0};
	struct err e = ERR_INIT;
	struct listing l;
	int status;

	path_add(&path, "/system/df");
	path_query(&path, "type", "build-cache");
	if (call_get(c, buf_text(&path), &df_view_table, &v, &e) < 0)
		return cli_fail(c, &e);
	listing_init(&l, columns, ARRAY_LEN(columns), "ID");
	cache_fill(&l, &v, flag_true(f, "no-trunc"));
	status = listing_print(c, &l, f);
	if (status == 0 && !flag_true(f, "quiet") && !str_is_set(flag_text(f, "format")))
		cache_totals_print(c, &v);
	listing_done(&l);
	table_done(&df_view_table, &v);
	return status;
}
