/*
 * Turns the mounts and variables of a plan into those of a process.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/crypt/secret_memory.h"
#include "base/limits/build/run.h"
#include "builder/common/ssh_socket.h"
#include "builder/files/root.h"
#include "builder/run/run_impl.h"
#include "runtime/container/root/path.h"

#define SCRIPT_DIR "/dev/pipes"

/* Frees `text`, and returns a copy that is valid until run_mounts_done(). */
static char *run_keep_text(struct run_mounts *m, char *text)
{
	strs_add(&m->texts, text);
	free(text);
	return m->texts.v[m->texts.n - 1];
}

/* ---- Variables ---- */

/* Returns the index of the variable, or env->n. */
static size_t run_env_find(const struct strs *env, const char *name)
{
	size_t n = strlen(name), i = 0;

	while (i < env->n && (strncmp(env->v[i], name, n) != 0 || env->v[i][n] != '='))
		i++;
	return i;
}

static int run_env_add_secret(struct run_mounts *m, const struct plan_mount *p,
			      const struct bytes *value, struct err *e)
{
	struct bytes *all = &m->secret_env;
	size_t name = strlen(p->env), n = all->n + name + value->n + 2;
	size_t plain = run_env_find(&m->env, p->env);
	uint8_t *grown;

	if (value->n && memchr(value->p, 0, value->n))
		return err_set(
			e, -EINVAL,
			"secret %s has a NUL byte and cannot be a variable: mount it as a file",
			p->id);
	if (n > LIMIT_BUILD_SECRET_ENV)
		return err_set(e, -E2BIG,
			       "the secret variables exceed %u KiB in total: mount them as files",
			       LIMIT_BUILD_SECRET_ENV >> 10);
	grown = secret_new(n);
	if (all->n)
		memcpy(grown, all->p, all->n);
	memcpy(grown + all->n, p->env, name);
	grown[all->n + name] = '=';
	if (value->n)
		memcpy(grown + all->n + name + 1, value->p, value->n);
	secret_free(all->p, all->n);
	*all = (struct bytes){grown, n};
	/* A name without a value removes the variable, and also the engine's default for it. */
	if (plain < m->env.n)
		m->env.v[plain][name] = '\0';
	else
		strs_add(&m->env, p->env);
	return 0;
}

/* ---- Mounts ---- */

static struct build_mount *run_mount_add(struct run_mounts *m, enum build_mount_kind kind,
					 const struct plan_mount *p)
{
	struct build_mount *mount = LIST_ADD(&m->list);

	*mount = (struct build_mount){.kind = kind,
				      .target = p->target,
				      .is_dir = p->type == PLAN_MOUNT_CACHE ||
						p->type == PLAN_MOUNT_TMPFS,
				      .read_only = p->read_only,
				      .size = p->size,
				      .mode = p->mode & 0777,
				      .uid = p->uid,
				      .gid = p->gid};
	return mount;
}

/* Adds an upper directory, which is discarded with the workspace. It stands in for the root. */
static int run_bind_make_writable(struct run_mounts *m, int root, struct mount_layers *layers,
				  struct err *e)
{
	struct stat st;

	layers->upper =
		run_keep_text(m, xasprintf("%s/bind-upper-%zu", m->workspace->dir, m->list.n));
	layers->work =
		run_keep_text(m, xasprintf("%s/bind-work-%zu", m->workspace->dir, m->list.n));
	layers->options = m->workspace->options;
	if (fstat(root, &st) < 0 || mkdir(layers->work, 0700) < 0 ||
	    mkdir(layers->upper, 0700) < 0 || chown(layers->upper, st.st_uid, st.st_gid) < 0 ||
	    chmod(layers->upper, st.st_mode & 07777) < 0)
		return err_sys(e, "cannot create %s", layers->upper);
	return 0;
}

static int run_bind_add(struct run_mounts *m, const struct plan_mount *p,
			const struct build_tree *tree, struct err *e)
{
	const char *source = str_is_set(p->source) ? p->source : "/";
	auto_close int fd = path_open(tree->root, source, O_PATH, 0);
	struct build_mount *mount;
	struct stat st;

	if (fd == -ENOENT || fd == -ENOTDIR)
		return err_set(e, -ENOENT, "\"%.200s\": not found", source);
	if (fd < 0 || fstat(fd, &st) < 0)
		return err_code(e, fd < 0 ? fd : -errno, "cannot open the mount source %.200s",
				source);
	mount = run_mount_add(m, BUILD_MOUNT_LAYERS, p);
	mount->path = source;
	mount->is_dir = S_ISDIR(st.st_mode);
	mount->layers.lower = (struct spec_strs){tree->layers.v, tree->layers.n};
	return p->read_only ? 0 : run_bind_make_writable(m, tree->root, &mount->layers, e);
}

