/*
 * Mutations of words, list items and JSON values, for every fuzzer without a mutator of its own.
 *
 * libFuzzer's mutations of bytes nearly always break the syntax of a text, so they rarely reach the
 * code that validates and uses its values. These keep the syntax. They need no grammar, and work on
 * text anywhere in an input. A "word" is an entry of the fuzzer's dictionary.
 */
#include <ctype.h>
#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define WORDS_MAX 16384 /* as in libFuzzer */
#define WORD_MAX 140    /* bytes of a dictionary's line */
#define PIECE_MAX 8192  /* bytes that one mutation inserts */
#define PICK(array) (array)[below(ARRAY_LEN(array))]

int LLVMFuzzerInitialize(int *argc, char ***argv);
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t max);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max, unsigned seed);

struct text {
	char *p;
	size_t n, max;
};

static char words[WORDS_MAX][WORD_MAX];
static size_t n_words = 1; /* the first is empty */
static unsigned random_state;

static const char *const numbers[] = {"0",
				      "1",
				      "-1",
				      "-2",
				      "9",
				      "256",
				      "1001",
				      "65535",
				      "65536",
				      "0.5",
				      "1e308",
				      "1000000",
				      "2147483647",
				      "-2147483648",
				      "4294967295",
				      "4294967296",
				      "4611686018427387904",
				      "9223372036854775807",
				      "-9223372036854775808",
				      "18446744073709551615"};
static const char *const oddities[] = {"",   "/", "..", "/..", "a",
				       "/a", "*", "%n", "{{",  "\xc3\xa9"};

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
	FILE *file = NULL;
	char line[WORD_MAX];

	for (int i = 1; i < *argc && !file; i++)
		if (strncmp((*argv)[i], "-dict=", 6) == 0)
			file = fopen((*argv)[i] + 6, "re");
	if (!file)
		return 0;
	while (n_words < WORDS_MAX && fgets(line, sizeof line, file))
		if (line[0] == '"' && !strchr(line, '\\'))
			memcpy(words[n_words++], line + 1, strcspn(line + 1, "\""));
	return fclose(file);
}

static size_t below(size_t n)
{
	return (size_t)rand_r(&random_state) % n;
}

static bool is_among(char c, const char *set)
{
	return c && strchr(set, c);
}

/* Returns false if the result would not fit. `with` must not point into the text. */
static bool replace(struct text *t, size_t from, size_t to, const char *with, size_t n)
{
	if (t->n - (to - from) + n > t->max)
		return false;
	memmove(t->p + from + n, t->p + to, t->n - to);
	memcpy(t->p + from, with, n);
	t->n += n - (to - from);
	return true;
}

/* Inserts copies of a range after it, each following `separator`. Many copies reach limits. */
static bool repeat(struct text *t, size_t from, size_t to, const char *separator)
{
	const size_t gap = strlen(separator), step = gap + to - from;
	const size_t space = MIN_OF(t->max - t->n, (size_t)PIECE_MAX);
	char piece[PIECE_MAX];
	size_t n = 0;

	for (size_t i = below(8) ? 1 : below(300); i > 0 && n + step <= space; i--, n += step) {
		memcpy(piece + n, separator, gap);
		memcpy(piece + n + gap, t->p + from, to - from);
	}
	return n && replace(t, to, to, piece, n);
}

/*
 * Picks a word, often one near `old`. The dictionary is in the order of the sources, in which the
 * fields of an object and the values of an enumeration are neighbours.
 */
static const char *word_pick(const char *old, size_t n)
{
	const size_t start = below(n_words), distance = below(2) ? 4 : 40;

	if (n == 0 || n >= WORD_MAX || below(4) == 0)
		return words[start];
	for (size_t i = 0; i < n_words; i++)
		if (words[i][0] == old[0] && !words[i][n] && memcmp(words[i], old, n) == 0)
			return words[(i + n_words + below(2 * distance + 1) - distance) % n_words];
	return words[start];
}

