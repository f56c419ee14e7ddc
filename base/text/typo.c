/*
 * Suggestions for mistyped names. See typo.h.
 */
#include "base/text/typo.h"

#include <string.h>

#include "base/mem.h"

#define TYPO_SHORT 64 /* longer words are not compared */

static size_t least(size_t a, size_t b, size_t c)
{
	return MIN_OF(a, MIN_OF(b, c));
}

size_t typo_distance(const char *a, const char *b)
{
	/* the last three rows of the matrix, indexed by position in `b` */
	size_t rows[3][TYPO_SHORT];
	size_t n = strlen(a), m = strlen(b);

	if (n >= TYPO_SHORT || m >= TYPO_SHORT)
		return MAX_OF(n, m); /* too long to be a name */
	for (size_t k = 0; k <= m; k++)
		rows[0][k] = k;
	for (size_t i = 1; i <= n; i++) {
		size_t *now = rows[i % 3], *last = rows[(i + 2) % 3], *before = rows[(i + 1) % 3];

		now[0] = i;
		for (size_t k = 1; k <= m; k++) {
			now[k] = least(last[k] + 1, now[k - 1] + 1,
				       last[k - 1] + (a[i - 1] != b[k - 1]));
			if (i > 1 && k > 1 && a[i - 1] == b[k - 2] && a[i - 2] == b[k - 1])
				now[k] = MIN_OF(now[k], before[k - 2] + 1);
		}
	}
	return rows[n % 3][m];
}

bool typo_nearer(const char *text, const char *name, size_t *best)
{
	size_t n = strlen(text);
	size_t distance = n > 1 && strncmp(name, text, n) == 0 ? 1 : typo_distance(text, name);

	/* If more than half of the letters differ, it is a different word, not a typo. */
	if (distance >= *best || distance * 2 > n)
		return false;
	*best = distance;
	return true;
}

const char *typo_nearest(const char *text, const char *const *names, size_t n)
{
	const char *found = NULL;
	size_t best = TYPO_FAR;

	for (size_t i = 0; i < n; i++)
		if (names[i] && typo_nearer(text, names[i], &best))
			found = names[i];
	return found;
}
