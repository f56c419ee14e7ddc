/*
 * Checks the token and the credential of a followed stack. See access_follow.h.
 */
#include "manager/access/access_follow.h"

#include "base/mem.h"

static int follow_token_check(const struct access_token *t, const struct stack_follow *f,
			      int64_t now_ns, struct clock_mark clock, struct err *e)
{
	const char *name = str_or_empty(f->caller.name);

	if (!t || access_token_expired(t, now_ns, clock))
		return err_set(e, -EKEYREVOKED, "token %.64s %s", name,
			       t ? "has expired" : "was revoked or has expired");
	if (!access_sees_named(t, KIND_STACK, NULL, f->o.id))
		return err_set(e, -EACCES, "stack %s is not one of the stacks of token %.64s",
			       f->o.id, name);
	if (f->spec.build && t->spec.role != ACCESS_ADMIN)
		return err_set(e, -EACCES, "builds need the role admin, which token %.64s lacks",
			       name);
	return 0;
}

int access_follow_check(const struct store *s, const struct stack_follow *f, int64_t now_ns,
			struct clock_mark clock, struct follow_rights *ret, struct err *e)
{
	const char *name = f->spec.credential;
	const struct object *secret = name ? store_named(s, KIND_SECRET, name) : NULL;
	const struct access_token *t = NULL;

	if (f->caller.token) {
		int rc;

		t = (const struct access_token *)store_get(s, KIND_TOKEN, f->caller.token);
		rc = follow_token_check(t, f, now_ns, clock, e);
		if (rc < 0)
			return rc;
	}
	/* The content goes to the URL's server, so the caller must be able to mount the secret. */
	if (name && (!secret || secret_is_superseded(secret) || !access_sees(t, s, secret)))
		return access_is_scoped(t) ? err_set(e, -EACCES,
						     "secret %.80s is not in the stacks of token "
						     "%.64s; a shared "
						     "one needs the grant secret=%.80s",
						     name, str_or_empty(f->caller.name), name)
					   : err_set(e, -ENOENT, "secret %.80s not found", name);
	if (ret)
		*ret = (struct follow_rights){t, (const struct secret *)secret};
	return 0;
}
