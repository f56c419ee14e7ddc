/*
 * Warnings about a valid rule for people, and about its provider's documents.
 *
 * They name what would otherwise show only when somebody signs in, or never. None refuses the rule:
 * a provider may be down, and its discovery document need not list all that it can do (OpenID
 * Connect Discovery, section 3). The rule must be complete (provider.h). All functions append
 * printable ASCII, or text of the rule, to `ret`.
 */
#pragma once

#include "model/oidc/rule.h"

/* Warns about conditions that can never match, or that admit more people than they seem to. */
void oidc_rule_review(const struct oidc_rule_spec *rule, struct strs *ret);
/* Compares the discovery document with what a sign-in needs, and warns about addresses at Gitea. */
void oidc_discovery_review(const struct oidc_rule_spec *rule, const json_t *discovery,
			   struct strs *ret);
/* Warns about the rule's claims that the discovery document does not announce. */
void oidc_claims_review(const struct oidc_rule_spec *rule, const json_t *discovery,
			struct strs *ret);
/* Warns if the key set has no key that can sign an ID token. */
void oidc_keys_review(const json_t *key_set, struct strs *ret);
/* Returns the redirect URI to send with a made-up code. The caller must not free it. */
const char *oidc_review_redirect_uri(const struct oidc_rule_spec *rule);
/* Warns if the response to a made-up code refuses the client. `body` may be NULL. */
void oidc_client_review(const struct oidc_rule_spec *rule, int status, const json_t *body,
			struct strs *ret);
