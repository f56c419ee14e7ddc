/*
 * Text formatting for the CLI. See text.h.
 */
#include "cli/text.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <ctype.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/parse.h"
#include "base/text/utf8.h"

#define MINUTE 60LL
#define HOUR (60 * MINUTE)

static void size_scaled(double size, double base, int digits, const char *const *units, size_t n,
			char ret[TEXT_SHORT])
{
	size_t i = 0;

	while (size >= base && i + 1 < n) {
		size /= base;
		i++;
	}
	(void)snprintf(ret, TEXT_SHORT, "%.*g%s", digits, size, units[i]);
}

void size_human(double bytes, int digits, char ret[TEXT_SHORT])
{
	static const char *const units[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};

	size_scaled(bytes, 1000, digits, units, ARRAY_LEN(units), ret);
}

void size_binary(double bytes, char ret[TEXT_SHORT])
{
	static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};

	size_scaled(bytes, 1024, 4, units, ARRAY_LEN(units), ret);
}

int cpus_parse(const char *text, int64_t *ret)
{
	const char *end;
	double v;

	if (decimal_parse(text, &end, &v) < 0 || *end || !(v >= 0 && v < 1e9))
		return -EINVAL;
	*ret = (int64_t)(v * 1e9 + 0.5);
	return 0;
}

void time_local(int64_t wall_ns, char ret[TEXT_SHORT])
{
	time_t s = wall_ns / NS_PER_SEC;
	struct tm tm;

	localtime_r(&s, &tm);
	if (strftime(ret, TEXT_SHORT, "%Y-%m-%d %H:%M:%S %z %Z", &tm) == 0)
		*ret = 0;
}

void time_local_rfc(int64_t wall_ns, char ret[TEXT_SHORT])
{
	time_t s = wall_ns / NS_PER_SEC;
	struct tm tm;
	char date[32];
	char zone[8];

	localtime_r(&s, &tm);
	if (strftime(date, sizeof date, "%Y-%m-%dT%H:%M:%S", &tm) == 0)
		*date = 0;
	(void)snprintf(zone, sizeof zone, "Z");
	if (tm.tm_gmtoff)
		(void)snprintf(zone, sizeof zone, "%c%02d:%02d", tm.tm_gmtoff < 0 ? '-' : '+',
			       (int)(labs(tm.tm_gmtoff) / HOUR) % 24,
			       (int)(labs(tm.tm_gmtoff) / MINUTE % 60));
	(void)snprintf(ret, TEXT_SHORT, "%s.%09d%s", date, (int)(wall_ns % NS_PER_SEC), zone);
}

static bool begins_character(char c)
{
	return ((unsigned char)c & 0xc0) != 0x80;
}

char *text_cut(const char *text, size_t width)
{
	const char *end = text;
	size_t n = 0;

	if (utf8_count(text) <= width)
		return xstrdup(text);
	for (; *end; end++) {
		n += begins_character(*end);
		if (n == width)
			break;
	}
	return xasprintf("%.*s\342\200\246", (int)(end - text), text);
}

char *id_short(const char *id, bool whole)
{
	const char *colon;

	if (!id)
		return xstrdup("");
	if (whole)
		return xstrdup(id);
	colon = strchr(id, ':');
	return xstrndup(colon ? colon + 1 : id, 12);
}

/* Advances `*at` past a number. Returns its significant digits and stores their count in `n`. */
static const char *number_cut(const char **at, size_t *n)
{
	const char *start = *at + strspn(*at, "0");

	*n = strspn(start, "0123456789");
	*at = start + *n;
	return start;
}

int text_natural(const char *a, const char *b)
{
	const char *x = a, *y = b;

	while (*x && *y) {
		size_t n, m;

		if (isdigit((unsigned char)*x) && isdigit((unsigned char)*y)) {
			const char *one = number_cut(&x, &n), *other = number_cut(&y, &m);
			int rc = n != m ? (n > m) - (n < m) : strncmp(one, other, n);

			if (rc)
				return rc;
		} else if (*x != *y) {
			return (unsigned char)*x - (unsigned char)*y;
		} else {
			x++;
			y++;
		}
	}
	return *x || *y ? (unsigned char)*x - (unsigned char)*y : strcmp(a, b);
}

/* Returns the byte length of the character at `p`, or 0 for invalid UTF-8 or a control code. */
static size_t character_length(const unsigned char *p)
{
	size_t n = utf8_length(p, strnlen((const char *)p, 4));

	/* U+202A to U+202E and U+2066 to U+2069 reorder the text that follows them. */
	if (p[0] == 0xe2 && ((p[1] == 0x80 && p[2] >= 0xaa && p[2] <= 0xae) ||
			     (p[1] == 0x81 && p[2] >= 0xa6 && p[2] <= 0xa9)))
		return 0;
	return n == 2 && p[0] == 0xc2 && p[1] < 0xa0 ? 0 : n;
}

static char *text_escaped(const char *text, const char *also, const char *kept)
{
	static const char known[] = "\a\b\t\n\v\f\r", names[] = "abtnvfr";
	struct buf b = BUF_INIT(LIMIT_HTTP_ANSWER);

	for (const unsigned char *p = (const unsigned char *)text; *p;) {
		bool stays = strchr(kept, *p) != NULL;
		const char *name = stays ? NULL : strchr(known, *p);
		size_t n = !stays && (*p < 0x20 || *p == 0x7f) ? 0 : character_length(p);

		if (n == 1 && strchr(also, *p))
			(void)buf_addc(&b, '\\');
		/* Ordinary text is copied in runs, because a build can print a lot of it. */
		while (n && p[n] >= 0x20 && p[n] < 0x7f && !(*also && strchr(also, p[n])))
			n++;
		if (name)
			(void)buf_addf(&b, "\\%c", names[name - known]);
		else if (!n)
			(void)buf_addf(&b, "\\x%02x", *p);
		else
			(void)buf_add(&b, p, n);
		p += n ? n : 1;
	}
	return buf_take(&b);
}

char *text_plain(const char *text, const char *also)
{
	return text_escaped(text, also, "");
}

char *text_plain_lines(const char *text)
{
	return text_escaped(text, "", "\n\t");
}

char *text_field_next(char **at)
{
	char *start = *at, *to = *at, *from = *at;
	bool quoted = false;

	if (!start || !*start)
		return NULL;
	for (; *from && (quoted || *from != ','); from++) {
		if (*from != '"')
			*to++ = *from;
		else if (quoted && from[1] == '"') /* a doubled quote is a literal quote */
			*to++ = *from++;
		else
			quoted = !quoted;
	}
	*at = *from ? from + 1 : from;
	*to = '\0';
	return start;
}
