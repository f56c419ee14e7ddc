/*
 * The request that updates a token, and the report of the grants that a stack needs.
 */
#pragma once

#include "base/table/table.h"

/*
 * The body of POST /tokens/{id}/update. It lists differences, so that concurrent updates need no
 * version and cannot undo each other.
 */
struct token_edit {
	struct strs add_stacks, remove_stacks;
	struct strs add_grants, remove_grants;
	int64_t *expires_in; /* in ns from now; 0 means never, and NULL keeps the expiry */
	struct table_rest *rest;
};
extern const struct table token_edit_table;

/* A missing grant, with the first field that needs it. */
struct grant_need {
	char *text;
	char *object; /* such as "service shop_web" */
	char *field;
	bool gives_root;
	uint16_t first_port, last_port; /* of a publish= grant; not sent */
};
extern const struct table grant_need_table;

/* The response of POST /plan/grants. */
struct grant_report {
	char *token; /* the name of the token whose grants were left out, or NULL */
	LIST_OF(struct grant_need) grants;
	struct strs errors; /* the refusals that these grants do not lift */
};
extern const struct table grant_report_table;
