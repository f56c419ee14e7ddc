/*
 * The cached keys of an OIDC issuer.
 *
 * Keys are fetched only when an exchange needs them, on another thread, and from a URL that a rule
 * names or that is on its issuer's host. Rules with the same issuer and settings share them.
 */
#pragma once

#include "base/http/http_fetch.h"
#include "model/oidc/rule.h"

struct engine;

struct oidc_keys {
	struct engine *engine;
	const struct oidc_rule *rule;         /* a reference to the first rule that needed them */
	void (*fetched)(struct oidc_keys *k); /* called when a fetch has succeeded or failed */
	void *fetch;                          /* the request in progress, or NULL */
	json_t *set;                          /* NULL until a fetch succeeds */
	uint64_t set_ms;                      /* when that was */
	uint64_t next_ms;                     /* the earliest time of the next fetch */
	struct err failure;                   /* of the last fetch */
};

/* Returns a duration, scaled by the test timer "oidc". */
uint64_t oidc_duration_ms(int64_t ms);

/* Returns the JSON object of an issuer's response, or NULL with the reason in `e`. */
json_t *oidc_document_read(const char *what, const struct http_fetched *got,
			   const struct err *failure, struct err *e);

/* Returns whether these are the keys for the rule. */
bool oidc_keys_serve(const struct oidc_keys *k, const struct oidc_rule *rule);
/* Returns the key set, or NULL if there is none that is younger than `age_ms`. */
const json_t *oidc_keys_get(const struct oidc_keys *k, int64_t age_ms);
/* Starts a fetch, unless the last one was too recent. Returns whether one is in progress. */
bool oidc_keys_fetch(struct oidc_keys *k);
/* Cancels the fetch, and releases the keys and the rule. */
void oidc_keys_done(struct oidc_keys *k);
