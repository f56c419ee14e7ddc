/*
 * Image platforms. See platform.h.
 *
 * Names are Go's GOOS and GOARCH values, as the OCI image specification requires.
 */
#include "runtime/image/format/platform.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/utsname.h>

#include "base/mem.h"
#include "runtime/image/format/config.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789_.-"

/* Scores of the kinds of match. Each has room for LEVEL_MAX levels above it. */
#define LEVEL_MAX 999
#define SCORE_32_BIT 2
#define SCORE_HIGHER_VARIANT 2000
#define SCORE_SAME_ARCHITECTURE 4000

static const struct field platform_fields[] = {
	FIELD_STR(struct image_platform, 0, os, "os", 0),
	FIELD_STR(struct image_platform, 0, architecture, "architecture", 0),
	FIELD_STR(struct image_platform, 0, variant, "variant", FIELD_OMIT),
};
TABLE_DEFINE(image_platform, platform_fields);

static const struct arch {
	const char *name; /* from uname -m, or an alias that users type */
	const char *architecture;
	const char *variant; /* the default */
} machines[] = {
	{"x86_64", "amd64", NULL},        {"x86-64", "amd64", NULL}, {"aarch64", "arm64", "v8"},
	{"arm64", "arm64", "v8"},         {"armv8l", "arm", "v8"},   {"armv7l", "arm", "v7"},
	{"armhf", "arm", "v7"},           {"arm", "arm", "v7"},      {"armv6l", "arm", "v6"},
	{"armel", "arm", "v6"},           {"i386", "386", NULL},     {"i686", "386", NULL},
	{"loongarch64", "loong64", NULL},
};

/* Resolves the aliases of a platform's architecture. The strings are borrowed. */
static struct arch arch_of(const char *name, const char *variant)
{
	struct arch ret = {.name = name, .architecture = str_or_empty(name)};

	for (size_t i = 0; i < ARRAY_LEN(machines); i++)
		if (strcasecmp(machines[i].name, str_or_empty(name)) == 0)
			ret = machines[i];
	if (str_is_set(variant))
		ret.variant = variant;
	return ret;
}

/* ---- Parsing ---- */

static void platform_fill(struct image_platform *p, const char *os, const char *name,
			  const char *variant)
{
	struct arch m = arch_of(name, variant);

	p->os = xstrdup(strcmp(os, "macos") == 0 ? "darwin" : os);
	p->architecture = xstrdup(m.architecture);
	p->variant = m.variant && isdigit((unsigned char)*m.variant) ? xasprintf("v%s", m.variant)
								     : xstrdup(m.variant);
}

static bool word_is_in(const char *word, const char *const *all)
{
	while (*all && strcmp(*all, word) != 0)
		all++;
	return *all != NULL;
}

static bool is_architecture(const char *word)
{
	static const char *const all[] = {
		"386",    "amd64", "arm",     "arm64",   "loong64", "mips",    "mips64", "mips64le",
		"mipsle", "ppc64", "ppc64le", "riscv64", "s390x",   "sparc64", "wasm",   NULL};

	return word_is_in(arch_of(word, NULL).architecture, all);
}

static bool is_os(const char *word)
{
	static const char *const all[] = {"linux", "windows", "darwin", "macos", "freebsd", NULL};

	return word_is_in(word, all);
}

static bool is_name(const char *word)
{
	return *word && word[strspn(word, NAME_CHARACTERS)] == '\0';
}

int image_platform_read(const char *text, struct image_platform *ret, struct err *e)
{
	auto_free char *copy = xstrdup(text ? text : "linux");
	const char *first, *architecture;
	struct utsname host;
	char *rest = copy;

	*ret = (struct image_platform){0};
	for (char *c = copy; *c; c++)
		*c = (char)tolower((unsigned char)*c);
	first = strsep(&rest, "/");
	architecture = strsep(&rest, "/");
	if (!architecture && is_os(first) && uname(&host) == 0)
		platform_fill(ret, first, host.machine, NULL);
	else if (!architecture && is_architecture(first))
		platform_fill(ret, "linux", first, NULL);
	else if (architecture && is_name(first) && is_name(architecture) &&
		 (!str_is_set(rest) || is_name(rest)))
		platform_fill(ret, first, architecture, rest);
	else
		return err_set(e, -EINVAL, "invalid platform \"%.60s\": expected os/arch[/variant]",
			       str_or_empty(text));
	return 0;
}

