/*
 * Copying secrets.
 *
 * Docker gives a secret only to a task. A helper service mounts the secrets, and each is read with
 * an exec, whose output Docker does not log. The value passes through this process in buffers that
 * are wiped, and is never part of a jansson document or a message.
 */
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>

#include "base/limits/daemon.h"
#include "base/text/base64.h"
#include "cli/migrate/helper.h"
#include "cli/migrate/migrate.h"

#define HELPER_TASK_LABEL "com.docker.swarm.service.name=" HELPER

struct host *secrets_host(const struct migration *m)
{
	LIST_EACH (h, &m->docker.hosts)
		if (h->daemon && host_is_active(h) && helper_fits(h->daemon))
			return h;
	return NULL;
}

static int reader_is_gone(struct daemon *d, const void *arg, struct err *e)
{
	json_auto_t *containers = NULL;

	if (daemon_list(d, "containers/json", "label", HELPER_TASK_LABEL, &containers, e) < 0)
		return e->code;
	if (json_array_size(containers))
		return err_set(e, -EINPROGRESS, "the task of service " HELPER " is still running");
	return 0;
}

int secrets_clear(struct migration *m, struct err *e)
{
	if (daemon_delete(m->docker.manager, "/services/%", HELPER, e) < 0)
		return e->code;
	LIST_EACH (d, &m->docker.daemons)
		if (daemon_wait(d, reader_is_gone, NULL, e) < 0)
			return e->code;
	return 0;
}

/* Sets the string that `arg` points to to the ID of the helper's container. */
static int reader_is_running(struct daemon *d, const void *arg, struct err *e)
{
	char **const *ret = arg;
	json_auto_t *tasks = NULL;
	const json_t *task;

	if (daemon_list(d, "tasks", "service", HELPER, &tasks, e) < 0)
		return e->code;
	task = json_array_get(tasks, 0);
	if (!doc_is(task, "Status.State", "running"))
		return err_set(e, task_has_ended(task) ? -EREMOTEIO : -EINPROGRESS,
			       "the task of service " HELPER " is not running: %s %s",
			       doc_text(task, "Status.State"), doc_text(task, "Status.Err"));
	str_set(*ret, doc_text(task, "Status.ContainerStatus.ContainerID"));
	return 0;
}

/* The task exits after an hour, in case this process is killed and never runs again. */
static int reader_start(struct migration *m, const struct host *h, const json_t *secrets,
			char **ret_container, struct err *e)
{
	json_auto_t *spec = NULL;
	json_t *references = json_array();

	DOC_EACH (secret, secrets)
		json_array_append_new(references,
				      json_pack("{s:s,s:s,s:{s:s,s:s,s:s,s:i}}", "SecretID",
						doc_text(secret, "ID"), "SecretName",
						doc_text(secret, "Spec.Name"), "File", "Name",
						doc_text(secret, "ID"), "UID", "0", "GID", "0",
						"Mode", 0400));
	spec = json_pack("{s:s,s:{s:{s:s,s:[s,s],s:s,s:o},s:{s:s},s:{s:s}}}", "Name", HELPER,
			 "TaskTemplate", "ContainerSpec", "Image", h->daemon->helper, "Command",
			 "/bin/sleep", "3600", "StopSignal", "SIGKILL", "Secrets", references,
			 "RestartPolicy", "Condition", "none", "LogDriver", "Name", "none");
	spec_constrain(spec, "node.id==", h->id);
	if (daemon_post(m->docker.manager, spec, NULL, e, "/services/create") < 0)
		return e->code;
	return daemon_wait(m->docker.manager, reader_is_running, &ret_container, e);
}

static int secret_take(void *arg, const void *p, size_t n)
{
	return buf_add(arg, p, n);
}

