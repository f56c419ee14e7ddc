/*
 * Parsing of the users of a route. See users.h.
 */
#include "model/proxy/users.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/crypt/secret_memory.h"
#include "base/limits/swarm/routes.h"
#include "base/text/encoding.h"
#include "base/text/lines.h"

#define DIGITS "0123456789"
#define ALNUM DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define CRYPT64 ALNUM "./"
#define USER_NAME_BYTES 64
#define BCRYPT_UNIT_COST 8u /* about as slow as LIMIT_ROUTE_SHA_ROUNDS */

static bool is_digest(const char *text, size_t n)
{
	return strspn(text, CRYPT64) == n && !text[n];
}

/* Returns the cost of a bcrypt hash, or 0 if it is none. */
static unsigned long bcrypt_cost(const char *hash)
{
	if (strlen(hash) != 60 || strncmp(hash, "$2", 2) != 0 || !strchr("aby", hash[2]) ||
	    hash[3] != '$' || strspn(hash + 4, DIGITS) != 2 || hash[6] != '$' ||
	    !is_digest(hash + 7, 53))
		return 0;
	return strtoul(hash + 4, NULL, 10);
}

/* Returns the rounds of a sha256crypt or sha512crypt hash, or 0 if it is none. */
static unsigned long sha_rounds(const char *hash)
{
	unsigned long rounds = 5000;
	const char *p;
	size_t n;

	if (strncmp(hash, "$5$", 3) != 0 && strncmp(hash, "$6$", 3) != 0)
		return 0;
	p = hash + 3;
	if (strncmp(p, "rounds=", 7) == 0) {
		p += 7;
		n = strspn(p, DIGITS);
		if (p[0] == '0' || p[n] != '$')
			return 0;
		rounds = strtoul(p, NULL, 10);
		p += n + 1;
	}
	n = strspn(p, CRYPT64);
	if (n == 0 || n > 16 || p[n] != '$' || !is_digest(p + n + 1, hash[1] == '5' ? 43 : 86))
		return 0;
	return rounds;
}

/* `earlier` has the preceding users, each with its newline. */
static int user_check(const char *line, const char *earlier, struct err *e)
{
	size_t n = strspn(line, ALNUM "._@+-");
	unsigned long cost, rounds;
	unsigned count = 0;

	if (n == 0 || n > USER_NAME_BYTES || line[n] != ':')
		return err_set(e, -EINVAL,
			       "expected NAME:HASH, with a name of at most %d letters, digits and "
			       "characters of ._@+-; create it with `htpasswd -nB NAME`",
			       USER_NAME_BYTES);
	cost = bcrypt_cost(line + n + 1);
	rounds = sha_rounds(line + n + 1);
	if (cost < 4 && rounds < 1000) /* the least that crypt() accepts */
		return err_set(e, -EINVAL,
			       "the password is not a bcrypt or SHA-2 hash; create one with "
			       "`htpasswd -nB NAME` or `openssl passwd -6`");
	if (cost > LIMIT_ROUTE_BCRYPT_COST || rounds > LIMIT_ROUTE_SHA_ROUNDS)
		return err_set(e, -EINVAL,
			       "the hash is so slow that it would delay other routes; use a bcrypt "
			       "cost of "
			       "at most %u, or at most %u rounds of SHA-2",
			       LIMIT_ROUTE_BCRYPT_COST, LIMIT_ROUTE_SHA_ROUNDS);
	for (; *earlier; earlier += strcspn(earlier, "\n") + 1, count++)
		if (strncmp(earlier, line, n + 1) == 0)
			return err_set(e, -EINVAL, "an earlier line has the same user");
	if (count == LIMIT_ROUTE_USERS)
		return err_set(e, -EINVAL, "a route can have at most %u users", LIMIT_ROUTE_USERS);
	return 0;
}

int route_users_parse(const struct bytes *file, struct bytes *ret, struct err *e)
{
	auto_buf text = encoding_decoded(file->p, file->n);
	auto_buf users = BUF_SECRET(text.len + 1);

	if (text.len == 0 || memchr(text.p, '\0', text.len))
		return err_set(e, -EINVAL, "it is not a text with NAME:HASH lines");
	for (struct text_lines l = TEXT_LINES(text.p, text.len); text_line_next(&l);) {
		char *line;

		text_line_trim(&l);
		if (!l.n || *l.line == '#')
			continue;
		line = text.p + (l.line - text.p);
		line[l.n] = '\0';
		if (user_check(line, buf_text(&users), e) < 0) {
			(void)err_wrap(e, "line %zu", l.number);
			return -EINVAL;
		}
		(void)buf_adds(&users, line);
		(void)buf_addc(&users, '\n');
	}
	if (!users.len)
		return err_set(e, -EINVAL, "it has no NAME:HASH line");
	if (ret)
		*ret = (struct bytes){secret_copy(users.p, users.len), users.len};
	return 0;
}

unsigned route_users_weight(const struct bytes *users)
{
	for (unsigned cost = LIMIT_ROUTE_BCRYPT_COST; cost > BCRYPT_UNIT_COST; cost--) {
		for (const char *variant = "aby"; *variant; variant++) {
			char prefix[32];

			(void)snprintf(prefix, sizeof prefix, ":$2%c$%02u$", *variant, cost);
			if (memmem(users->p, users->n, prefix, strlen(prefix)))
				return 1u << (cost - BCRYPT_UNIT_COST);
		}
	}
	return 1;
}