/* Returns this CPU's level in the x86-64 psABI, or NULL for the baseline and for other CPUs. */
static const char *amd64_variant(void)
{
#ifdef __x86_64__
	/* The levels are told apart by their most recent features. */
	if (__builtin_cpu_supports("avx512vl") && __builtin_cpu_supports("avx512bw"))
		return "v4";
	if (__builtin_cpu_supports("avx2") && __builtin_cpu_supports("bmi2"))
		return "v3";
	if (__builtin_cpu_supports("sse4.2") && __builtin_cpu_supports("popcnt"))
		return "v2";
#endif
	return NULL;
}

void image_platform_native(struct image_platform *ret)
{
	(void)image_platform_read(NULL, ret, NULL);
	if (strcmp(str_or_empty(ret->architecture), "amd64") == 0)
		str_set(&ret->variant, amd64_variant());
}

/* ---- Matching ---- */

/* Orders variants: 10 for none, 70 for "v7" or "7", 82 for "v8.2", and 0 for other words. */
static int variant_level(const char *variant)
{
	unsigned long major;
	char *end;

	if (!variant)
		return 10;
	major = strtoul(variant + (tolower((unsigned char)*variant) == 'v'), &end, 10);
	if (major > LEVEL_MAX / 10)
		return LEVEL_MAX;
	return (int)major * 10 + (*end == '.' && isdigit((unsigned char)end[1]) ? end[1] - '0' : 0);
}

static const char *os_of(const struct image_platform *p)
{
	return str_is_set(p->os) ? p->os : "linux";
}

static bool is_32_bit_relative(const char *wanted, const char *offered)
{
	return (strcmp(wanted, "amd64") == 0 && strcasecmp(offered, "386") == 0) ||
	       (strcmp(wanted, "arm64") == 0 && strcmp(offered, "arm") == 0);
}

int image_platform_score(const struct image_platform *wants, const struct image_platform *offered)
{
	struct arch wanted = arch_of(wants->architecture, wants->variant);
	struct arch has = arch_of(offered->architecture, offered->variant);
	int level = variant_level(has.variant);

	if (strcasecmp(os_of(wants), os_of(offered)) != 0 || level > variant_level(wanted.variant))
		return 0;
	if (strcasecmp(wanted.architecture, has.architecture) == 0)
		return SCORE_SAME_ARCHITECTURE + level;
	return is_32_bit_relative(wanted.architecture, has.architecture) ? SCORE_32_BIT + level : 0;
}

int image_platform_rank(const struct image_platform *wants, const struct image_platform *offered)
{
	struct image_platform native = *wants;
	int score = image_platform_score(wants, offered);

	if (score > 0 || wants->variant || strcmp(wants->architecture, "amd64") != 0)
		return score;
	native.variant = (char *)(uintptr_t)amd64_variant();
	if (image_platform_score(&native, offered) == 0)
		return 0;
	return SCORE_HIGHER_VARIANT + LEVEL_MAX - variant_level(offered->variant);
}

char *image_platform_text(const struct image_platform *p)
{
	bool variant = str_is_set(p->variant);
	char *text = xasprintf("%s/%s%s%s", os_of(p),
			       str_is_set(p->architecture) ? p->architecture : "unknown",
			       variant ? "/" : "", variant ? p->variant : "");

	/* An image can state any text, and warnings show it at a terminal. */
	for (char *c = text; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = '?';
	return text;
}

/* ---- Images ---- */

struct image_platform image_platform_of(const struct image_config *config)
{
	return (struct image_platform){config->os, config->architecture, config->variant};
}

bool image_platform_suits(const struct image_platform *wants, const struct image_config *config)
{
	struct image_platform is = image_platform_of(config);

	if (image_platform_score(wants, &is) > 0)
		return true;
	/* Older tools recorded the variant only in the index. */
	is.variant = wants->variant;
	return !str_is_set(config->variant) && image_platform_score(wants, &is) > 0;
}

int image_platform_check(const char *platform, const struct image_config *config, const char *ref,
			 struct err *e)
{
	struct image_platform is = image_platform_of(config), wants;
	int rc = platform ? image_platform_read(platform, &wants, e) : 0;

	if (!platform || rc < 0)
		return rc;
	if (!image_platform_suits(&wants, config)) {
		auto_free char *has = image_platform_text(&is);
		auto_free char *requested = image_platform_text(&wants);

		rc = err_set(e, -ENOENT,
			     "image with reference %.200s was found but its platform (%s) does not "
			     "match the specified platform (%s)",
			     ref, has, requested);
	}
	table_done(&image_platform_table, &wants);
	return rc;
}

int image_platform_check_os(const struct image_config *config, struct err *e)
{
	if (!str_is_set(config->os) || strcasecmp(config->os, "linux") == 0)
		return 0;
	return err_set(e, -EINVAL,
		       "image operating system \"%.60s\" cannot be used on this platform: use an "
		       "image for linux",
		       config->os);
}
