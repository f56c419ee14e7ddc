/*
 * Listing the tags of a repository. See "Listing Tags" in the OCI distribution specification.
 *
 * A page names the next one in its Link header. Some registries paginate without sending one, so
 * those that never do are asked for the tags after the last one.
 */
#include "runtime/registry/pull/tags.h"

#include <string.h>

#include "base/limits/image.h"
#include "base/limits/pull.h"
#include "base/strset.h"

#define PAGE_TAGS 1000 /* the most that Amazon ECR accepts */

struct tag_page {
	struct strs tags;
};
static const struct field tag_page_fields[] = {
	FIELD_STRS(struct tag_page, 0, tags, "tags", 0),
};
static TABLE_DEFINE(tag_page, tag_page_fields);

struct listing {
	struct repository *repo;
	struct registry_conn *conn;
	struct strs *tags;
	struct strset seen;
	char *link;    /* the URL of the next page, or NULL */
	bool linked;   /* the registry has sent a link */
	size_t page_n; /* the number of new tags on the last page */
};

/* Tags become parts of URLs and of image names. */
static bool tag_is_valid(const char *tag)
{
	auto_free char *text = xasprintf("name:%s", tag);
	auto_ref ref = {0};

	return image_ref_parse(text, &ref, NULL) == 0 && ref.tag && strcmp(ref.tag, tag) == 0;
}

static int tag_add(struct listing *l, const char *tag, struct err *e)
{
	if (strset_has(&l->seen, tag, strlen(tag)))
		return 0;
	if (!tag_is_valid(tag))
		return err_set(
			e, -EPROTO,
			"the registry lists an invalid tag: pull the tags that you need by name");
	if (l->tags->n == LIMIT_REPOSITORY_TAGS)
		return err_set(
			e, -EMSGSIZE,
			"the repository has more than %d tags: pull the tags that you need by name",
			LIMIT_REPOSITORY_TAGS);
	strs_add(l->tags, tag);
	(void)strset_add(&l->seen, l->tags->v[l->tags->n - 1], strlen(tag));
	l->page_n++;
	return 0;
}

static int page_add(struct listing *l, const struct response *a, struct err *e)
{
	struct tag_page page = {0};
	int rc = json_read(&tag_page_table, buf_text(&a->text), a->text.len, &page, e);

	l->page_n = 0;
	for (size_t i = 0; rc == 0 && i < page.tags.n; i++)
		rc = tag_add(l, page.tags.v[i], e);
	table_done(&tag_page_table, &page);
	str_set(&l->link, a->link);
	l->linked |= a->link != NULL;
	return rc;
}

/* Fetches the next page. Returns 1 if another may follow, 0 if not, or -errno. */
static int page_next(struct listing *l, struct err *e)
{
	const char *last = !l->linked && l->tags->n ? l->tags->v[l->tags->n - 1] : NULL;
	auto_free char *what = xasprintf("tags/list?n=%d%s%s", PAGE_TAGS, last ? "&last=" : "",
					 str_or_empty(last));
	struct response a = {0};
	int rc = repository_request(l->repo, l->conn, l->link ? NULL : what,
				    &(struct exchange){.url = l->link}, &a, e);

	/* A registry that refuses `last` has links, so the page without one was complete. */
	if (rc < 0 && last && a.status &&
	    (l->page_n < PAGE_TAGS || !policy_is_transient(&a.failure))) {
		*e = ERR_INIT;
		return 0;
	}
	if (rc < 0)
		return rc;
	rc = page_add(l, &a, e);
	response_done(&a);
	return rc < 0 ? rc : l->linked ? l->link != NULL : l->page_n > 0;
}

int tags_list(struct repository *repo, struct registry_conn *conn, struct strs *ret, struct err *e)
{
	struct listing l = {.repo = repo, .conn = conn, .tags = ret};
	int rc = 1;

	for (int pages = 0; rc > 0 && pages < LIMIT_TAG_PAGES; pages++)
		rc = page_next(&l, e);
	strset_done(&l.seen);
	free(l.link);
	if (rc > 0)
		return err_set(
			e, -EMSGSIZE,
			"the tag list has more than %d pages: pull the tags that you need by name",
			LIMIT_TAG_PAGES);
	return rc;
}
