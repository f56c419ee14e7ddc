/*
 * Helper containers. See helper.h.
 */
#include "cli/migrate/helper.h"

#include <poll.h>
#include <string.h>
#include <sys/utsname.h>

#include "base/limits/daemon.h"
#include "base/spawn.h"
#include "cli/call.h"
#include "cli/container/demux.h"

/* ldd prints the paths of the programs as well as those of their libraries. */
static const char image_script[] =
	"ldd /bin/sh /bin/tar /bin/cat /bin/sleep /bin/sync /usr/bin/du /usr/bin/stat"
	" /usr/bin/b2sum | grep -o '/[^ :]*' | sort -u |"
	" cut -c 2- | /bin/tar --create --file - --directory / --dereference --hard-dereference"
	" --owner 0 --group 0 --files-from -";

bool helper_fits(const struct daemon *d)
{
	struct utsname host;

	return uname(&host) == 0 && doc_is(d->info, "Architecture", host.machine);
}

static int helper_build(struct buf *ret, struct err *e)
{
	const struct spawn s = {.argv = (const char *[]){"/bin/sh", "-c", image_script, NULL},
				.envp = (const char *[]){"PATH=/usr/bin:/bin", NULL},
				.stdio = {SPAWN_KEEP, SPAWN_NULL, SPAWN_KEEP},
				.flags = SPAWN_INHERIT};
	int status = spawn_run(&s, SPAWN_NO_TIMEOUT, ret, NULL);

	if (status < 0 && status != -EMSGSIZE)
		return err_code(e, status, "cannot run %s", s.argv[0]);
	if (status != 0)
		return err_set(e, -ENOEXEC,
			       "cannot build the helper image: this host needs GNU tar, coreutils "
			       "and ldd");
	return 0;
}

int helper_import(struct daemon *d, const char *name, const void *tar, size_t n, struct err *e)
{
	auto_free char *path = xasprintf("/images/create?fromSrc=-&repo=%s&tag=latest", name);
	const struct http_call call = {.method = "POST",
				       .path = path,
				       .body = tar,
				       .body_len = n,
				       .body_type = "application/x-tar",
				       .timeout_ms = d->timeout_ms};
	struct http_answer answer;
	int rc = daemon_send(d, &call, &answer, e);

	if (rc < 0)
		return err_wrap(e, "cannot import the image %s", name);
	if (strstr(buf_text(&answer.body), "\"error"))
		rc = err_set(e, -EREMOTEIO, "cannot import the image %s at %s: %s", name, d->url,
			     buf_text(&answer.body));
	http_answer_done(&answer);
	return rc;
}

int helper_install(struct daemon *d, const char *name, struct err *e)
{
	auto_buf tar = BUF_INIT(LIMIT_HTTP_ANSWER);

	return helper_build(&tar, e) < 0 ? e->code : helper_import(d, name, tar.p, tar.len, e);
}

int helper_prepare(struct daemon *d, struct err *e)
{
	json_auto_t *image = NULL;

	if (d->helper)
		return 0;
	if (helper_install(d, HELPER, e) < 0 ||
	    daemon_get(d, &image, e, "/images/%/json", HELPER) < 0)
		return e->code;
	d->helper = xstrdup(doc_text(image, "Id"));
	return 0;
}

int helper_clear(struct daemon *d, struct err *e)
{
	int rc = daemon_delete(d, "/containers/%?force=1", HELPER, e);

	str_set(&d->helper, NULL);
	if (rc < 0 || daemon_delete(d, "/images/%?force=1", HELPER, e) < 0)
		return e->code;
	return probes_remove(d, e);
}

int probes_remove(struct daemon *d, struct err *e)
{
	if (daemon_delete(d, "/containers/%?force=1", PROBE, e) < 0 ||
	    daemon_delete(d, "/images/%", PROBE, e) < 0)
		return e->code;
	return daemon_delete(d, "/volumes/%", PROBE, e);
}

int helper_stream_open(struct helper_stream *s, struct daemon *d, const char *path,
		       const char *body, struct err *e)
{
	const struct http_call call = {.method = "POST",
				       .path = path,
				       .body = body,
				       .body_len = body ? strlen(body) : 0,
				       .timeout_ms = d->timeout_ms};
	int rc = http_client_hijack(d->http, &call, &s->answer, &s->fd, e);

	s->http = d->http;
	s->timeout_ms = d->timeout_ms;
	s->errors = BUF_INIT(ERR_MSG_MAX);
	s->answer.body.secret = true;
	if (rc == 0 && s->fd < 0 && call_status_check(&s->answer, e) == 0)
		(void)err_set(e, -EPROTO, "unexpected status %d", s->answer.status);
	return s->fd < 0 ? err_wrap(e, "cannot attach to the helper at %s", d->url) : 0;
}

void helper_stream_done(struct helper_stream *s)
{
	fd_close_at(&s->fd);
	http_answer_done(&s->answer);
	buf_done(&s->errors);
}

struct helper_output {
	int (*sink)(void *arg, const void *p, size_t n);
	void *arg;
};

static ssize_t helper_output_write(void *cookie, const char *p, size_t n)
{
	const struct helper_output *o = cookie;

	return o->sink(o->arg, p, n) < 0 ? 0 : (ssize_t)n;
}

