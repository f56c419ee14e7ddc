/*
 * The URLs of git repositories. See git_url.h.
 */
#include "builder/source/git_url.h"

#include <string.h>

#include "base/http/http_url.h"
#include "base/parse.h"
#include "base/tar/tar_extract.h"
#include "builder/common/url.h"
#include "builder/plan/plan.h"

#define GITHUB "github.com/"

bool git_url_is_context(const char *url)
{
	return plan_is_git_url(url) || strncmp(url, GITHUB, strlen(GITHUB)) == 0;
}

void git_url_done(struct git_url *u)
{
	free(u->remote);
	mem_burn(u->credentials, strlen(str_or_empty(u->credentials)));
	free(u->origin);
	free(u->ref);
	free(u->subdir);
	free(u->checksum);
}

static void subdir_set(struct git_url *u, const char *path)
{
	auto_buf clean = BUF_INIT(strlen(path));

	(void)tar_path_clean(path, &clean);
	str_set(&u->subdir, clean.len ? clean.p : NULL);
}

static int parameter_apply(struct git_url *u, const char *key, const char *value, struct err *e)
{
	bool keep = strcmp(key, "keep-git-dir") == 0, tag = strcmp(key, "tag") == 0, on = true;

	if (keep || strcmp(key, "submodules") == 0) {
		if (*value && bool_parse(value, &on) < 0)
			return err_set(e, -EINVAL, "the parameter %s must be true or false", key);
		*(keep ? &u->keep_git_dir : &u->no_submodules) = keep ? on : !on;
	} else if (strcmp(key, "subdir") == 0) {
		subdir_set(u, value);
	} else if (strcmp(key, "checksum") == 0 || strcmp(key, "commit") == 0) {
		str_set(&u->checksum, value);
	} else if (!tag && strcmp(key, "branch") != 0 && strcmp(key, "ref") != 0) {
		return err_set(e, -EINVAL,
			       "unknown parameter; use ref, branch, tag, subdir, checksum, "
			       "keep-git-dir or submodules");
	} else if (u->ref) {
		return err_set(e, -EINVAL, "it names more than one ref");
	} else if (tag || strcmp(key, "branch") == 0) {
		u->ref = xasprintf("refs/%s/%s", tag ? "tags" : "heads", value);
	} else {
		u->ref = xstrdup(value);
	}
	return 0;
}

static int suffix_parse(const char *suffix, struct git_url *u, struct err *e)
{
	auto_free char *copy = xstrdup(suffix);
	char *fragment = copy, *query = strsep(&fragment, "#");
	const char *ref = strsep(&fragment, ":");
	int rc = 0;

	u->ref = str_is_set(ref) ? xstrdup(ref) : NULL;
	subdir_set(u, str_or_empty(fragment));
	for (query += *query == '?'; rc == 0 && str_is_set(query);) {
		char *value = strsep(&query, "&");
		const char *key = strsep(&value, "=");

		if (value && http_url_decode(value, true) < 0)
			return err_set(e, -EINVAL, "invalid percent-encoding");
		rc = parameter_apply(u, key, str_or_empty(value), e);
	}
	if (rc == 0 && u->ref && (strchr("-+", *u->ref) || strpbrk(u->ref, " \t\n:*?[\\^~")))
		return err_set(e, -EINVAL, "invalid ref \"%.100s\"", u->ref);
	return rc;
}

int git_url_parse(const char *url, struct git_url *ret, struct err *e)
{
	auto_free char *full =
		xasprintf("%s%s", strncmp(url, GITHUB, strlen(GITHUB)) == 0 ? "https://" : "", url);
	struct url_parts p = url_split(full);
	int scheme = (int)(p.user - full), user = (int)(p.host - p.user) - 1;

	if (!url_is_http(full) && !plan_is_git_url(full))
		return err_set(e, -EINVAL, "the transport must be http, https, git or ssh");
	if (user >= 0 && !url_is_http(full) && memchr(p.user, ':', (size_t)user))
		return err_set(e, -EINVAL,
			       "only http and https take a password; use --ssh default");
	if (url_login_check(full, e) < 0)
		return -EINVAL;
	if (!url_is_http(full)) {
		ret->remote = xstrndup(full, (size_t)(p.end - full));
		return suffix_parse(p.end, ret, e);
	}
	ret->remote = xasprintf("%.*s%.*s", scheme, full, (int)(p.end - p.host), p.host);
	ret->origin = xasprintf("%.*s%.*s/", scheme, full, (int)(p.path - p.host), p.host);
	if (user > 0) {
		ret->credentials = xasprintf("%.*s%s", user, p.user,
					     memchr(p.user, ':', (size_t)user) ? "" : ":");
		if (http_url_decode(ret->credentials, false) < 0)
			return err_set(e, -EINVAL, "invalid percent-encoding");
	}
	return suffix_parse(p.end, ret, e);
}
