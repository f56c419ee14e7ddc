/*
 * Choosing how each source is loaded, and finding the Dockerfile and ignore files. See source.h.
 *
 * A remote context (an upload, a download or a repository) is loaded first, because it may contain
 * the Dockerfile. A local one is loaded once the plan says which paths are needed.
 */
#include "builder/source/source.h"

#include <fcntl.h>
#include <string.h>

#include "base/limits/build/source.h"
#include "base/parse.h"
#include "base/path/path_pattern.h"
#include "builder/common/url.h"
#include "builder/files/files.h"
#include "builder/source/archive.h"
#include "builder/source/git.h"
#include "builder/source/git_url.h"
#include "builder/source/http.h"
#include "builder/source/local.h"
#include "runtime/container/root/path.h"

#define IGNORE_FILE ".dockerignore"
#define LOCAL_PREFIX "local:"
#define CONTEXT_FILE "context" /* the name of a downloaded context */

struct build_sources {
	const struct build_job *job;
	struct build_dockerfile dockerfile;
	struct strs ignore; /* the build context's patterns */
	bool has_ignore;    /* they come from the Dockerfile's own ignore file */
	struct source_tree *remote;

	pthread_mutex_t lock;
	LIST_OF(struct source_tree *) trees;
};

struct build_sources *sources_new(const struct build_job *job)
{
	struct build_sources *s = xcalloc(1, sizeof *s);

	s->job = job;
	s->dockerfile.name = xstrdup(str_is_set(job->request->dockerfile) ? job->request->dockerfile
									  : "Dockerfile");
	pthread_mutex_init(&s->lock, NULL);
	return s;
}

void sources_free(struct build_sources *s)
{
	if (!s)
		return;
	LIST_EACH (tree, &s->trees)
		source_tree_free(*tree);
	free(s->trees.v);
	source_tree_free(s->remote);
	pthread_mutex_destroy(&s->lock);
	strs_done(&s->ignore);
	free(s->dockerfile.name);
	free(s->dockerfile.text);
	free(s);
}

/* Creates a vertex and starts it. */
#define VERTEX_START(s, ...) \
	progress_start((s)->job->progress, progress_add((s)->job->progress, __VA_ARGS__))

static const char *context_mount(const struct build_sources *s)
{
	const char *mount = s->job->request->context_mount;

	return mount ? mount : "context";
}

/* Returns 1 and the patterns of an ignore file, or 0 if it does not exist. */
static int ignore_read(const struct source_tree *t, const char *path, struct strs *ret,
		       struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_BUILD_DEFINITION);
	int rc = source_tree_read(t, path, &text, e);

	if (rc <= 0)
		return rc;
	rc = ignore_file_parse(path, buf_text(&text), text.len, ret, e);
	return rc < 0 ? rc : 1;
}

/* ---- The Dockerfile ---- */

/* Lists the Dockerfile, its own ignore file, and its lower-case alternative if it has one. */
static void dockerfile_names(const char *name, struct strs *ret)
{
	const char *slash = strrchr(name, '/'), *base = slash ? slash + 1 : name;

	strs_add(ret, name);
	*LIST_ADD(ret) = xasprintf("%s" IGNORE_FILE, name);
	if (strcmp(base, "Dockerfile") == 0)
		*LIST_ADD(ret) = xasprintf("%.*sdockerfile", (int)(base - name), name);
}

static void dockerfile_set(struct build_sources *s, struct buf *text)
{
	s->dockerfile.n = text->len;
	s->dockerfile.text = buf_take(text);
}

static int dockerfile_read(struct build_sources *s, const struct source_tree *t, struct err *e)
{
	CLEANUP(strs_done) struct strs names = {0};
	auto_buf text = BUF_INIT(LIMIT_BUILD_DEFINITION);
	const char *name = s->dockerfile.name;
	bool classic = s->job->request->classic;
	int rc = source_tree_read(t, name, &text, e);

	dockerfile_names(name, &names);
	if (rc == 0 && names.n > 2)
		rc = source_tree_read(t, names.v[2], &text, e);
	if (rc == 0 && classic)
		return err_set(e, -EINVAL, "Cannot locate specified Dockerfile: %s", name);
	if (rc == 0)
		return err_set(e, -EINVAL,
			       "failed to read dockerfile: open %s: no such file or directory",
			       name);
	if (rc < 0)
		return rc;
	dockerfile_set(s, &text);
	if (classic)
		return 0;
	rc = ignore_read(t, names.v[1], &s->ignore, e);
	s->has_ignore = rc > 0;
	return MIN_OF(rc, 0);
}

static int dockerfile_fetch(struct build_sources *s, const char *mount, struct err *e)
{
	struct build_vertex *v =
		VERTEX_START(s, "[internal] load build definition from %s", s->dockerfile.name);
	CLEANUP(strs_done) struct strs names = {0};
	auto_source_tree *t = NULL;
	int rc;

	s->dockerfile.vertex = v;
	dockerfile_names(s->dockerfile.name, &names);
	rc = local_fetch(s->job, v, mount, &names, &t, e);
	if (rc == 0)
		rc = dockerfile_read(s, t, e);
	return progress_end(s->job->progress, v, rc, e);
}

