/*
 * Requests for OIDC rules and the tokens that they issue.
 *
 * The manager that serves a job verifies its identity token, and sends the ID of the rule that it
 * used. A changed rule has a new ID, so no token is issued under a rule that no longer holds. The
 * batch that deletes a rule also deletes its tokens.
 */
#include <string.h>

#include "base/clock.h"
#include "base/limits/swarm/oidc.h"
#include "base/mem.h"
#include "manager/control/control_access.h"
#include "model/oidc/rule.h"

#define DEFAULT_LIFETIME_NS (NS_PER_SEC * 15 * 60)

static void oidc_rule_delete(struct control *c, const struct object *rule)
{
	const struct access_token *t;
	struct store_walk w;

	changes_delete(c->out, rule);
	for (store_walk_kind(&w, c->view, KIND_TOKEN); (t = store_walk_next(&w));)
		if (t->rule && strcmp(t->rule, rule->id) == 0)
			changes_delete(c->out, &t->o);
}

int control_oidc_set(struct control *c, const struct control_request *r, struct err *e)
{
	char id[ID_CLUSTER_LEN + 1];
	const struct oidc_rule *old;
	struct oidc_rule_spec spec;
	struct oidc_rule *rule;

	if (!r->oidc)
		return err_set(e, -EINVAL, "the OIDC rule's specification is missing");
	spec = *r->oidc; /* shallow copy */
	if (!spec.lifetime)
		spec.lifetime = DEFAULT_LIFETIME_NS;
	if (oidc_rule_check(&spec, e) < 0)
		return e->code;
	control_token_warn(c, &spec.token);
	old = (const struct oidc_rule *)store_named(c->view, KIND_OIDC_RULE, spec.token.name);
	if (old && table_equal(&oidc_rule_spec_table, &old->spec, &spec)) {
		str_set(&c->answer->id, old->o.id);
		return 0;
	}
	if (!old && store_count(c->view, KIND_OIDC_RULE) >= LIMIT_OIDC_RULES)
		return err_set(e, -EINVAL,
			       "cannot create OIDC rule %s: a swarm can have at most %d rules; "
			       "remove unused ones",
			       spec.token.name, LIMIT_OIDC_RULES);
	if (control_feature_need(c, FEATURE_OIDC, "an OIDC rule", e) < 0 ||
	    (str_is_set(spec.owner_claim) &&
	     control_feature_need(c, FEATURE_SELF_SERVICE, "an owner claim", e) < 0))
		return e->code;
	if (old)
		oidc_rule_delete(c, &old->o);
	c->new_id(c->new_id_arg, id);
	rule = object_new(KIND_OIDC_RULE, id, c->now_ns);
	table_copy(&oidc_rule_spec_table, &rule->spec, &spec);
	changes_create(c->out, &rule->o);
	str_set(&c->answer->id, id);
	return 0;
}

int control_oidc_remove(struct control *c, const struct control_request *r, struct err *e)
{
	const struct object *rule;
	int rc = store_resolve(c->view, KIND_OIDC_RULE, str_or_empty(r->id), &rule, e);

	if (rc < 0)
		return rc;
	str_set(&c->answer->id, rule->id);
	oidc_rule_delete(c, rule);
	return 0;
}

struct oidc_token_count {
	size_t all, of_rule;
};

/* Deletes the exchanged tokens that have expired, and counts the others. */
static struct oidc_token_count oidc_tokens_collect(struct control *c, const char *rule)
{
	struct oidc_token_count n = {0};
	const struct access_token *t;
	struct store_walk w;

	for (store_walk_kind(&w, c->view, KIND_TOKEN); (t = store_walk_next(&w));) {
		if (t->rule && access_token_expired(t, c->now_ns)) {
			changes_delete(c->out, &t->o);
		} else if (t->rule) {
			n.all++;
			n.of_rule += strcmp(t->rule, rule) == 0;
		}
	}
	return n;
}

int control_oidc_collect(struct control *c, const struct control_request *r, struct err *e)
{
	(void)oidc_tokens_collect(c, "");
	return 0;
}

int control_oidc_exchange(struct control *c, const struct control_request *r, struct err *e)
{
	const struct oidc_rule *rule =
		(const struct oidc_rule *)store_get(c->view, KIND_OIDC_RULE, str_or_empty(r->id));
	char id[ID_CLUSTER_LEN + 1];
	struct oidc_token_count n;
	struct access_token *t;

	if (!r->caller || r->caller->kind != CALLER_OIDC || !r->token ||
	    r->token->hash.n != SHA256_LEN)
		return err_set(e, -EINVAL, "the exchange lacks an identity or a hash");
	if (!rule)
		return err_set(e, -EKEYREVOKED, "the OIDC rule was changed or removed");
	n = oidc_tokens_collect(c, rule->o.id);
	if (n.of_rule >= LIMIT_OIDC_RULE_TOKENS || n.all >= LIMIT_OIDC_TOKENS)
		return err_set(e, -EUSERS,
			       "cannot issue a token: OIDC rule %s has %zu of at most %d, and all "
			       "rules have %zu of at most %d; try again when some have expired, or "
			       "shorten their lifetime",
			       rule->spec.token.name, n.of_rule, LIMIT_OIDC_RULE_TOKENS, n.all,
			       LIMIT_OIDC_TOKENS);
	c->new_id(c->new_id_arg, id);
	t = object_new(KIND_TOKEN, id, c->now_ns);
	table_copy(&access_token_spec_table, &t->spec, &rule->spec.token);
	free(t->spec.name);
	/* The colon keeps these names apart from those that admins choose. */
	t->spec.name = xasprintf("%s:%s", rule->spec.token.name, id + ID_CLUSTER_LEN - 10);
	t->hash = (struct bytes){xmemdup(r->token->hash.p, SHA256_LEN), SHA256_LEN};
	t->expires = c->now_ns + rule->spec.lifetime;
	t->rule = xstrdup(rule->o.id);
	t->identity = xstrdup(r->caller->identity);
	changes_create(c->out, &t->o);
	str_set(&c->answer->id, id);
	return 0;
}
