/*
 * Regular expressions from users. See pattern.h.
 *
 * This uses PCRE2 because libc's regcomp() needs exponential time and memory for some patterns and
 * cannot be limited.
 */
#include "base/text/pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <pthread.h>
#include <string.h>

#include "base/limits/daemon.h"
#include "base/limits/pattern.h"
#include "base/mem.h"

#define NEST_MAX 32       /* nesting depth of groups */
#define STEPS_MAX 100000  /* for each starting position in the text */
#define STEP_BYTES 16     /* bytes that one step scans or compiles */
#define COMPILE_BYTES 512 /* the fixed cost of a compilation, even of one that fails */
#define HEAP_MAX_KIB 1024

/* The most recently used pattern. */
static struct {
	pthread_mutex_t lock;
	char text[LIMIT_FILTER_PATTERN + 1];
	pcre2_code *code; /* NULL if the pattern is invalid */
	pcre2_match_data *data;
	pcre2_match_context *context;
} last = {.lock = PTHREAD_MUTEX_INITIALIZER};

/*
 * Detects syntax that Go's linear-time engine lacks, such as backreferences, lookarounds and
 * possessive quantifiers.
 */
static bool is_unsupported(const char *p)
{
	for (; *p; p++) {
		if (*p == '\\' && p[1] >= '1' && p[1] <= '9')
			return true;
		if (*p == '\\' && p[1])
			p++;
		else if (strchr("*+?}", *p) && (p[1] == '+' || p[1] == '*'))
			return true;
		else if (strncmp(p, "(?", 2) == 0 && p[2] && strchr("=!>|&#R+(", p[2]))
			return true;
		else if (strncmp(p, "(?<=", 4) == 0 || strncmp(p, "(?<!", 4) == 0)
			return true;
	}
	return false;
}

static pcre2_code *compile(const char *pattern)
{
	pcre2_compile_context *context = pcre2_compile_context_create(NULL);
	pcre2_code *code = NULL;
	PCRE2_SIZE at;
	int why;

	if (context && !is_unsupported(pattern)) {
		(void)pcre2_set_parens_nest_limit(context, NEST_MAX);
		code = pcre2_compile((PCRE2_SPTR)pattern, PCRE2_ZERO_TERMINATED,
				     PCRE2_NEVER_BACKSLASH_C | PCRE2_DOLLAR_ENDONLY |
					     PCRE2_AUTO_CALLOUT,
				     &why, &at, context);
	}
	pcre2_compile_context_free(context);
	return code;
}

struct match_work {
	size_t steps;    /* that remain */
	size_t position; /* in the text, at the last item */
};

static void work_add(struct match_work *w, size_t bytes)
{
	w->steps -= MIN_OF(w->steps, 1 + bytes / STEP_BYTES);
}

/* PCRE2 calls this before each item of the pattern. */
static int on_pattern_item(pcre2_callout_block *item, void *arg)
{
	struct match_work *w = arg;

	work_add(w, item->current_position - MIN_OF(item->current_position, w->position));
	/* A repeat such as a{9999} can scan far and then fail, which no position shows. */
	if (memchr(last.text + item->pattern_position, '{', item->next_item_length))
		work_add(w, item->subject_length - item->current_position);
	w->position = item->current_position;
	return w->steps ? 0 : PCRE2_ERROR_CALLOUT;
}

static void cache_fill(const char *pattern, struct match_work *w)
{
	size_t size = 0;

	if (last.context && strcmp(last.text, pattern) == 0)
		return;
	if (!last.context) {
		last.context = pcre2_match_context_create(NULL);
		last.data = pcre2_match_data_create(1, NULL);
		if (!last.context || !last.data)
			abort(); /* out of memory */
		(void)pcre2_set_match_limit(last.context, STEPS_MAX);
		(void)pcre2_set_depth_limit(last.context, STEPS_MAX);
		(void)pcre2_set_heap_limit(last.context, HEAP_MAX_KIB);
	}
	pcre2_code_free(last.code);
	last.code = compile(pattern);
	memcpy(last.text, pattern, strlen(pattern) + 1);
	if (last.code)
		(void)pcre2_pattern_info(last.code, PCRE2_INFO_SIZE, &size);
	work_add(w, COMPILE_BYTES + size);
}

bool pattern_matches_within(const char *pattern, const char *text, size_t *steps)
{
	struct match_work work = {.steps = *steps};
	int rc = PCRE2_ERROR_NOMATCH;

	if (work.steps == 0 || strlen(pattern) > LIMIT_FILTER_PATTERN)
		return false;
	pthread_mutex_lock(&last.lock);
	cache_fill(pattern, &work);
	(void)pcre2_set_callout(last.context, on_pattern_item, &work);
	if (last.code)
		rc = pcre2_match(last.code, (PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED, 0, 0,
				 last.data, last.context);
	pthread_mutex_unlock(&last.lock);
	if (rc == PCRE2_ERROR_MATCHLIMIT || rc == PCRE2_ERROR_DEPTHLIMIT ||
	    rc == PCRE2_ERROR_HEAPLIMIT)
		work.steps = 0;
	*steps = work.steps;
	return rc >= 0;
}

bool pattern_matches(const char *pattern, const char *text)
{
	return pattern_matches_within(pattern, text, &(size_t){LIMIT_PATTERN_STEPS});
}
