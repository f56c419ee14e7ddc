/*
 * Fuzzes identity tokens and an issuer's documents.
 *
 * The input's lines are a header, claims, a signature, and a document that serves for discovery and
 * as the key set. The first two are encoded here, so that mutations reach their JSON. The lines are
 * also checked as a rule: its name, issuer, audience, URL of the keys, and conditions. Without an
 * audience, it is a rule for people. The document's "callbacks" are a provider's callbacks and
 * scopes, and its "claim" is a claim's name.
 *
 * Input: Identity tokens, and an issuer's documents and keys
 * Runs in: `shoald`, as root
 * Covers: model/oidc/claims.c model/oidc/client.c model/oidc/jwt.c model/oidc/person.c
 * Covers: model/oidc/review.c model/oidc/rule.c
 * Covers: base/crypt/jose.c:jose_verify,*_import,member_*,curve_find
 */
#include <assert.h>
#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/oidc.h"
#include "base/mem.h"
#include "base/text/base64.h"
#include "base/text/utf8.h"
#include "model/oidc/claims.h"
#include "model/oidc/client.h"
#include "model/oidc/person.h"
#include "model/oidc/review.h"
#include "model/value/identity.h"

#define ISSUER "https://issuer.test"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static char *line_encode(char **rest)
{
	const char *line = str_or_empty(strsep(rest, "\n"));
	char *text = base64_url_encode(line, strlen(line));

	text[strcspn(text, "=")] = '\0';
	return text;
}

static void assert_printable(const char *text)
{
	for (; *text; text++)
		assert(*text >= ' ' && *text <= '~');
}

static void assert_displayable(const char *text)
{
	assert(utf8_is_valid(text, strlen(text)) && !strstr(text, "\u200f"));
	for (; *text; text++)
		assert((unsigned char)*text >= ' ' && *text != 0x7f);
}

/* A swarm chooses the callbacks that the CLI gets, and must not obtain another swarm's path. */
static void callbacks_try(const json_t *document)
{
	CLEANUP(strs_done) struct strs list = {0};
	auto_free char *text = NULL;
	struct oidc_callback chosen;
	const json_t *item;
	size_t i;

	json_array_foreach (json_object_get(document, "callbacks"), i, item)
		strs_add(&list, str_or_empty(json_string_value(item)));
	(void)oidc_scopes_check(&list, NULL);
	(void)oidc_redirect_check(&list, jwt_text(document, "redirect_uri"), NULL);
	if (oidc_callback_choose(&list, "a.test:2376", &text, NULL) == 0)
		assert(oidc_callback_parse(text, &chosen) &&
		       (strcmp(chosen.path, "/callback/a.test") == 0 ||
			strcmp(chosen.path, "/callback/a.test:2376") == 0));
	if (oidc_callbacks_check(&list, NULL) == 0)
		STRS_EACH (uri, &list)
			assert(oidc_callback_parse(uri, &chosen) &&
			       (oidc_redirect_check(&list, uri, NULL) == 0) ==
				       (chosen.swarm != NULL));
}

static void review_try(const struct oidc_rule_spec *rule, const json_t *document)
{
	struct strs warnings = {0};

	oidc_rule_review(rule, &warnings);
	oidc_discovery_review(rule, document, &warnings);
	oidc_claims_review(rule, document, &warnings);
	oidc_keys_review(document, &warnings);
	oidc_client_review(rule, 400, document, &warnings);
	STRS_EACH (warning, &warnings)
		assert_printable(warning);
	strs_done(&warnings);
}

