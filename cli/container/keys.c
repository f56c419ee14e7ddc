/*
 * Detach keys. See keys.h.
 */
#include "cli/container/keys.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define KEYS_DEFAULT "ctrl-p,ctrl-q"
#define CTRL(key) ((uint8_t)((key)&0x1f))

/* Parses one key: "a", "DEL", "ctrl-a" or "ctrl-[". */
static int key_parse(const char *text, uint8_t *ret)
{
	if (text[0] && !text[1]) {
		*ret = (uint8_t)text[0];
		return 0;
	}
	if (strcasecmp(text, "del") == 0) {
		*ret = 127;
		return 0;
	}
	if (strncasecmp(text, "ctrl-", 5) != 0 || !text[5] || text[6] ||
	    (!isalpha((unsigned char)text[5]) && !strchr("@[\\]^_", text[5])))
		return -EINVAL;
	*ret = CTRL(text[5]);
	return 0;
}

int keys_parse(const char *text, struct keys *ret, struct err *e)
{
	auto_free char *copy = xstrdup(text && *text ? text : KEYS_DEFAULT);
	char *rest = copy;

	*ret = (struct keys){.v = xmalloc(strlen(copy) + 1)};
	for (char *key; (key = strsep(&rest, ","));) {
		if (key_parse(key, &ret->v[ret->n++]) == 0)
			continue;
		keys_done(ret);
		return err_set(e, -EINVAL,
			       "invalid detach keys (%s): expected a single key or a sequence such "
			       "as ctrl-p,ctrl-q",
			       text);
	}
	return 0;
}

void keys_done(struct keys *k)
{
	free(k->v);
	*k = (struct keys){0};
}

bool keys_take(struct keys *k, const char *typed, size_t n, struct buf *ret)
{
	for (size_t i = 0; i < n; i++) {
		size_t held = k->typed;

		/* The held keys were ordinary input, except for those that can still begin a match.
		 */
		while (k->typed && ((uint8_t)typed[i] != k->v[k->typed] ||
				    memcmp(k->v, k->v + held - k->typed, k->typed) != 0))
			k->typed--;
		if (held > k->typed)
			(void)buf_add(ret, k->v, held - k->typed);
		if ((uint8_t)typed[i] != k->v[k->typed])
			(void)buf_addc(ret, typed[i]);
		else if (++k->typed == k->n)
			return true;
	}
	return false;
}
