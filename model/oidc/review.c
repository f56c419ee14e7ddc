/*
 * Warnings about rules for people and their providers. See review.h.
 */
#include "model/oidc/review.h"

#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "model/oidc/client.h"

#define GOOGLE "https://accounts.google.com"
#define ENTRA "https://login.microsoftonline.com/"
#define CLIENT_COMMAND "`shoal oidc set %s --client-id ID --client-secret-file FILE`"

#define WARN(list, ...) (*LIST_ADD(list) = xasprintf(__VA_ARGS__))

/* The rule alone */

static char *condition_claim(const char *condition)
{
	return xstrndup(condition, strcspn(condition, "="));
}

static const char *condition_value(const char *condition)
{
	return condition + strcspn(condition, "=") + 1;
}

/* Returns whether the rule has the claim, and all its conditions are on the claims in `names`. */
static bool rule_rests_on(const struct oidc_rule_spec *rule, const char *claim,
			  const char *const *names)
{
	STRS_EACH (condition, &rule->claims) {
		auto_free char *name = condition_claim(condition);

		if (!str_is_one_of(name, names))
			return false;
	}
	return oidc_rule_names_claim(rule, claim);
}

static bool rule_has_address_pattern(const struct oidc_rule_spec *rule)
{
	STRS_EACH (condition, &rule->claims)
		if (str_has_prefix(condition, "email=*@"))
			return true;
	return false;
}

/* Returns why no token of the provider can satisfy the condition, or NULL. */
static const char *condition_obstacle(const struct oidc_rule_spec *rule, const char *condition)
{
	auto_free char *claim = condition_claim(condition);
	const char *value = condition_value(condition);

	if (*claim == ' ' || str_has_suffix(claim, " ") || *value == ' ')
		return "it has a space before or after the claim's name; remove it";
	if (strcmp(claim, "email") == 0 && (*value == '@' || !strpbrk(value, "@*")))
		return "it is no address; write a whole domain as email=*@DOMAIN";
	if (strcmp(claim, "hd") == 0 && strchr(value, '@'))
		return "the claim hd is a domain without @";
	if (strcmp(claim, "email") == 0 && !rule->trust_email &&
	    str_has_prefix(rule->issuer, ENTRA))
		return "Entra ID does not send email_verified; use the claim roles, or "
		       "--trust-email";
	if ((strcmp(claim, "groups") == 0 || strcmp(claim, "roles") == 0) &&
	    str_same(rule->issuer, GOOGLE))
		return "Google sends no groups or roles; use the claims hd and email";
	return NULL;
}

static void breadth_review(const struct oidc_rule_spec *rule, struct strs *ret)
{
	static const char *const address[] = {"email", "email_verified", NULL};
	static const char *const tenant[] = {"tid", "email_verified", NULL};
	static const char *const domain[] = {"email", "email_verified", "hd", "tid", NULL};
	bool pattern = rule_has_address_pattern(rule);

	if (rule->trust_email && rule_rests_on(rule, "email", address))
		WARN(ret, "with --trust-email, the rule admits everybody who can enter a matching "
			  "address at the provider; if people can edit theirs, add a claim such as "
			  "groups or roles");
	if (rule_rests_on(rule, "tid", tenant))
		WARN(ret,
		     "the claim tid admits the tenant's guests too; add a claim such as roles");
	if (rule->token.role == ACCESS_ADMIN &&
	    (pattern ? rule_rests_on(rule, "email", domain)
		     : !oidc_rule_names_claim(rule, "email") &&
			       (rule_rests_on(rule, "hd", domain) ||
				rule_rests_on(rule, "tid", domain))))
		WARN(ret, "the rule makes everybody in the domain an admin, with root access to "
			  "all nodes; name a group or single addresses instead");
}

void oidc_rule_review(const struct oidc_rule_spec *rule, struct strs *ret)
{
	STRS_EACH (condition, &rule->claims) {
		const char *obstacle = condition_obstacle(rule, condition);

		if (obstacle)
			WARN(ret, "the claim \"%s\" can never match: %s", condition, obstacle);
	}
	breadth_review(rule, ret);
}

/* The provider's documents */

static bool list_has(const json_t *list, const char *wanted)
{
	for (size_t i = 0; i < json_array_size(list); i++)
		if (str_same(json_string_value(json_array_get(list, i)), wanted))
			return true;
	return false;
}

/* Returns whether the document has the list, and the value is not in it. */
static bool list_omits(const json_t *discovery, const char *member, const char *value)
{
	const json_t *list = json_object_get(discovery, member);

	return json_array_size(list) > 0 && !list_has(list, value);
}

/* Recognises Forgejo too. Other providers share the first path, but not the second. */
static bool provider_is_gitea(const json_t *discovery)
{
	return str_has_suffix(jwt_text(discovery, "token_endpoint"), "/login/oauth/access_token") &&
	       str_has_suffix(jwt_text(discovery, "jwks_uri"), "/login/oauth/keys");
}

static bool provider_is_keycloak(const json_t *discovery)
{
	return str_has_suffix(jwt_text(discovery, "token_endpoint"),
			      "/protocol/openid-connect/token");
}

/* Keycloak's list is the same for all realms, and lacks claims that it sends by default. */
static bool claim_is_unlisted(const json_t *discovery, const char *claim)
{
	return list_omits(discovery, "claims_supported", claim) && !provider_is_keycloak(discovery);
}

static bool algorithms_are_unusable(const json_t *discovery)
{
	static const char *const usable[] = {"RS256", "RS384", "RS512", "PS256", "PS384",
					     "PS512", "ES256", "ES384", "ES512"};

	for (size_t i = 0; i < ARRAY_LEN(usable); i++)
		if (!list_omits(discovery, "id_token_signing_alg_values_supported", usable[i]))
			return false;
	return true;
}

