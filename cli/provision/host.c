/*
 * The steps that install Shoal on a host and join it to a swarm. See host.h.
 */
#include "cli/provision/host.h"

#include <string.h>

#include "base/limits/daemon.h"
#include "cli/endpoint.h"
#include "cli/text.h"

#define INSTALL_LOCK "/run/shoal-upload.lock"
/* /tmp and /var/tmp are often mounted noexec, and install.sh runs the release's programs. */
#define UPLOAD_PARENT "/opt"
#define UPLOAD_PREFIX ".shoal-upload."
#define UPLOAD_FILE "$upload/release.tar.gz"

/* sudo's PATH may lack /usr/local, and root's environment may select another daemon. */
static const char prepare_command[] =
	"export PATH=\"$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\" "
	"SHOAL_HOST=" CLI_HOST_DEFAULT "; unset SHOAL_TOKEN upload; umask 022; cd /; "
	"for tool in flock gzip tar; do command -v $tool >/dev/null || "
	"{ echo \"install $tool on the host first\"; exit 1; }; done; "
	"(umask 077; flock " INSTALL_LOCK " true)";

/* The shell removes its directory when it exits. `find` removes what a power failure has left. */
static const char upload_dir_command[] =
	"find " UPLOAD_PARENT "/ -maxdepth 1 -name '" UPLOAD_PREFIX "*' -mtime +0 "
	"-exec rm -rf {} +; trap 'rm -rf \"$upload\"' EXIT; trap exit HUP PIPE TERM; "
	"mkdir -p " UPLOAD_PARENT " && upload=$(mktemp -d " UPLOAD_PARENT "/" UPLOAD_PREFIX
	"XXXXXX)";

static const char unpack_command[] =
	"mkdir \"$upload/release\" && tar -xzf \"" UPLOAD_FILE "\" -C \"$upload/release\" "
	"--strip-components=1 --no-same-owner --no-same-permissions && rm \"" UPLOAD_FILE "\"";

/*
 * The output goes to a file, because a write to a lost connection would kill the installer. The
 * same command unlocks a manager, even after a failure, so that no interruption leaves it locked.
 */
static const char install_command[] =
	"; (flock 9 || exit; sh \"$upload/release/install.sh\" 9>&-; status=$?; "
	"if [ -n \"$1\" ] && [ \"$(shoal info --format '{{.Swarm.LocalNodeState}}')\" = locked ]; "
	"then echo \"$1\" | shoal swarm unlock || status=1; fi; exit $status) "
	"9>" INSTALL_LOCK " >\"$upload/log\" 2>&1; "
	"status=$?; set --; cat \"$upload/log\"; rm -rf \"$upload\"; (exit $status)";

/* Runs a command that must succeed. `what` completes "cannot". */
static int host_run(struct host *h, const char *what, const char *line, struct err *e)
{
	int rc = shell_run(&h->shell, line, e);

	if (rc > 0)
		rc = err_set(e, -EREMOTEIO, "%s", buf_text(&h->shell.output));
	return rc < 0 ? err_wrap(e, "cannot %s", what) : 0;
}

int host_open(struct host *h, struct provision *p, const char *destination, struct err *e)
{
	int rc = shell_open(&h->shell, destination, p->identity, p->timeout_ms, e);

	h->p = p;
	return rc < 0 ? rc : host_run(h, "prepare the host", prepare_command, e);
}

void host_close(struct host *h)
{
	shell_close(&h->shell);
	json_decref(TAKE_PTR(h->swarm));
}

int host_refresh(struct host *h, struct err *e)
{
	int rc = shell_run(&h->shell, "shoal info --format '{{json .Swarm}}'", e);
	const char *output = buf_text(&h->shell.output);

	json_decref(TAKE_PTR(h->swarm));
	if (rc < 0)
		return rc;
	h->swarm = rc == 0 ? json_loads(output, 0, NULL) : NULL;
	return h->swarm ? 0 : err_set(e, -EINPROGRESS, "its daemon does not respond: %s", output);
}