static ssize_t helper_errors_write(void *cookie, const char *p, size_t n)
{
	struct buf *errors = cookie;

	(void)buf_add(errors, p, MIN_OF(n, errors->max - errors->len));
	return (ssize_t)n;
}

static int helper_frames_read(struct helper_stream *s, struct demux *frames, struct err *e)
{
	struct pollfd readable = {.fd = s->fd, .events = POLLIN};
	char bytes[64u << 10];
	ssize_t n = 1;
	int rc = demux_take(frames, buf_text(&s->answer.body), s->answer.body.len, e);

	while (rc == 0 && n > 0) {
		if (poll(&readable, 1, (int)s->timeout_ms) == 0) {
			rc = err_set(e, -ETIMEDOUT, "the helper does not respond (see --timeout)");
			break;
		}
		n = read(s->fd, bytes, sizeof bytes);
		if (n > 0)
			rc = demux_take(frames, bytes, (size_t)n, e);
		else if (n < 0 || frames->head_len || http_client_is_truncated(s->http, s->fd))
			rc = err_set(e, -ECONNRESET, "the connection to the helper was lost");
	}
	explicit_bzero(bytes, sizeof bytes);
	return rc;
}

int helper_stream_read(struct helper_stream *s, int (*sink)(void *arg, const void *p, size_t n),
		       void *arg, struct err *e)
{
	struct helper_output output = {sink, arg};
	struct demux frames = {
		.out = fopencookie(&output, "w",
				   (cookie_io_functions_t){.write = helper_output_write}),
		.err = fopencookie(&s->errors, "w",
				   (cookie_io_functions_t){.write = helper_errors_write}),
	};
	int rc;

	/* Without buffers, stdio keeps no copy of a secret. */
	if (frames.out && frames.err && setvbuf(frames.out, NULL, _IONBF, 0) == 0)
		rc = helper_frames_read(s, &frames, e);
	else
		rc = err_set(e, -ENOMEM, "cannot read the helper's output: out of memory");
	if (frames.out)
		(void)fclose(frames.out);
	if (frames.err)
		(void)fclose(frames.err);
	return rc;
}

int helper_start(const struct helper_script *script, struct helper_stream *ret, struct err *e)
{
	struct daemon *d = script->daemon;
	bool probe = strcmp(script->name, PROBE) == 0, writes = script->writes;
	auto_free char *attach = xasprintf(
		"/containers/%s/attach?stream=1&stdout=1&stderr=1&stdin=%d", script->name, writes);
	json_auto_t *config = NULL;

	if (!probe && helper_prepare(d, e) < 0)
		return e->code;
	config = json_pack("{s:s,s:[s,s,s],s:b,s:b}", "Image", probe ? PROBE : d->helper, "Cmd",
			   "/bin/sh", "-c", script->text, "OpenStdin", writes, "StdinOnce", writes);
	doc_put(config, "HostConfig.NetworkMode", json_string("none"));
	doc_put(config, "HostConfig.LogConfig.Type", json_string("none"));
	/* A remapped dockerd stores shifted owners. Shoal stores the container's, of any size. */
	if (strcmp(d->kind, "Shoal") == 0)
		doc_put(config, "HostConfig.UsernsMode", json_string("host"));
	if (!probe) /* tar needs it for the attributes named trusted.* */
		doc_put(config, "HostConfig.CapAdd", json_pack("[s]", "SYS_ADMIN"));
	doc_put(config, "HostConfig.SecurityOpt", json_pack("[s]", "label=disable"));
	doc_put(config, "HostConfig.Mounts",
		json_pack("[{s:s,s:s,s:s,s:b,s:{s:b}}]", "Type", "volume", "Source", script->volume,
			  "Target", "/volume", "ReadOnly", !writes, "VolumeOptions", "NoCopy",
			  true));
	if (daemon_post(d, config, NULL, e, "/containers/create?name=%", script->name) < 0 ||
	    helper_stream_open(ret, d, attach, NULL, e) < 0)
		return e->code;
	return daemon_post(d, NULL, NULL, e, "/containers/%/start", script->name);
}

int helper_finish(const struct helper_script *script, const struct helper_stream *s, struct err *e)
{
	struct daemon *d = script->daemon;
	json_auto_t *result = NULL;

	if (s->errors.len) /* tar only warns if it cannot set an attribute */
		return err_set(e, -EREMOTEIO, "on %s: %s", d->kind, buf_text(&s->errors));
	if (daemon_post(d, NULL, &result, e, "/containers/%/wait", script->name) < 0)
		return e->code;
	if (!doc_at(result, "StatusCode") || doc_int(result, "StatusCode"))
		return err_set(e, -EREMOTEIO, "the helper on %s exited with status %lld", d->kind,
			       doc_int(result, "StatusCode"));
	return daemon_delete(d, "/containers/%", script->name, e);
}

static int helper_collect(void *arg, const void *p, size_t n)
{
	return buf_add(arg, p, n);
}

int helper_run(const struct helper_script *script, struct buf *ret, struct err *e)
{
	auto_helper_stream s = HELPER_STREAM;

	if (helper_start(script, &s, e) < 0 || helper_stream_read(&s, helper_collect, ret, e) < 0)
		return e->code;
	return helper_finish(script, &s, e);
}
