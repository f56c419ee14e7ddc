/*
 * The URLs that a build names. See url.h.
 */
#include "builder/common/url.h"

#include <string.h>
#include <strings.h>

#include "base/http/http_url.h"
#include "base/tar/tar_extract.h"

static bool has_prefix(const char *text, const char *prefix)
{
	return strncasecmp(text, prefix, strlen(prefix)) == 0;
}

bool url_is_http(const char *url)
{
	return has_prefix(url, "http://") || has_prefix(url, "https://");
}

/* Returns whether the text from `host` to `end` has a colon that no port number follows. */
static bool port_is_invalid(const char *host, const char *end)
{
	const char *colon = *host == '[' ? NULL : memchr(host, ':', (size_t)(end - host));

	return colon && (colon + 1 == end || colon + 1 + strspn(colon + 1, "0123456789") != end);
}

struct url_parts url_split(const char *url)
{
	const char *colon = url + strcspn(url, ":/?#"), *at;
	struct url_parts p = {url, url, url, NULL};

	if (has_prefix(colon, "://")) {
		p.user = colon + 3;
		p.path = p.user + strcspn(p.user, "/?#");
		at = memrchr(p.user, '@', (size_t)(p.path - p.user));
		p.host = at ? at + 1 : p.user;
		/* What looks like a port is then the start of a password that lacks its encoding.
		 */
		if (port_is_invalid(p.host, p.path) && (at = strrchr(p.path, '@'))) {
			p.host = at + 1;
			p.path = p.host + strcspn(p.host, "/?#");
		}
	}
	p.end = p.path + strcspn(p.path, "?#");
	return p;
}

int url_login_check(const char *url, struct err *e)
{
	struct url_parts p = url_split(url);

	if (p.user + strcspn(p.user, "/?#") >= p.host)
		return 0;
	return err_set(
		e, -EINVAL,
		"the password needs percent-encoding; write / as %%2F, ? as %%3F and # as %%23");
}

char *url_redact(const char *url)
{
	struct url_parts p = url_split(url);
	/* A user name alone is a token in HTTP, but only an account in SSH. */
	bool secret = p.host > p.user && (!has_prefix(url, "ssh://") ||
					  memchr(p.user, ':', (size_t)(p.host - p.user)));
	const char *from = secret ? p.host : p.user;

	return xasprintf("%.*s%s%.*s%s", (int)(p.user - url), url, secret ? "xxxxx@" : "",
			 (int)(p.end - from), from, strchrnul(p.end, '#'));
}

char *url_filename(const char *url, const char *fallback)
{
	struct url_parts p = url_split(url);
	auto_free char *path = xstrndup(p.path, (size_t)(p.end - p.path));
	auto_buf clean = BUF_INIT(strlen(path));
	const char *slash;

	if (http_url_decode(path, false) == 0)
		(void)tar_path_clean(path, &clean);
	slash = strrchr(buf_text(&clean), '/');
	return xstrdup(slash ? slash + 1 : clean.len ? clean.p : fallback);
}