/* ---- Remote contexts ---- */

static ssize_t stream_read(void *arg, void *p, size_t n, struct err *e)
{
	struct build_stream *stream = arg;

	return stream->read(stream, p, n, e);
}

static int remote_upload(struct build_sources *s, struct buf *ret_text, struct err *e)
{
	const struct build_job *job = s->job;
	struct build_stream *stream = NULL;
	int rc;

	if (!job->client->ops->upload)
		return err_set(e, -EINVAL, "the client offers no upload of the build context");
	rc = job->client->ops->upload(job->client, job->request->context, job->cancel, &stream, e);
	if (rc < 0)
		return rc;
	rc = archive_context(job, stream_read, stream, &s->remote, ret_text, e);
	stream->free(stream);
	return rc;
}

static ssize_t fd_read(void *arg, void *p, size_t n, struct err *e)
{
	ssize_t got = read(*(const int *)arg, p, n);

	return got < 0 ? err_sys(e, "cannot read the downloaded context") : got;
}

static int remote_download(struct build_sources *s, struct build_vertex *v, struct buf *ret_text,
			   struct err *e)
{
	auto_source_tree *download = NULL;
	auto_close int fd = -1;
	int rc = http_fetch(s->job, v, s->job->request->context, CONTEXT_FILE, NULL, &download, e);

	if (rc < 0)
		return rc;
	fd = openat(download->tree.root, CONTEXT_FILE, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return err_sys(e, "cannot open the downloaded context");
	return archive_context(s->job, fd_read, &fd, &s->remote, ret_text, e);
}

/* Replaces a checkout, which other builds share, with a copy that may be changed. */
static int remote_unshare(struct build_sources *s, struct err *e)
{
	auto_source_tree *checkout = TAKE_PTR(s->remote);
	int rc = source_tree_temporary(s->job, "build context from git", &s->remote, e);

	if (rc < 0)
		return rc;
	return files_copy_dir(&checkout->tree, "/", s->remote->tree.root, s->job->cancel, e);
}

/* Removes the ignored files, so that a remote context has the same files as a directory. */
static int remote_filter(struct build_sources *s, bool git, struct err *e)
{
	auto_path_patterns *patterns = NULL;
	int rc = s->has_ignore ? 1 : ignore_read(s->remote, IGNORE_FILE, &s->ignore, e);

	if (rc <= 0)
		return rc;
	/* Except in a classic build, a checkout has .git only on request. */
	if (git && !s->job->request->classic)
		strs_add(&s->ignore, "!.git");
	rc = path_patterns_new(&s->ignore, &patterns, e);
	if (rc == 0 && git)
		rc = remote_unshare(s, e);
	return rc < 0 ? rc : source_tree_filter(s->remote, patterns, s->job->cancel, e);
}

static int remote_git(struct build_sources *s, struct build_vertex *v, struct err *e)
{
	const struct build_request *request = s->job->request;
	const char *option = strmap_get(&request->args, "BUILDKIT_CONTEXT_KEEP_GIT_DIR");
	bool keep = false;

	(void)bool_parse(str_or_empty(option), &keep);
	/* The classic builder always keeps .git. */
	keep = keep || request->classic;
	return git_fetch(s->job, v, request->context, NULL, keep, &s->remote, e);
}

static int remote_stream(struct build_sources *s, struct build_vertex *v, struct err *e)
{
	const char *url = s->job->request->context;
	auto_buf text = BUF_INIT(LIMIT_BUILD_DEFINITION);
	int rc = strncmp(url, BUILD_UPLOAD_PREFIX, strlen(BUILD_UPLOAD_PREFIX)) == 0
			 ? remote_upload(s, &text, e)
			 : remote_download(s, v, &text, e);

	if (rc == 0 && !s->dockerfile.text)
		dockerfile_set(s, &text);
	return MIN_OF(rc, 0);
}

/*
 * buildx reads a policy file through the daemon, which reports it as absent. The build fails if the
 * client would have enforced it, and otherwise gets a warning.
 */
static int policy_check(struct build_sources *s, struct build_vertex *v, struct err *e)
{
	auto_free char *path = xasprintf("%s.rego", s->dockerfile.name);
	auto_free char *message =
		xasprintf("cannot enforce %s: Shoal does not support source policies", path);
	auto_close int fd = path_open(s->remote->tree.root, path, O_PATH, 0);

	if (fd == -ENOENT || fd == -ENOTDIR || fd == -ENAMETOOLONG)
		return 0;
	if (s->job->request->refuse_policy_file)
		return err_set(e, -ENOSYS, "%s; build with --policy disabled=true", message);
	progress_warn(s->job->progress, v, &(struct build_warning){.message = message});
	return 0;
}

static int remote_load(struct build_sources *s, struct err *e)
{
	const char *url = s->job->request->context;
	auto_free char *shown = url_redact(url);
	bool git = git_url_is_context(url);
	struct build_vertex *v = git ? VERTEX_START(s, "[internal] load git source %s", shown)
				     : VERTEX_START(s, "[internal] load remote build context");
	int rc = git ? remote_git(s, v, e) : remote_stream(s, v, e);

	if (!s->dockerfile.vertex)
		s->dockerfile.vertex = v;
	if (rc == 0 && !s->dockerfile.text)
		rc = dockerfile_read(s, s->remote, e);
	if (rc == 0 && !s->job->request->classic)
		rc = policy_check(s, v, e);
	if (rc == 0)
		rc = remote_filter(s, git, e);
	return progress_end(s->job->progress, v, rc, e);
}

int sources_dockerfile(struct build_sources *s, const struct build_dockerfile **ret, struct err *e)
{
	const struct build_request *request = s->job->request;
	int rc = 0;

	if (request->dockerfile_mount)
		rc = dockerfile_fetch(s, request->dockerfile_mount, e);
	else if (!request->context)
		rc = dockerfile_fetch(s, context_mount(s), e);
	if (rc == 0 && request->context)
		rc = remote_load(s, e);
	if (rc == 0)
		*ret = &s->dockerfile;
	return rc;
}

/* ---- Sources of the plan ---- */

static int ignore_fetch(struct build_sources *s, const char *label, const char *mount,
			struct strs *ret, struct err *e)
{
	struct build_vertex *v = VERTEX_START(s, "[%s] load " IGNORE_FILE, label);
	const struct strs names = {(char *[]){(char *)IGNORE_FILE}, 1};
	auto_source_tree *t = NULL;
	int rc = local_fetch(s->job, v, mount, &names, &t, e);