/* The document serves as the userinfo and for discovery. */
static void person_try(struct oidc_rule_spec rule, json_t *claims, const json_t *document)
{
	char *conditions[] = {(char *)"realm_access.roles=7", (char *)"email=*@A.test",
			      (char *)"groups=7"};
	const struct oidc_rule_spec *spec = &rule;
	const struct oidc_provider_spec provider = {
		.issuer = rule.issuer,
		.client_id = (char *)"shoal",
		.trust_email = json_object_get(claims, "trust") != NULL};
	const struct oidc_rules rules = {.provider = &provider, .list = {.v = &spec, .n = 1}};
	auto_buf names = BUF_INIT(100), url = BUF_INIT(4096);
	json_auto_t *userinfo = json_deep_copy(document);
	auto_free char *identity = NULL, *claim = NULL;
	struct err e = ERR_INIT;

	rule.client_id = rule.token.name = (char *)"shoal";
	rule.claims = (struct strs){.v = conditions, .n = ARRAY_LEN(conditions)};
	review_try(&rule, document);
	(void)oidc_id_token_check(&provider, claims, "challenge", 0, NULL);
	if (oidc_userinfo_is_needed(&rules, claims))
		(void)oidc_userinfo_merge(claims, userinfo, NULL);
	oidc_address_trust(&provider, claims);
	(void)oidc_claims_are_missing(&rules, claims,
				      oidc_person_choose(&rules, claims, NULL, &names, &e));
	assert_printable(e.msg);
	identity = oidc_person_identity(claims);
	assert_displayable(identity);
	assert(person_is_same(identity, identity));
	claim = xstrndup(jwt_text(document, "claim"), LIMIT_OIDC_TEXT);
	(void)oidc_claim_get(claims, claim);
	if (oidc_endpoints_check(ISSUER, document, NULL) == 0)
		oidc_authorization_url(&rules, document,
				       &(struct oidc_authorization){"a", "b", "c", true}, &url);
	assert_printable(buf_text(&url));
}

static void token_try(const char *text, const json_t *keys)
{
	char *conditions[] = {(char *)"sub=repo:acme/*:ref:*main", (char *)"groups=7"};
	const struct oidc_rule_spec rule = {.issuer = (char *)ISSUER,
					    .audience = (char *)"swarm",
					    .claims = {.v = conditions, .n = 2}};
	CLEANUP(jwt_done) struct jwt t = {0};
	auto_free char *identity = NULL;
	struct err e = ERR_INIT;

	if (jwt_parse(text, &t, NULL) < 0)
		return;
	(void)jwt_verify(&t, keys, NULL);
	(void)oidc_standard_claims_check(&rule, t.claims, 0, NULL);
	(void)oidc_conditions_check(&rule, t.claims, &e);
	assert_printable(e.msg);
	identity = oidc_identity(t.claims);
	assert_printable(identity);
	assert(strlen(identity) <= 255);
	person_try(rule, t.claims, keys);
}

static void rule_try(const uint8_t *data, size_t size)
{
	auto_free char *text = xstrndup((const char *)data, size);
	struct oidc_rule_spec rule = {.token.role = ACCESS_READ, .lifetime = NS_PER_SEC};
	struct err e = ERR_INIT;
	char *rest = text;

	rule.token.name = strsep(&rest, "\n");
	rule.issuer = strsep(&rest, "\n");
	rule.audience = strsep(&rest, "\n");
	rule.keys_url = strsep(&rest, "\n");
	while (rest)
		strs_add(&rule.claims, strsep(&rest, "\n"));
	if (!str_is_set(rule.audience)) { /* a rule for people */
		rule.client_id = (char *)"shoal";
		rule.token.role = ACCESS_ADMIN;
	}
	if (oidc_rule_check(&rule, &e) == 0) {
		auto_free char *url = oidc_discovery_url(rule.issuer);
		CLEANUP(strs_done) struct strs warnings = {0};

		assert(strncmp(url, "https://", strlen("https://")) == 0 && rule.claims.n > 0);
		assert_printable(url);
		oidc_rule_review(&rule, &warnings);
		STRS_EACH (warning, &warnings) /* They quote the claims, which need not be ASCII. */
			for (const char *p = warning; *p; p++)
				assert((unsigned char)*p >= ' ' && *p != 0x7f);
	} else {
		assert(e.msg[0]);
	}
	strs_done(&rule.claims);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	auto_free char *input = xstrndup((const char *)data, size);
	char *rest = input;
	auto_free char *header = line_encode(&rest), *claims = line_encode(&rest);
	auto_free char *token =
		xasprintf("%s.%s.%s", header, claims, str_or_empty(strsep(&rest, "\n")));
	json_auto_t *document = rest ? jwt_object_parse(rest, strlen(rest)) : NULL;
	auto_free char *name = NULL;
	const char *url;

	rule_try(data, size);
	callbacks_try(document);
	name = oidc_name_clean(str_or_empty(rest));
	assert_displayable(name);
	token_try(token, document);
	token_try(input, document); /* the first line as it is */
	if (oidc_discovery_read(ISSUER, document, &url, NULL) == 0)
		assert(strcmp(url, ISSUER) == 0 || strncmp(url, ISSUER "/", sizeof ISSUER) == 0);
	return 0;
}
