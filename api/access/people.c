/*
 * Handlers for /people: the list of those whom the swarm knows, their removal and readmission.
 */
#include <string.h>

#include "api/access/tokens.h"
#include "api/error.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "manager/manager_people.h"

/* It owns all its members. */
struct person_view {
	struct person person;
	struct strs rules;
	int64_t last_used;
	LIST_OF(struct access_token) sessions;
	struct strs stacks, services, created;
	bool removed;
};
#define T struct person_view
static const struct field person_view_fields[] = {
	FIELD_STR(T, 0, person.id, "ID", 0),
	FIELD_STR(T, 0, person.name, "Name", 0),
	FIELD_STR(T, 0, person.issuer, "Issuer", 0),
	FIELD_STR(T, 0, person.subject, "Subject", 0),
	FIELD_STRS(T, 0, rules, "Rules", FIELD_OMIT),
	FIELD_TIME(T, 0, last_used, "LastUsedAt", FIELD_OMIT),
	FIELD_LIST(T, 0, sessions, "Sessions", FIELD_OMIT, access_token),
	FIELD_STRS(T, 0, stacks, "FollowedStacks", FIELD_OMIT),
	FIELD_STRS(T, 0, services, "FollowedServices", FIELD_OMIT),
	FIELD_STRS(T, 0, created, "CreatedTokens", FIELD_OMIT),
	FIELD_BOOL(T, 0, removed, "Removed", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(person_view, person_view_fields);

/* A follow token adds only its rule, because the leader uses it and not the person. */
static void person_view_add(struct person_view *view, const struct access_token *t,
			    struct token_time now)
{
	auto_free char *rule = xstrndup(t->spec.name, strcspn(t->spec.name, ":"));
	struct access_token shown = *t; /* shallow copy */

	if (!strs_has(&view->rules, rule))
		strs_add(&view->rules, rule);
	if (!t->expires)
		return;
	view->last_used = MAX_OF(view->last_used, t->last_used ? t->last_used : t->o.created);
	shown.expires = access_token_expiry(t, now.clock);
	if (!access_token_expired(t, now.ns, now.clock))
		table_copy(&access_token_table, LIST_ADD(&view->sessions), &shown);
}

static void person_write(struct known_person *p, struct token_time now, struct buf *json)
{
	struct person_view view = {.stacks = p->stacks,
				   .services = p->services,
				   .created = p->created,
				   .removed = p->removed};
	struct person *shown = person_new(p->identity);

	p->stacks = p->services = p->created = (struct strs){0};
	if (shown)
		view.person = *shown;
	free(shown);
	LIST_EACH (t, &p->tokens)
		person_view_add(&view, *t, now);
	(void)json_write(&person_view_table, &view, json);
	table_done(&person_view_table, &view);
}

void people_list_ready(struct api_req *r, struct manager *m)
{
	CLEANUP(people_done) struct people all = {0};
	struct buf json = BUF_INIT(LIMIT_HTTP_ANSWER);
	struct token_time now = tokens_now(m);

	people_list(manager_store(m), &all);
	(void)buf_addc(&json, '[');
	LIST_EACH (entry, &all.by_id) {
		(void)buf_adds(&json, entry == all.by_id.v ? "" : ",");
		person_write(&entry->value, now, &json);
	}
	(void)buf_addc(&json, ']');
	api_reply_json(r, 200, &json);
}

static void person_removed_write(const struct control_answer *answer, struct buf *ret)
{
	(void)json_write(&control_answer_table, answer, ret);
}

void person_remove_handler(struct api_req *r)
{
	const struct control_request request = {.op = CONTROL_PERSON_REMOVE,
						.id = (char *)(uintptr_t)r->vars[0]};

	api_control(r, &request, 200, person_removed_write);
}

void person_readmit_handler(struct api_req *r)
{
	const struct control_request request = {.op = CONTROL_PERSON_READMIT,
						.id = (char *)(uintptr_t)r->vars[0]};

	api_control(r, &request, 204, NULL);
}
