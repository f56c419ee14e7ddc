/*
 * A dry run of a new container's start.
 *
 * It checks the spec against the rules of the shim, the kernel and libseccomp, so that an unusable
 * container is rejected at creation rather than at every start.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/resource.h>

#include "agent/container/container_make.h"
#include "agent/container/spec/container_spec.h"
#include "agent/engine/engine_impl.h"
#include "base/limits/container.h"
#include "runtime/container/root/mount_overlay.h"
#include "runtime/container/root/path.h"
#include "runtime/container/seccomp/seccomp_filter.h"

/* Bytes of arguments and environment: what Linux always accepts, its maximum, and its overhead. */
#define EXEC_LEAST (128u << 10)
#define EXEC_MOST (6u << 20)
#define EXEC_OWN 256

/*
 * Returns the kernel's limit on arguments and environment, which depends on the stack limit. See
 * execve(2).
 */
static size_t exec_max(const struct spec_process *p)
{
	struct rlimit stack = {.rlim_cur = RLIM_INFINITY};

	(void)getrlimit(RLIMIT_STACK, &stack);
	for (size_t i = 0; i < p->rlimits.n; i++)
		if (strcmp(p->rlimits.v[i].type, "RLIMIT_STACK") == 0)
			stack.rlim_cur = p->rlimits.v[i].soft;
	return (size_t)MAX_OF(MIN_OF(stack.rlim_cur / 4, EXEC_MOST), EXEC_LEAST);
}

static int program_check(const struct spec_process *p, struct err *err)
{
	const struct spec_strs *const lists[] = {&p->args, &p->env};
	size_t total = EXEC_OWN, max = exec_max(p);

	for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
		if (lists[i]->n > LIMIT_SPEC_LIST)
			return err_set(err, -EINVAL,
				       "the container has %zu %s, but at most %d are allowed; pass "
				       "the data in a file instead",
				       lists[i]->n, i ? "environment variables" : "arguments",
				       LIMIT_SPEC_LIST);
		for (size_t k = 0; k < lists[i]->n; k++) {
			size_t n = strlen(lists[i]->v[k]);

			if (n > LIMIT_EXEC_STRING)
				return err_set(err, -EINVAL,
					       "%s %.40s… is too long: %zu bytes (limit %d)",
					       i ? "the environment variable" : "the argument",
					       lists[i]->v[k], n, LIMIT_EXEC_STRING);
			total += n + 1 + sizeof(char *);
		}
	}
	return total <= max ? 0
			    : err_set(err, -EINVAL,
				      "the arguments and environment are too large: %zu KiB (limit "
				      "%zu KiB, a quarter of --ulimit stack)",
				      total >> 10, max >> 10);
}

/* Checks that the spec is within the limits that the shim applies when it parses the file. */
static int file_check(const struct spec *spec, struct err *err)
{
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	struct spec again;
	int rc;

	if (spec_write(spec, &text) < 0)
		return err_set(err, -EMSGSIZE,
			       "the container's configuration is larger than %u KiB",
			       LIMIT_SPEC_JSON >> 10);
	if (text.len <= LIMIT_SPEC_LIST) /* too short for any list to exceed the limit */
		return spec_validate(spec, err);
	rc = spec_parse(text.p, text.len, SPEC_STRICT, &again, err);
	if (rc == 0)
		spec_done(&again);
	return rc;
}

/* Returns 0 if the path is a directory below `root` that no symbolic link leads to, or -errno. */
static int directory_probe(int root, void *path, struct err *err)
{
	auto_close int fd = path_open(root, path, O_PATH | O_DIRECTORY, PATH_NO_LINKS);

	return MIN_OF(fd, 0);
}

/*
 * Refuses a working directory that is a file of the image. The layers are mounted only if one of
 * them has a file on that path, which may also be a whiteout or be hidden by another layer.
 */
static int working_dir_check(const struct spec *spec, const struct mount_layers *layers,
			     const char *dir, struct err *err)
{
	char *cwd = spec->process.cwd;
	int rc = -ENOENT;

	LIST_EACH (m, &spec->mounts)
		if (container_paths_overlap(m->destination, cwd))
			return 0;
	for (size_t i = 0; rc == -ENOENT && i < layers->lower.n; i++) {
		auto_close int layer = open(layers->lower.v[i], O_PATH | O_DIRECTORY | O_CLOEXEC);

		rc = directory_probe(layer, cwd, NULL);
	}
	if (rc == -ENOTDIR)
		rc = mount_overlay_isolated(layers, dir, directory_probe, cwd, &ERR_INIT);
	return rc == -ENOTDIR ? err_set(err, rc,
					"Cannot mkdir: %.255s is not a directory; choose another "
					"working directory",
					cwd)
			      : 0;
}

int container_dry_run(const struct engine *engine, const struct container *c,
		      const struct snapshot *snapshot, const char *dir, struct err *err)
{
	struct container_spec_input in = {.c = c,
					  .snapshot = snapshot,
					  .host = engine_defaults(engine),
					  .init = engine->config.init_path,
					  .files_dir = dir,
					  .cgroup_parent = engine->config.cgroup_parent};
	auto_buf filter = BUF_INIT(SECCOMP_BPF_MAX);
	struct shim_config shim;
	struct spec spec;
	unsigned int flags;
	int rc = container_spec_make(&in, &spec, &shim, err);

	if (rc < 0)
		return rc;
	if (spec.linux_.seccomp.default_action)
		rc = seccomp_spec_compile(&spec.linux_.seccomp, &filter, &flags, err);
	if (rc == 0)
		rc = program_check(&spec.process, err);
	if (rc == 0)
		rc = file_check(&spec, err);
	if (rc == 0)
		rc = working_dir_check(&spec, &shim.overlay, dir, err);
	spec_done(&spec);
	shim_config_done(&shim);
	return rc;
}
