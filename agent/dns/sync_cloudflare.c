/*
 * Listing a zone at Cloudflare, and changing it in batches. See sync_impl.h.
 *
 * A batch is one transaction, which runs its deletions first. Its changes reach the name servers
 * one by one, so the plan puts a deletion that needs an addition into a later step.
 */
#include <ctype.h>

#include "agent/dns/sync_impl.h"
#include "base/limits/swarm/dns_sync.h"

#define TYPE_OTHER DNS_ANY
#define RECORDS_CHANGED "its records changed while they were listed"

static const char *const type_names[] = {[DNS_A] = "A",
					 [DNS_NS] = "NS",
					 [DNS_CNAME] = "CNAME",
					 [DNS_TXT] = "TXT",
					 [DNS_AAAA] = "AAAA"};

static unsigned type_read(const char *name)
{
	for (unsigned type = 0; type < ARRAY_LEN(type_names); type++)
		if (type_names[type] && str_same(type_names[type], name))
			return type;
	return TYPE_OTHER;
}

/* Cloudflare returns TXT content as it was entered: bare, or as one or several quoted strings. */
static void text_unquote(char *text)
{
	bool inside = false;
	char *out = text;

	if (*text != '"')
		return;
	for (const char *p = text; *p; p++) {
		if (*p == '"')
			inside = !inside;
		else if (inside)
			*out++ = *p;
	}
	*out = '\0';
}

static bool record_read(const json_t *item, struct zone *z)
{
	auto_free char *name = xstrdup(provider_text(item, "name"));
	auto_free char *text = xstrdup(provider_text(item, "content"));
	const unsigned type = type_read(provider_text(item, "type"));
	const char *id = provider_text(item, "id");
	struct zone_record *r;

	if (!*id || strlen(name) >= DNS_NAME_TEXT)
		return false;
	for (char *p = name; *p; p++)
		*p = *p == '.' && !p[1] ? '\0' : (char)tolower((unsigned char)*p);
	LIST_EACH (known, &zone_node(z, name)->records)
		if (str_same(known->id, id))
			return false;
	if (type == DNS_TXT)
		text_unquote(text);
	r = zone_add(z, name, type, text);
	r->id = xstrdup(id);
	r->ttl_s = (uint32_t)json_integer_value(json_object_get(item, "ttl"));
	r->proxied = json_is_true(json_object_get(item, "proxied"));
	return true;
}

size_t cloudflare_page_read(const json_t *page, struct zone *z)
{
	const json_t *items = json_object_get(page, "result");
	size_t n = 0;

	for (size_t i = 0; i < json_array_size(items); i++)
		n += record_read(json_array_get(items, i), z);
	return n;
}

/* Adds a page's unknown records to the zone and returns their number, or -errno. */
static int page_fetch(struct sync_run *r, unsigned number, json_int_t *ret_total, struct err *e)
{
	auto_free char *path = xasprintf("%s?order=name&per_page=%u&page=%u", r->records_path,
					 LIMIT_CLOUDFLARE_PAGE, number);
	json_auto_t *page = provider_call(&r->client, "GET", path, NULL, e);
	const json_t *count = json_object_get(json_object_get(page, "result_info"), "total_count");

	if (!page)
		return e->code;
	if (!json_is_integer(count))
		return err_set(e, -EPROTO, "Cloudflare's list of records lacks their number");
	*ret_total = json_integer_value(count);
	return (int)cloudflare_page_read(page, &r->zone);
}

/*
 * Reads the pages again, and fails if they have an unknown record. A deletion before the end of a
 * page and an addition after it move a record to the page that was already read, and keep the
 * count.
 */
static int records_confirm(struct sync_run *r, unsigned pages, json_int_t total, struct err *e)
{
	for (unsigned number = 1; number <= pages; number++) {
		json_int_t count = 0;
		const int n = page_fetch(r, number, &count, e);

		if (n < 0)
			return n;
		if (n || count != total)
			return err_set(e, -EBUSY, RECORDS_CHANGED);
	}
	return 0;
}

/* A name whose records the list has skipped would seem free, so the counts must agree. */
static int records_list(struct sync_run *r, struct err *e)
{
	json_int_t total = 0, seen = 0;

	for (unsigned number = 1; number <= LIMIT_CLOUDFLARE_PAGES; number++) {
		json_int_t count = 0;
		const int n = page_fetch(r, number, &count, e);

		if (n < 0)
			return n;
		if (number == 1)
			total = count;
		seen += n;
		if (count != total || seen > total || (!n && seen < total))
			return err_set(e, -EBUSY, RECORDS_CHANGED);
		if (seen == total)
			return number > 1 ? records_confirm(r, number, total, e) : 0;
	}
	return err_set(e, -EFBIG, "the list of its records has more than %u pages",
		       LIMIT_CLOUDFLARE_PAGES);
}

