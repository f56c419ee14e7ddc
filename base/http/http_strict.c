/*
 * Header checks that RFC 9112 requires and libmicrohttpd omits.
 *
 * They reject requests with ambiguous framing, which enables request smuggling, or an ambiguous
 * host.
 */
#include <string.h>
#include <strings.h>

#include "base/http/http_impl.h"
#include "base/mem.h"

struct head {
	const char *host, *coding;
	unsigned hosts, codings, lengths;
	bool bad_name;
};

/* See RFC 9110, section 5.6.2. */
static bool is_token(const char *name)
{
	static const char marks[] = "!#$%&'*+-.^_`|~";
	const char *s = name;

	while ((*s >= '0' && *s <= '9') || ((*s | 0x20) >= 'a' && (*s | 0x20) <= 'z') ||
	       (*s && strchr(marks, *s)))
		s++;
	return s > name && !*s;
}

/* Checks for characters valid in a host and port (RFC 3986, section 3.2.2). Empty is allowed. */
static bool is_host(const char *value)
{
	return value[strspn(value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
				   "-._~%!$&'()*+,;=:[]")] == '\0';
}

static enum MHD_Result head_line(void *cls, enum MHD_ValueKind kind, const char *name,
				 const char *value)
{
	struct head *h = cls;

	value = str_or_empty(value);
	if (!is_token(name))
		h->bad_name = true;
	if (strcasecmp(name, "Host") == 0) {
		h->hosts++;
		h->host = value;
	} else if (strcasecmp(name, "Transfer-Encoding") == 0) {
		h->codings++;
		h->coding = value;
	} else if (strcasecmp(name, "Content-Length") == 0) {
		h->lengths++;
	}
	return MHD_YES;
}

static bool ends_chunked(const char *coding)
{
	const char *last = strrchr(coding, ',');

	last = last ? last + 1 : coding;
	last += strspn(last, " \t");
	return strcasecmp(last, "chunked") == 0;
}

static const char *coding_check(const struct head *h, bool is_1_0, int *ret_status)
{
	*ret_status = 400;
	if (is_1_0)
		return "Transfer-Encoding is not allowed in HTTP/1.0";
	if (h->lengths)
		return "a request must not have both Content-Length and Transfer-Encoding";
	if (!ends_chunked(h->coding))
		return "the last Transfer-Encoding of a request must be chunked";
	if (h->codings == 1 && strcasecmp(h->coding, "chunked") == 0)
		return NULL;
	*ret_status = 501;
	return "unsupported Transfer-Encoding: only chunked is supported";
}

const char *http_head_check(struct MHD_Connection *mhd, const char *version, int *ret_status)
{
	bool is_1_0 = strcmp(version, "HTTP/1.0") == 0;
	struct head h = {0};

	MHD_get_connection_values(mhd, MHD_HEADER_KIND, head_line, &h);
	*ret_status = 400;
	if (h.bad_name)
		return "malformed header: invalid character in its name";
	if (h.hosts == 0 && !is_1_0)
		return "missing required Host header";
	if (h.hosts > 1)
		return "too many Host headers";
	if (h.host && !is_host(h.host))
		return "malformed Host header";
	if (h.lengths > 1)
		return "too many Content-Length headers";
	return h.codings ? coding_check(&h, is_1_0, ret_status) : NULL;
}