/* Replaces or lengthens the name or number at `at`. */
static bool token_mutate(struct text *t, size_t at)
{
	static const char *const joiners[] = {"", "_-", "_-./"};
	const bool number = isdigit((uint8_t)t->p[at]) && below(4);
	int (*const belongs)(int) = number ? isdigit : isalnum;
	const char *joins = number ? "" : PICK(joiners), *with;
	size_t from = at, to = at;

	while (from > 0 && (belongs((uint8_t)t->p[from - 1]) || is_among(t->p[from - 1], joins)))
		from--;
	while (to < t->n && (belongs((uint8_t)t->p[to]) || is_among(t->p[to], joins)))
		to++;
	while (from < to && t->p[from] == '-')
		from++;
	if (from == to || below(10) == 0)
		return repeat(t, from, to, "");
	if (number || below(10) == 0)
		with = PICK(numbers);
	else
		with = below(5) ? word_pick(t->p + from, to - from) : PICK(oddities);
	return replace(t, from, to, with, strlen(with));
}

/* Deletes or repeats the line, argument or list item at `at`. */
static bool item_mutate(struct text *t, size_t at)
{
	/* The first character separates items, and the others end the list. */
	static const char *const kinds[] = {"\n", "\n", " \n\"", ", \n\"", ",= \n\"", ":,= \n\""};
	const char *ends = PICK(kinds);
	size_t from = at, to = at;

	while (from > 0 && !is_among(t->p[from - 1], ends))
		from--;
	while (to < t->n && !is_among(t->p[to], ends))
		to++;
	if (from > 0 && t->p[from - 1] == ends[0] && below(2))
		return replace(t, from - 1, to, "", 0);
	return repeat(t, from, to, (char[]){ends[0], '\0'});
}

/* Appends a random JSON value to the string `piece`. */
static void value_add(char piece[PIECE_MAX], const char *word)
{
	static const char *const fixed[] = {"null", "true", "true",   "false",
					    "[]",   "{}",   "[null]", "[{}]"};
	static const char *const frames[][2] = {
		{"\"", "\""}, {"\"", "\""}, {"[\"", "\"]"}, {"{\"", "\":\"1\"}"}};
	const char *const *frame = PICK(frames);
	const size_t n = strlen(piece);

	if (below(2))
		(void)snprintf(piece + n, PIECE_MAX - n, "%s",
			       below(2) ? PICK(fixed) : PICK(numbers));
	else
		(void)snprintf(piece + n, PIECE_MAX - n, "%s%s%s", frame[0],
			       below(2) ? word : PICK(oddities), frame[1]);
}

/* Changes the next member of a JSON object after `at`, or adds one beside it. */
static bool member_mutate(struct text *t, size_t at)
{
	const char *colon = memmem(t->p + at, t->n - at, "\":", 2);
	const char *quote = colon ? memrchr(t->p, '"', (size_t)(colon - t->p)) : NULL;
	json_auto_t *value = NULL;
	char piece[PIECE_MAX];
	json_error_t parsed;
	const char *word;
	size_t from, to;

	if (!quote)
		return false;
	from = (size_t)(colon + 2 - t->p);
	value = json_loadb(t->p + from, t->n - from, JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK,
			   &parsed);
	if (!value)
		return false;
	to = MIN_OF(from + (size_t)parsed.position, t->n);
	word = word_pick(quote + 1, (size_t)(colon - quote - 1));
	if (json_array_size(value) && t->p[from] == '[' && below(3) == 0)
		return repeat(t, from + 1, to - 1, ",");
	if (to < t->n && t->p[to] == ',' && below(5) == 0)
		return replace(t, (size_t)(quote - t->p), to + 1, "", 0);
	piece[0] = '\0';
	if (below(2)) {
		(void)snprintf(piece, sizeof piece, ",\"%s\":", word);
		from = to;
	}
	value_add(piece, word_pick(word, strlen(word)));
	return replace(t, from, to, piece, strlen(piece));
}

__attribute__((weak)) size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max,
						     unsigned seed)
{
	struct text t = {(char *)data, size, max};
	size_t at;

	random_state = seed;
	at = below(size + 1);
	if (at < size && size <= max && isprint(data[at])) {
		if (below(2) && member_mutate(&t, at))
			return t.n;
		if (below(2) && (below(4) ? token_mutate(&t, at) : item_mutate(&t, at)) && t.n)
			return t.n;
	}
	return LLVMFuzzerMutate(data, t.n, max);
}
