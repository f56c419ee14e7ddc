/*
 * Octal and symbolic file modes. See chmod.h.
 */
#include "builder/files/chmod.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define MODE_USER (S_ISUID | S_IRWXU)
#define MODE_GROUP (S_ISGID | S_IRWXG)
#define MODE_ALL (MODE_USER | MODE_GROUP | S_IRWXO)
#define MODE_EXECUTE 0111

/* Reads the letters before an operator, and returns the bits that the clause may change. */
static mode_t chmod_who(const char **at)
{
	mode_t who = 0;

	for (; **at && strchr("ugoa", **at); ++*at)
		who |= **at == 'u'   ? MODE_USER
		       : **at == 'g' ? MODE_GROUP
		       : **at == 'o' ? S_IRWXO
				     : MODE_ALL;
	return who ? who : MODE_ALL;
}

/* Returns the bits of a permission letter, for all classes, or -1 for any other character. */
static int chmod_bits(char letter, mode_t mode, bool executable)
{
	switch (letter) {
	case 'r':
		return 0444;
	case 'w':
		return 0222;
	case 'x':
		return MODE_EXECUTE;
	case 'X':
		return executable ? MODE_EXECUTE : 0;
	case 's':
		return S_ISUID | S_ISGID;
	case 't':
		return S_ISVTX;
	case 'u':
		return (int)(mode >> 6 & 7) * MODE_EXECUTE;
	case 'g':
		return (int)(mode >> 3 & 7) * MODE_EXECUTE;
	case 'o':
		return (int)(mode & 7) * MODE_EXECUTE;
	default:
		return -1;
	}
}

static bool chmod_symbolic(const char *at, mode_t *mode)
{
	bool executable = S_ISDIR(*mode) || *mode & MODE_EXECUTE;

	do {
		mode_t who = chmod_who(&at);

		do {
			char op = *at++;
			mode_t bits = 0;

			if (!op || !strchr("+-=", op))
				return false;
			for (int more;
			     (more = chmod_bits(*at, *mode, executable || op == '-')) >= 0; at++)
				bits |= (mode_t)more;
			/* As in BuildKit, which follows BSD, "o+t" has no effect. */
			bits &= who == S_IRWXO ? who : who | S_ISVTX;
			if (op == '=')
				*mode &= ~who;
			*mode = op == '-' ? *mode & ~bits : *mode | bits;
		} while (*at && *at != ',');
	} while (*at++ == ',');
	return true;
}

static bool chmod_is_octal(const char *text)
{
	return text && *text && !text[strspn(text, "01234567")];
}

mode_t chmod_new_directory(const char *text)
{
	return chmod_is_octal(text) ? (mode_t)(strtoul(text, NULL, 8) & 0777) : 0755;
}

bool chmod_apply(const char *text, mode_t *mode)
{
	unsigned long octal = strtoul(text, NULL, 8);

	if (!chmod_is_octal(text))
		return chmod_symbolic(text, mode);
	*mode = (*mode & S_IFMT) | (mode_t)(octal & 07777);
	return octal <= 07777;
}
