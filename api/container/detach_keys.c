/*
 * Parsing and matching of detach keys. See detach_keys.h.
 *
 * The key names follow moby/term.
 */
#include "api/container/detach_keys.h"
#include "base/limits/engine.h"

#include <errno.h>
#include <string.h>

#define CONTROL "ctrl-"
#define DELETE 127

/* Returns the byte that a terminal sends for the key `name` of length `n`, or -1. */
static int key_code(const char *name, size_t n)
{
	static const char controls[] = "@abcdefghijklmnopqrstuvwxyz[\\]^_";
	const char *at;

	if (n == 1)
		return (unsigned char)*name;
	if (n == 3 && memcmp(name, "DEL", n) == 0)
		return DELETE;
	if (n != strlen(CONTROL) + 1 || memcmp(name, CONTROL, strlen(CONTROL)) != 0)
		return -1;
	at = strchr(controls, name[strlen(CONTROL)]);
	return at ? (int)(at - controls) : -1;
}

int detach_keys_read(const char *text, struct detach_keys *ret, struct err *e)
{
	const char *p = text && *text ? text : "ctrl-p,ctrl-q";

	*ret = (struct detach_keys){0};
	for (;; p++) {
		size_t n = strcspn(p, ",");
		int code = key_code(p, n);

		if (code < 0 || ret->n == sizeof ret->keys)
			return err_set(
				e, -EINVAL,
				"Invalid detach keys (%.64s) provided: use up to %d "
				"comma-separated keys, each a character, ctrl-CHARACTER or DEL",
				text, LIMIT_DETACH_KEYS);
		ret->keys[ret->n++] = (char)code;
		p += n;
		if (!*p)
			return 0;
	}
}

bool detach_keys_typed(struct detach_keys *k, const char *p, size_t n, struct buf *ret)
{
	for (size_t i = 0; i < n; i++) {
		k->held[k->n_held++] = p[i];
		while (k->n_held && memcmp(k->held, k->keys, k->n_held) != 0) {
			(void)buf_addc(ret, k->held[0]);
			memmove(k->held, k->held + 1, --k->n_held);
		}
		if (k->n_held == k->n) {
			k->n_held = 0; /* more input may arrive before the connection closes */
			return true;
		}
	}
	return false;
}