	if (rc == 0)
		rc = ignore_read(t, IGNORE_FILE, ret, e);
	return progress_end(s->job->progress, v, MIN_OF(rc, 0), e);
}

static int open_local(struct build_sources *s, const struct plan_source *source, const char *mount,
		      struct source_tree **ret, struct err *e)
{
	auto_free char *label =
		source->name ? xasprintf("context %s", source->name) : xstrdup("internal");
	const char *key = strmap_get(&s->job->request->context_keys, str_or_empty(source->name));
	bool has_ignore = !source->name && s->has_ignore;
	CLEANUP(strs_done) struct strs ignore = {0};
	int rc = has_ignore ? 0 : ignore_fetch(s, label, mount, &ignore, e);
	struct build_vertex *v;

	if (rc < 0)
		return rc;
	v = VERTEX_START(s, "[%s] load %s", label, source->name ? "from client" : "build context");
	rc = local_sync(s->job, v, mount, key, &source->paths, has_ignore ? &s->ignore : &ignore,
			ret, e);
	return progress_end(s->job->progress, v, rc, e);
}

/* As in BuildKit, a named context from git keeps .git, and one from another URL is one file. */
static int open_url(struct build_sources *s, const struct plan_source *source,
		    struct source_tree **ret, struct err *e)
{
	const char *url = source->location;
	bool named = source->kind == PLAN_CONTEXT;
	bool git = named ? git_url_is_context(url) : source->kind == PLAN_GIT;
	auto_free char *shown = url_redact(url);
	auto_free char *filename =
		source->filename ? xstrdup(source->filename) : url_filename(url, "download");
	struct build_vertex *v;
	int rc;

	if (named && !git && !url_is_http(url))
		return err_set(e, -ENOSYS,
			       "unsupported context source %.200s for %s; use a directory, "
			       "docker-image://, or a git or HTTP URL",
			       shown, source->name);
	v = named ? VERTEX_START(s, "[context %s] %s", source->name, shown)
		  : VERTEX_START(s, "[internal] load %s %s", git ? "git source" : "URL", shown);
	rc = git ? git_fetch(s->job, v, url, source->checksum, named || source->keep_git_dir, ret,
			     e)
		 : http_fetch(s->job, v, url, filename, source->checksum, ret, e);
	return progress_end(s->job->progress, v, rc, e);
}

int sources_open(struct build_sources *s, const struct plan_source *source,
		 const struct build_tree **ret, struct err *e)
{
	const char *location = source->location;
	struct source_tree *t = NULL;
	int rc;

	if (!location && s->remote) {
		*ret = &s->remote->tree;
		return 0;
	}
	if (!location)
		rc = open_local(s, source, context_mount(s), &t, e);
	else if (source->name && strncmp(location, LOCAL_PREFIX, strlen(LOCAL_PREFIX)) == 0)
		rc = open_local(s, source, location + strlen(LOCAL_PREFIX), &t, e);
	else
		rc = open_url(s, source, &t, e);
	if (rc < 0)
		return rc;
	pthread_mutex_lock(&s->lock);
	*LIST_ADD(&s->trees) = t;
	pthread_mutex_unlock(&s->lock);
	*ret = &t->tree;
	return 0;
}