/* The API documents names in Punycode. One in Unicode could be any international name. */
static void international_names_check(struct sync_run *r)
{
	bool has_unicode = false;

	LIST_EACH (entry, &r->zone.nodes)
		has_unicode |= !name_is_ascii(entry->key);
	STRS_EACH (name, &r->sync->names)
		if (has_unicode && strstr(name, "xn--"))
			str_set(&MAP_PUT(&r->zone.nodes, name)->error,
				"Cloudflare lists names that are not in Punycode");
}

int cloudflare_read(struct sync_run *r, struct err *e)
{
	static const char *const paid_plans[] = {"pro", "business", "enterprise", NULL};
	const char *apex = r->sync->zone, *status;
	json_auto_t *zone = NULL;

	r->client.response_max = LIMIT_CLOUDFLARE_RESPONSE;
	zone = cloudflare_zone_find(&r->client, &apex, e);
	if (!zone)
		return e->code;
	r->records_path = xasprintf("/zones/%s/dns_records", provider_text(zone, "id"));
	r->batch_max =
		str_is_one_of(provider_text(json_object_get(zone, "plan"), "legacy_id"), paid_plans)
			? LIMIT_DNS_SYNC_BATCH
			: LIMIT_CLOUDFLARE_FREE_BATCH;
	status = provider_text(zone, "status");
	/* Its records are still written, so that they are there when the name servers change. */
	if (*status && !str_same(status, "active"))
		r->inactive = xasprintf(
			"Cloudflare reports the zone as %.20s, so visitors may get their "
			"records from other name servers; set Cloudflare's at the registrar",
			status);
	r->splits_left = LIMIT_CLOUDFLARE_SPLITS;
	r->zone.apex = xstrdup(apex);
	r->zone.wildcards_pass = true;
	r->zone.least_ttl_s = CLOUDFLARE_TTL_S;
	if (records_list(r, e) < 0)
		return e->code;
	international_names_check(r);
	return 0;
}

/* A patch names only what changes, so the record keeps its comment and its tags. */
static void edit_append(json_t *body, const struct name_plan *plan, const struct zone_edit *edit)
{
	auto_free char *content = xasprintf(edit->type == DNS_TXT ? "\"%s\"" : "%s", edit->text);
	const char *id = edit->record ? edit->record->id : str_or_empty(plan->marker_id);
	const char *list = "deletes";
	json_t *item;

	if (edit->kind == EDIT_ADD) {
		list = "posts";
		item = json_pack("{s:s,s:s,s:s,s:I,s:b}", "type", type_names[edit->type], "name",
				 edit->name, "content", content, "ttl", (json_int_t)edit->ttl_s,
				 "proxied", edit->proxied);
	} else if (edit->kind == EDIT_TTL) {
		list = "patches";
		item = json_pack("{s:s,s:I}", "id", id, "ttl", (json_int_t)edit->ttl_s);
	} else if (edit->kind == EDIT_REPLACE) {
		list = "patches";
		item = json_pack("{s:s,s:s,s:I,s:b}", "id", id, "content", content, "ttl",
				 (json_int_t)edit->ttl_s, "proxied", edit->proxied);
	} else {
		item = json_pack("{s:s}", "id", id);
	}
	if (!json_object_get(body, list))
		(void)json_object_set_new(body, list, json_array());
	(void)json_array_append_new(json_object_get(body, list), item);
}

/* Stores the IDs of the markers that the batch has added, for the next step. */
static void marker_ids_take(const struct sync_run *r, const struct sync_batch *b,
			    const json_t *response)
{
	const json_t *posts = json_object_get(json_object_get(response, "result"), "posts");

	for (size_t i = 0; i < b->n; i++) {
		auto_free char *name = marker_name(&r->zone, b->v[i]->report.name);

		for (size_t k = 0; k < json_array_size(posts); k++)
			if (strcasecmp(provider_text(json_array_get(posts, k), "name"), name) == 0)
				str_set(&b->v[i]->marker_id,
					provider_text(json_array_get(posts, k), "id"));
	}
}

int cloudflare_write(struct sync_run *r, const struct sync_batch *b, struct err *e)
{
	auto_free char *path = xasprintf("%s/batch", r->records_path), *text = NULL;
	json_auto_t *body = json_object();
	json_auto_t *response = NULL;

	for (size_t i = 0; i < b->n; i++)
		LIST_EACH (edit, &b->v[i]->edits)
			if (edit->step == b->step)
				edit_append(body, b->v[i], edit);
	text = json_dumps(body, JSON_COMPACT);
	response = provider_call(&r->client, "POST", path, text, e);
	if (!response)
		return e->code;
	marker_ids_take(r, b, response);
	return 0;
}