void oidc_discovery_review(const struct oidc_rule_spec *rule, const json_t *discovery,
			   struct strs *ret)
{
	if (list_omits(discovery, "response_types_supported", "code"))
		WARN(ret, "nobody can sign in: the provider does not offer the authorization code "
			  "flow; enable it there");
	if (algorithms_are_unusable(discovery))
		WARN(ret, "nobody can sign in: the provider signs with neither RSA nor ECDSA; give "
			  "the client such a signing key there");
	/* Entra ID accepts S256 without any such list. */
	if (list_omits(discovery, "code_challenge_methods_supported", "S256"))
		WARN(ret, "the provider does not list the PKCE method S256, so it may refuse every "
			  "sign-in; enable that method there");
	STRS_EACH (scope, &rule->scopes)
		if (list_omits(discovery, "scopes_supported", scope))
			WARN(ret,
			     "the provider does not list the scope %s, so it may refuse every "
			     "sign-in; check --scope",
			     scope);
	if (oidc_rule_names_claim(rule, "email") && provider_is_gitea(discovery))
		WARN(ret,
		     "Gitea and Forgejo report unconfirmed addresses as verified, so by default "
		     "anybody can register there with a matching one; use the claim groups or "
		     "sub instead of email");
}

/* A claim with a dot may be nested, and a scope with a claim's name announces that claim. */
static bool claim_is_announced(const struct oidc_rule_spec *rule, const json_t *discovery,
			       const char *claim)
{
	auto_free char *outer = xstrndup(claim, strcspn(claim, "."));

	return !claim_is_unlisted(discovery, claim) || !claim_is_unlisted(discovery, outer) ||
	       strcmp(claim, "sub") == 0 ||
	       list_has(json_object_get(discovery, "scopes_supported"), claim) ||
	       (strcmp(claim, "hd") == 0 && str_same(rule->issuer, GOOGLE));
}

/* Dex and Okta send a claim only for the scope of its name, which Shoal adds unless it is told. */
static bool scope_is_missing(const struct oidc_rule_spec *rule, const json_t *discovery,
			     const char *claim)
{
	return rule->scopes.n > 0 && !strs_has(&rule->scopes, claim) &&
	       list_has(json_object_get(discovery, "scopes_supported"), claim);
}

void oidc_claims_review(const struct oidc_rule_spec *rule, const json_t *discovery,
			struct strs *ret)
{
	CLEANUP(strs_done) struct strs seen = {0};

	STRS_EACH (condition, &rule->claims) {
		auto_free char *claim = condition_claim(condition);

		if (strs_has(&seen, claim) || condition_obstacle(rule, condition))
			continue;
		strs_add(&seen, claim);
		if (!claim_is_announced(rule, discovery, claim))
			WARN(ret,
			     "the provider does not list the claim %s, but such lists can be "
			     "incomplete; sign in to check that the rule matches",
			     claim);
		else if (scope_is_missing(rule, discovery, claim))
			WARN(ret,
			     "the provider has a scope %s that --scope leaves out; the rule admits "
			     "nobody unless the provider sends that claim without it",
			     claim);
		else if (strcmp(claim, "email") == 0 && !rule->trust_email &&
			 claim_is_unlisted(discovery, "email_verified"))
			WARN(ret, "the provider does not list the claim email_verified, which the "
				  "rule needs, but such lists can be incomplete; sign in to check "
				  "that the rule matches");
	}
}

void oidc_keys_review(const json_t *key_set, struct strs *ret)
{
	static const char *const types[] = {"RSA", "EC", NULL};
	const json_t *keys = json_object_get(key_set, "keys");

	for (size_t i = 0; i < json_array_size(keys); i++) {
		const json_t *key = json_array_get(keys, i);

		if (str_is_one_of(jwt_text(key, "kty"), types) &&
		    !str_same(jwt_text(key, "use"), "enc"))
			return;
	}
	WARN(ret, "nobody can sign in: the provider's key set has no RSA or ECDSA signing key; "
		  "give the client one there, or check --keys-url");
}

const char *oidc_review_redirect_uri(const struct oidc_rule_spec *rule)
{
	return rule->callbacks.n ? rule->callbacks.v[0] : OIDC_CALLBACK_DEFAULT;
}

/*
 * A provider that accepts the client refuses only the code (RFC 6749, section 5.2). Gitea responds
 * with unauthorized_client in both cases, and only its description tells them apart. Authentik
 * responds with invalid_client to an unknown redirect URI too.
 */
void oidc_client_review(const struct oidc_rule_spec *rule, int status, const json_t *body,
			struct strs *ret)
{
	const char *secret = rule->client_secret.n ? "with this secret" : "without a secret";
	const char *code = jwt_text(body, "error");

	if (strcmp(code, "invalid_grant") == 0)
		return;
	if (strcmp(code, "invalid_client") == 0)
		WARN(ret,
		     "the provider refuses the client %s %s, or does not know the redirect URI %s; "
		     "give a registered one with --callback, or correct the client "
		     "with " CLIENT_COMMAND,
		     rule->client_id, secret, oidc_review_redirect_uri(rule), rule->token.name);
	else if (status == 401 || (strcmp(code, "unauthorized_client") == 0 &&
				   strstr(jwt_text(body, "error_description"), "secret")))
		WARN(ret,
		     "nobody can sign in: the provider refuses the client %s %s; correct that "
		     "with " CLIENT_COMMAND,
		     rule->client_id, secret, rule->token.name);
}