/* Without `from`, a source is a path in the cache. If it is missing, it becomes a directory. */
static int run_cache_add(struct run_mounts *m, const struct plan_mount *p,
			 const struct cache_dir *cache, struct err *e)
{
	static pthread_mutex_t creating = PTHREAD_MUTEX_INITIALIZER; /* steps share a cache */
	const struct files_owner owner = {.set = true, .uid = p->uid, .gid = p->gid};
	struct build_mount *mount = run_mount_add(m, BUILD_MOUNT_HOST, p);
	auto_free char *real = NULL;
	auto_close int fd = -1;
	struct stat st;
	int rc = 0;

	mount->path = cache->path;
	if (!p->source || p->input.kind != PLAN_NOTHING)
		return 0;
	mount->subpath = p->source;
	(void)pthread_mutex_lock(&creating);
	fd = path_open(cache->fd, p->source, O_PATH, 0);
	if (fd >= 0 && fstat(fd, &st) == 0)
		mount->is_dir = S_ISDIR(st.st_mode);
	else if (root_resolve(cache->fd, p->source, &real, e) < 0 ||
		 root_make_dir(cache->fd, real, p->mode, &owner, e) < 0)
		rc = err_wrap(e, "cannot use the source of the cache %.200s", p->id);
	(void)pthread_mutex_unlock(&creating);
	return rc;
}

/* As in BuildKit, a missing optional secret has no file, and its variable is empty. */
static int run_secret_add(struct run_mounts *m, const struct plan_mount *p, struct err *e)
{
	const struct build_client *client = m->job->client;
	struct bytes value = {0};
	int rc = client->ops->secret ? client->ops->secret(client, p->id, m->job->cancel, &value, e)
				     : -ENOENT;

	if (rc == -ENOENT && p->required)
		return err_set(e, rc, "secret %s: not found: build with --secret id=%s,src=FILE",
			       p->id, p->id);
	if (rc < 0 && rc != -ENOENT)
		return rc;
	*e = ERR_INIT;
	*LIST_ADD(&m->secrets) = value;
	if (rc == 0 && p->target)
		run_mount_add(m, BUILD_MOUNT_FILE, p)->data = value;
	return p->env ? run_env_add_secret(m, p, &value, e) : 0;
}

static int run_ssh_add(struct run_mounts *m, const struct plan_mount *p, struct err *e)
{
	struct ssh_socket *socket = NULL;
	int rc = ssh_socket_open(m->job, p->id, p->uid, p->gid, p->mode & 0777, &socket, e);

	if (rc == -ENOENT && p->required)
		return err_set(e, rc,
			       "no SSH key \"%s\" forwarded from the client: build with --ssh %s",
			       p->id, p->id);
	if (rc == -ENOENT) {
		*e = ERR_INIT;
		return 0;
	}
	if (rc < 0)
		return rc;
	*LIST_ADD(&m->sockets) = socket;
	run_mount_add(m, BUILD_MOUNT_HOST, p)->path = ssh_socket_path(socket);
	return 0;
}

static void run_script_add(struct run_mounts *m, const struct plan_file *script)
{
	const char *target = run_keep_text(m, xasprintf(SCRIPT_DIR "/%s", script->name));

	*LIST_ADD(&m->list) =
		(struct build_mount){.kind = BUILD_MOUNT_FILE,
				     .target = target,
				     .mode = 0755,
				     .data = {(uint8_t *)script->content, strlen(script->content)}};
}

static int run_mount_open(struct run_mounts *m, size_t i, struct err *e)
{
	const struct plan_mount *p = &m->step->run->mounts.v[i];

	switch (p->type) {
	case PLAN_MOUNT_BIND:
		return run_bind_add(m, p, m->step->trees[i], e);
	case PLAN_MOUNT_SECRET:
		return run_secret_add(m, p, e);
	case PLAN_MOUNT_SSH:
		return run_ssh_add(m, p, e);
	case PLAN_MOUNT_CACHE:
		return run_cache_add(m, p, m->caches[i], e);
	case PLAN_MOUNT_TMPFS:
		run_mount_add(m, BUILD_MOUNT_TMPFS, p);
		break;
	}
	return 0;
}

int run_mounts_open(struct run_mounts *m, struct err *e)
{
	const struct plan_run *run = m->step->run;
	int rc = run_caches_open(m, e);

	STRS_EACH (variable, &run->env)
		strs_add(&m->env, variable);
	STRS_EACH (variable, &run->proxy_env)
		strs_add(&m->env, variable);
	if (run->script.name)
		run_script_add(m, &run->script);
	for (size_t i = 0; rc == 0 && i < run->mounts.n; i++)
		rc = run_mount_open(m, i, e);
	return rc;
}

void run_mounts_done(struct run_mounts *m)
{
	run_caches_close(m);
	LIST_EACH (secret, &m->secrets)
		secret_free(secret->p, secret->n);
	LIST_EACH (socket, &m->sockets)
		ssh_socket_close(*socket);
	secret_free(m->secret_env.p, m->secret_env.n);
	free(m->secrets.v);
	free(m->sockets.v);
	free(m->list.v);
	strs_done(&m->env);
	strs_done(&m->texts);
}
