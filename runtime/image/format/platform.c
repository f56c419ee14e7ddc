/*
 * Image platforms. See platform.h.
 *
 * Names are Go's GOOS and GOARCH values, as the OCI image specification requires.
 */
#include "runtime/image/format/platform.h"

#include <string.h>
#include <sys/utsname.h>

#include "base/mem.h"
#include "runtime/image/format/config.h"

static const struct field platform_fields[] = {
	FIELD_STR(struct image_platform, 0, os, "os", 0),
	FIELD_STR(struct image_platform, 0, architecture, "architecture", 0),
	FIELD_STR(struct image_platform, 0, variant, "variant", FIELD_OMIT),
};
TABLE_DEFINE(image_platform, platform_fields);

static const struct {
	const char *machine; /* from uname -m, or an alias that users type */
	const char *architecture;
	const char *variant;
} platform_machines[] = {
	{"x86_64", "amd64", NULL},        {"x86-64", "amd64", NULL}, {"aarch64", "arm64", "v8"},
	{"arm64", "arm64", "v8"},         {"armv8l", "arm", "v8"},   {"armv7l", "arm", "v7"},
	{"armhf", "arm", "v7"},           {"arm", "arm", "v7"},      {"armv6l", "arm", "v6"},
	{"armel", "arm", "v6"},           {"i386", "386", NULL},     {"i686", "386", NULL},
	{"loongarch64", "loong64", NULL},
};

static void platform_fill(struct image_platform *p, const char *machine, const char *variant)
{
	p->architecture = xstrdup(machine);
	p->variant = xstrdup(variant);
	for (size_t i = 0; i < ARRAY_LEN(platform_machines); i++) {
		if (strcmp(platform_machines[i].machine, machine) != 0)
			continue;
		str_set(&p->architecture, platform_machines[i].architecture);
		if (!variant)
			str_set(&p->variant, platform_machines[i].variant);
		break;
	}
}

static bool platform_is_architecture(const char *text)
{
	static const char *const others[] = {"amd64",   "386",     "loong64",
					     "ppc64le", "riscv64", "s390x"};

	for (size_t i = 0; i < ARRAY_LEN(platform_machines); i++)
		if (strcmp(platform_machines[i].machine, text) == 0)
			return true;
	for (size_t i = 0; i < ARRAY_LEN(others); i++)
		if (strcmp(others[i], text) == 0)
			return true;
	return false;
}

int image_platform_read(const char *text, struct image_platform *ret, struct err *e)
{
	auto_free char *copy = NULL;
	char *architecture, *variant;
	struct utsname machine;

	*ret = (struct image_platform){0};
	if (!text || strcmp(text, "linux") == 0) {
		(void)uname(&machine);
		ret->os = xstrdup("linux");
		platform_fill(ret, machine.machine, NULL);
		return 0;
	}
	copy = platform_is_architecture(text) ? xasprintf("linux/%s", text) : xstrdup(text);
	architecture = strchr(copy, '/');
	if (!architecture || architecture == copy || architecture[1] == '\0')
		return err_set(e, -EINVAL, "invalid platform \"%.60s\": expected os/arch[/variant]",
			       text);
	*architecture++ = '\0';
	variant = strchr(architecture, '/');
	if (variant)
		*variant++ = '\0';
	ret->os = xstrdup(copy);
	platform_fill(ret, architecture, variant);
	return 0;
}

static int variant_number(const struct image_platform *p)
{
	if (p->variant && p->variant[0] == 'v' && p->variant[1] >= '1' && p->variant[1] <= '9')
		return p->variant[1] - '0';
	if (p->variant && *p->variant)
		return 0;
	return strcmp(p->architecture, "arm64") == 0 ? 8
	       : strcmp(p->architecture, "arm") == 0 ? 7
						     : 1;
}

int image_platform_score(const struct image_platform *wants, const struct image_platform *offered)
{
	int has, wanted;

	if (!offered->os || !offered->architecture || strcmp(wants->os, offered->os) != 0 ||
	    strcmp(wants->architecture, offered->architecture) != 0)
		return 0;
	has = variant_number(offered);
	wanted = variant_number(wants);
	return has > wanted ? 0 : 1 + has;
}

char *image_platform_text(const struct image_platform *p)
{
	bool variant = p->variant && *p->variant;

	return xasprintf("%s/%s%s%s", p->os ? p->os : "unknown",
			 p->architecture ? p->architecture : "unknown", variant ? "/" : "",
			 variant ? p->variant : "");
}

int image_platform_check(const char *platform, const struct image_config *config, const char *ref,
			 struct err *e)
{
	struct image_platform is = {config->os, config->architecture, config->variant}, wants;
	int rc = platform ? image_platform_read(platform, &wants, e) : 0;

	if (!platform || rc < 0)
		return rc;
	if (image_platform_score(&wants, &is) == 0) {
		auto_free char *has = image_platform_text(&is);
		auto_free char *asked = image_platform_text(&wants);

		rc = err_set(e, -ENOENT,
			     "image with reference %.200s was found but its platform (%s) does not "
			     "match the specified platform (%s)",
			     ref, has, asked);
	}
	table_done(&image_platform_table, &wants);
	return rc;
}