bool host_state_is(const struct host *h, const char *state)
{
	return strcmp(view_text(h->swarm, "LocalNodeState"), state) == 0;
}

int host_check_health(struct host *h, bool manager, struct err *e)
{
	int rc = host_refresh(h, e);

	if (rc < 0)
		return rc;
	if (host_state_is(h, "locked"))
		return err_set(e, -EINPROGRESS, "it is locked; run `shoal swarm unlock` on it");
	if (*view_text(h->swarm, "Error"))
		return err_set(e, -EINPROGRESS, "its daemon reports: %s",
			       view_text(h->swarm, "Error"));
	if (!host_state_is(h, "active"))
		return err_set(e, -EINPROGRESS, "its swarm state is %s",
			       view_text(h->swarm, "LocalNodeState"));
	if (manager && !json_is_true(view_at(h->swarm, "ControlAvailable")))
		return err_set(e, -EINPROGRESS,
			       "it has not caught up with the leader; if that lasts, check that "
			       "firewalls allow its cluster port (TCP 2377 by default)");
	return 0;
}

static int host_check_not_newer(struct host *h, struct err *e)
{
	const struct release *release = &h->p->release;
	int rc = shell_run(&h->shell, "shoald --version", e);
	const char *version = strrchr(buf_text(&h->shell.output), ' ');

	if (rc == 0 && version && release_compare(release, version + 1) < 0)
		return err_set(e, -EINVAL,
			       "the host has Shoal %s, and %s would be a downgrade; use a newer "
			       "release",
			       version + 1, release->version);
	return rc < 0 ? rc : 0;
}

int host_upload(struct host *h, struct err *e)
{
	const struct buf *archive;
	char size[TEXT_SHORT];

	if (host_check_not_newer(h, e) < 0 || host_run(h, "run uname", "uname -m", e) < 0 ||
	    release_archive(&h->p->release, buf_text(&h->shell.output), &archive, e) < 0 ||
	    host_run(h, "create a directory for the release", upload_dir_command, e) < 0)
		return e->code;
	size_human((double)archive->len, 3, size);
	provision_print(h->p, "  Sending Shoal %s (%s)", h->p->release.version, size);
	if (shell_upload(&h->shell, archive, UPLOAD_FILE, e) < 0)
		return err_wrap(e, "cannot send the release");
	return host_run(h, "unpack the release", unpack_command, e);
}

int host_install(struct host *h, const char *unlock_key, struct err *e)
{
	auto_buf line = BUF_SECRET(LIMIT_FILE_SMALL);
	char *output;
	int status;

	(void)buf_adds(&line, "set --");
	shell_word_add(&line, unlock_key);
	if (buf_adds(&line, install_command) < 0)
		return err_set(e, -EINVAL, "the swarm's unlock key is malformed");
	provision_print(h->p, "  Installing");
	status = shell_run(&h->shell, buf_text(&line), e);
	if (status < 0)
		return err_wrap(e, "cannot wait for install.sh, which may still be running");
	output = h->shell.output.len ? h->shell.output.p : NULL;
	while (output)
		provision_print(h->p, "    %s", strsep(&output, "\n"));
	if (status > 0)
		return err_set(e, -EREMOTEIO,
			       "the installation failed with status %d; its output above says why",
			       status);
	return 0;
}

int host_join(struct host *h, const char *token, const struct strs *arguments, struct err *e)
{
	auto_buf line = BUF_SECRET(LIMIT_FILE_SMALL);

	(void)buf_adds(&line, "echo");
	shell_word_add(&line, token);
	(void)buf_adds(&line, " | shoal swarm join --token-stdin");
	STRS_EACH (argument, arguments)
		shell_word_add(&line, argument);
	if (buf_status(&line) < 0)
		return err_set(e, -EINVAL,
			       "cannot join: an option is too long or has a control character");
	return host_run(h, "join", buf_text(&line), e);
}
