/*
 * The entry point of both reference generators, which write their files into a directory.
 *
 * The build runs these programs. They are not installed.
 */
#include <errno.h>
#include <string.h>

#include "base/mem.h"
#include "main/reference/page.h"

static int output_write(const struct page_output *o, const char *path)
{
	struct page p = {.out = fopen(path, "we"), .man = o->man};
	bool failed;

	if (!p.out)
		return -errno;
	if (o->write)
		o->write(&p);
	else
		(void)fputs(o->text, p.out);
	failed = ferror(p.out);
	return fclose(p.out) != 0 || failed ? -EIO : 0;
}

int main(int argc, char **argv)
{
	if (argc != 2) {
		(void)fprintf(stderr, "Usage: %s DIRECTORY\n", argv[0]);
		return 1;
	}
	for (const struct page_output *o = page_outputs; o->name; o++) {
		auto_free char *path = xasprintf("%s/%s", argv[1], o->name);
		int rc = output_write(o, path);

		if (rc < 0) {
			(void)fprintf(stderr, "cannot write %s: %s\n", path, strerror(-rc));
			return 1;
		}
	}
	return 0;
}