/* The helper appends a line, which shows that the output has not been cut off. */
static int secret_read(struct daemon *d, const char *container, const char *id, struct buf *ret,
		       struct err *e)
{
	auto_free char *path = NULL, *end = xasprintf("%s\n", id);
	json_auto_t *request =
		json_pack("{s:b,s:b,s:[s,s,s,s]}", "AttachStdout", true, "AttachStderr", true,
			  "Cmd", "/bin/sh", "-c", "/bin/cat /run/secrets/$0 && echo $0", id);
	auto_helper_stream stream = HELPER_STREAM;
	json_auto_t *exec = NULL;
	size_t n = strlen(end);

	if (daemon_post(d, request, &exec, e, "/containers/%/exec", container) < 0)
		return e->code;
	path = xasprintf("/exec/%s/start", doc_text(exec, "Id"));
	if (helper_stream_open(&stream, d, path, "{}", e) < 0 ||
	    helper_stream_read(&stream, secret_take, ret, e) < 0)
		return e->code;
	if (ret->len < n || memcmp(ret->p + ret->len - n, end, n) != 0)
		return err_set(e, -EREMOTEIO, "the helper's output is incomplete: %s",
			       buf_text(&stream.errors));
	buf_cut(ret, ret->len - n);
	return 0;
}

static int secret_create(struct daemon *d, const json_t *spec, const struct buf *value,
			 struct err *e)
{
	json_auto_t *rest = json_pack("{s:s,s:O*}", "Name", doc_text(spec, "Name"), "Labels",
				      doc_at(spec, "Labels"));
	auto_free char *text = json_dumps(rest, JSON_COMPACT | JSON_EMBED);
	char *data = base64_encode(buf_text(value), value->len);
	auto_buf body = BUF_SECRET(LIMIT_JSON_BODY);
	struct http_call call = {
		.method = "POST", .path = "/secrets/create", .timeout_ms = d->timeout_ms};

	(void)buf_addf(&body, "{%s,\"Data\":\"", text);
	(void)buf_adds(&body, data);
	(void)buf_adds(&body, "\"}");
	mem_burn(data, strlen(data));
	call.body = buf_text(&body);
	call.body_len = body.len;
	return daemon_send(d, &call, NULL, e);
}

static int secrets_transfer(struct migration *m, const json_t *secrets, struct err *e)
{
	const struct host *h = secrets_host(m);
	auto_free char *container = NULL;

	if (helper_prepare(h->daemon, e) < 0 || reader_start(m, h, secrets, &container, e) < 0)
		return err_wrap(e, "cannot read the secrets");
	DOC_EACH (secret, secrets) {
		auto_buf value = BUF_SECRET(LIMIT_JSON_BODY);
		const char *name = doc_text(secret, "Spec.Name");

		report_step(m, "Creating secret %s", name);
		if (secret_read(h->daemon, container, doc_text(secret, "ID"), &value, e) < 0 ||
		    secret_create(m->shoal.manager, doc_at(secret, "Spec"), &value, e) < 0)
			return err_wrap(e, "cannot copy secret %s", name);
	}
	return secrets_clear(m, e);
}

int secrets_copy(struct migration *m, struct err *e)
{
	json_auto_t *missing = json_array();
	int rc;

	DOC_EACH (secret, m->docker.secrets) {
		if (!object_is_needed(m, "Secret", secret) ||
		    doc_find(m->shoal.secrets, "Spec.Name", doc_text(secret, "Spec.Name")))
			continue;
		json_array_append(missing, secret);
		json_object_set_new(m->entries, doc_text(secret, "ID"), json_string("secret"));
	}
	if (json_array_size(missing) == 0)
		return 0;
	if (journal_write(m, e) < 0)
		return e->code;
	/* Keep the values out of core dumps and swap. Only root may lock enough memory. */
	(void)prctl(PR_SET_DUMPABLE, 0);
	if (geteuid() == 0)
		(void)mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT);
	rc = secrets_transfer(m, missing, e);
	(void)munlockall();
	return rc;
}
