/*
 * Collecting and comparing facts, and the text of a change. See facts.h.
 */
#include "model/audit/facts.h"

#include <stdio.h>
#include <string.h>

#include "base/id.h"
#include "base/limits/swarm/audit.h"
#include "base/mem.h"
#include "base/text/utf8.h"
#include "model/audit/changes.h"

#define CONTINUED "..."
#define REDACTED "[redacted]"
#define CHANGE_OVERHEAD 3 /* bytes of JSON around a change */
#define PIECE_MAX (LIMIT_AUDIT_CHANGES - CHANGE_OVERHEAD)
#define MARK_LEN 7
#define TOKEN_CHARACTERS "0123456789abcdefghijklmnopqrstuvwxyz-"
#define KEY_CHARACTERS TOKEN_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZ+/"

struct fact {
	char *text;
	size_t order;
	uint8_t hidden[SHA256_LEN]; /* the digest of the hidden value, or zeros */
};

/* Collecting */

static char *fact_join(const char *field, const char *value)
{
	size_t n = strlen(field), rest = strlen(value) + 1;
	char *text = xmalloc(n + 1 + rest);

	memcpy(text, field, n + 1);
	text[n] = '=';
	memcpy(text + n + 1, value, rest);
	return text;
}

void fact_take(struct facts *f, char *text)
{
	struct fact *added = LIST_ADD(&f->list);

	added->text = text;
	added->order = f->list.n;
}

void fact_flag(struct facts *f, const char *field, bool set)
{
	if (set)
		fact_take(f, xstrdup(field));
}

void fact_text(struct facts *f, const char *field, const char *value)
{
	if (str_is_set(value))
		fact_take(f, fact_join(field, value));
}

void fact_texts(struct facts *f, const char *field, const struct strs *values)
{
	STRS_EACH (value, values)
		fact_text(f, field, value);
}

void fact_digest(struct facts *f, const char *field, const void *p, size_t n)
{
	uint8_t digest[SHA256_LEN];
	char hex[2 * SHA256_LEN + 1];

	if (n == 0)
		return;
	crypto_sha256(p, n, digest);
	hex_encode(digest, sizeof digest, hex);
	fact_take(f, xasprintf("%s=sha256:%s", field, hex));
}

void fact_hidden(struct facts *f, const char *field, const char *name, const void *p, size_t n)
{
	if (!f->updated || !p)
		return;
	fact_take(f, name ? fact_join(field, name) : xstrdup(field));
	crypto_sha256(p, n, f->list.v[f->list.n - 1].hidden);
}

/* The text of a change */

/*
 * Returns the length of the token, unlock key or URL login at `at`, or 0. Unlike the other texts of
 * a record, a change keeps the rest of the word, or a client could hide a path behind such a mark.
 */
static size_t credential_length(const char *text, const char *at)
{
	const char *end;

	if (*at == 'S' &&
	    (strncmp(at, "SWMTKN-", MARK_LEN) == 0 || strncmp(at, "SHLTKN-", MARK_LEN) == 0))
		return MARK_LEN + strspn(at + MARK_LEN, TOKEN_CHARACTERS);
	if (*at == 'S' && strncmp(at, "SWMKEY-", MARK_LEN) == 0)
		return strspn(at, KEY_CHARACTERS);
	if (at - text < 2 || at[-1] != '/' || at[-2] != '/')
		return 0;
	end = memrchr(at, '@', strcspn(at, "/ "));
	return end ? (size_t)(end - at) : 0;
}

static void change_add(struct strs *changes, char sign, const char *text)
{
	const char *end = text + strlen(text);
	char piece[PIECE_MAX];
	size_t len = 0, n;

	piece[len++] = sign;
	for (const char *at = text; at < end; at += MAX_OF(n, (size_t)1)) {
		const unsigned char *c = (const unsigned char *)at;

		if (len + sizeof REDACTED > sizeof piece) {
			*LIST_ADD(changes) = xstrndup(piece, len);
			len = (size_t)snprintf(piece, sizeof piece, CONTINUED);
		}
		n = credential_length(text, at);
		if (n > 0) {
			len += (size_t)snprintf(piece + len, sizeof piece - len, REDACTED);
		} else if (*c >= ' ' && *c < 0x7f) {
			piece[len++] = *at;
		} else {
			n = utf8_length(c, (size_t)(end - at));
			if (n < 2 || (c[0] == 0xc2 && c[1] < 0xa0))
				piece[len++] = '?';
			else
				len = (size_t)((char *)mempcpy(piece + len, at, n) - piece);
		}
	}
	*LIST_ADD(changes) = xstrndup(piece, len);
}

void audit_change_add(struct strs *changes, const char *field, const char *value)
{
	auto_free char *text = str_is_set(value) ? fact_join(field, value) : NULL;

	if (text)
		change_add(changes, '+', text);
}

bool audit_part_next(const struct strs *all, struct audit_record *r)
{
	size_t from = r->part ? (size_t)(r->changes.v - all->v) + r->changes.n : 0;
	size_t to = from, bytes = 0;

	for (; to < all->n; to++) {
		bytes += strlen(all->v[to]) + CHANGE_OVERHEAD;
		if (bytes > LIMIT_AUDIT_CHANGES && to > from)
			break;
	}
	r->changes = (struct strs){to > from ? all->v + from : NULL, to - from};
	r->part += r->changes.n < all->n;
	return to < all->n;
}

/* Comparing */

static int fact_order(const void *left, const void *right)
{
	const struct fact *a = left, *b = right;
	int by_text = strcmp(a->text, b->text);

	return by_text ? by_text : (a->order > b->order) - (a->order < b->order);
}

/* Sorts the facts, and merges those with the same text. */
static void facts_sort(struct facts *f)
{
	static const uint8_t zeros[SHA256_LEN];
	struct fact *v = f->list.v;
	size_t last = 0;

	if (f->list.n < 2)
		return;
	qsort(v, f->list.n, sizeof *v, fact_order);
	for (size_t i = 1; i < f->list.n; i++) {
		uint8_t pair[2 * SHA256_LEN];

		if (strcmp(v[last].text, v[i].text) != 0) {
			v[++last] = v[i];
			continue;
		}
		free(v[i].text);
		memcpy(mempcpy(pair, v[last].hidden, SHA256_LEN), v[i].hidden, SHA256_LEN);
		if (memcmp(v[i].hidden, zeros, SHA256_LEN) != 0)
			crypto_sha256(pair, sizeof pair, v[last].hidden);
	}
	f->list.n = last + 1;
}

static void facts_done(struct facts *f)
{
	LIST_EACH (fact, &f->list)
		free(fact->text);
	free(f->list.v);
}

void facts_compare(struct facts *old, struct facts *cur, struct strs *ret)
{
	struct facts before = old ? *old : (struct facts){0};
	const struct fact *was = before.list.v;
	size_t i = 0;

	facts_sort(&before);
	facts_sort(cur);
	LIST_EACH (is, &cur->list) {
		for (; i < before.list.n && strcmp(was[i].text, is->text) < 0; i++)
			change_add(ret, '-', was[i].text);
		if (i == before.list.n || strcmp(was[i].text, is->text) != 0)
			change_add(ret, '+', is->text);
		else if (memcmp(was[i++].hidden, is->hidden, SHA256_LEN) != 0)
			change_add(ret, '~', is->text);
	}
	for (; i < before.list.n; i++)
		change_add(ret, '-', was[i].text);
	facts_done(&before);
	facts_done(cur);
}
