/*
 * Copying volumes.
 *
 * A helper container on Docker's host packs the volume, which it mounts read-only, and one on the
 * peer unpacks it and syncs it to disk. The archive streams through this process. A volume whose
 * data is on a device, on a server or with a plugin is only declared.
 */
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "cli/migrate/helper.h"
#include "cli/migrate/migrate.h"

/* ACLs and capabilities are extended attributes too. SELinux labels belong to the host. */
#define TAR                                                                                     \
	"/bin/tar --file - --directory /volume --blocking-factor 512 --numeric-owner --xattrs " \
	"--xattrs-include '*' --xattrs-exclude security.selinux "
#define PACK TAR "--create --format posix --sparse --warning no-file-ignored ."
#define UNPACK                                                               \
	TAR "--extract --read-full-records --same-owner --same-permissions " \
	    "--delay-directory-restore --warning no-timestamp && /bin/sync --file-system /volume"

bool volume_holds_data(const json_t *volume)
{
	return doc_is(volume, "Driver", "local") && !*doc_text(volume, "Options.device");
}

bool volume_is_partial(const struct migration *m, const json_t *volume)
{
	const char *attempt = doc_label(volume, COPY_LABEL);

	LIST_EACH (v, &m->moves)
		if (attempt && v->phase == MOVE_COPYING && doc_is(v->record, "Attempt", attempt))
			return true;
	return false;
}

bool volume_is_kept(const struct migration *m, const char *name)
{
	return strs_has(flag_list(m->flags, "keep-volume"), name);
}

json_t *volume_request(const json_t *volume)
{
	return json_pack("{s:s,s:s,s:O*,s:o*}", "Name", doc_text(volume, "Name"), "Driver",
			 doc_text(volume, "Driver"), "DriverOpts", doc_at(volume, "Options"),
			 "Labels", json_deep_copy(doc_at(volume, "Labels")));
}

/* Starts tar in a helper. It needs CAP_SYS_ADMIN for the attributes named trusted.*. */
static int tar_start(struct daemon *d, const char *volume, bool writes, struct helper_stream *ret,
		     struct err *e)
{
	json_auto_t *config = NULL;

	if (helper_prepare(d, e) < 0)
		return e->code;
	config = json_pack("{s:s,s:[s,s,s],s:b,s:b}", "Image", d->helper, "Cmd", "/bin/sh", "-c",
			   writes ? UNPACK : PACK, "OpenStdin", writes, "StdinOnce", writes);
	doc_put(config, "HostConfig.NetworkMode", json_string("none"));
	doc_put(config, "HostConfig.LogConfig.Type", json_string("none"));
	doc_put(config, "HostConfig.CapAdd", json_pack("[s]", "SYS_ADMIN"));
	doc_put(config, "HostConfig.SecurityOpt", json_pack("[s]", "label=disable"));
	doc_put(config, "HostConfig.Mounts",
		json_pack("[{s:s,s:s,s:s,s:b,s:{s:b}}]", "Type", "volume", "Source", volume,
			  "Target", "/volume", "ReadOnly", !writes, "VolumeOptions", "NoCopy",
			  true));
	if (daemon_post(d, config, NULL, e, "/containers/create?name=%", HELPER) < 0 ||
	    helper_stream_open(ret, d,
			       writes ? "/containers/" HELPER
					"/attach?stream=1&stdout=1&stderr=1&stdin=1"
				      : "/containers/" HELPER "/attach?stream=1&stdout=1&stderr=1",
			       NULL, e) < 0)
		return e->code;
	return daemon_post(d, NULL, NULL, e, "/containers/%/start", HELPER);
}

/* tar only warns if it cannot set an attribute, so any message counts as a failure. */
static int tar_finish(struct daemon *d, const struct helper_stream *s, struct err *e)
{
	json_auto_t *result = NULL;

	if (s->errors.len)
		return err_set(e, -EREMOTEIO, "on %s: %s", d->kind, buf_text(&s->errors));
	if (daemon_post(d, NULL, &result, e, "/containers/%/wait", HELPER) < 0)
		return e->code;
	if (!doc_at(result, "StatusCode") || doc_int(result, "StatusCode"))
		return err_set(e, -EREMOTEIO, "the helper on %s exited with status %lld", d->kind,
			       doc_int(result, "StatusCode"));
	return daemon_delete(d, "/containers/%", HELPER, e);
}

/* Stops as soon as the receiver prints an error or exits, because it may no longer read. */
static int tar_feed(void *arg, const void *p, size_t n)
{
	const struct helper_stream *s = arg;
	struct pollfd peer = {.fd = s->fd, .events = POLLIN | POLLOUT};

	for (size_t sent = 0; sent < n;) {
		ssize_t more;

		if (poll(&peer, 1, (int)s->timeout_ms) <= 0 || peer.revents != POLLOUT)
			return -EPIPE;
		more = send(s->fd, (const char *)p + sent, n - sent, MSG_NOSIGNAL | MSG_DONTWAIT);
		if (more < 0 && errno != EAGAIN)
			return -errno;
		sent += more > 0 ? (size_t)more : 0;
	}
	return 0;
}

static int tar_ignore(void *arg, const void *p, size_t n)
{
	return 0;
}

static int volume_transfer(const struct host *h, const char *name, struct err *e)
{
	auto_helper_stream from = HELPER_STREAM;
	auto_helper_stream to = HELPER_STREAM;
	struct err reading = ERR_INIT;
	int rc;

	if (tar_start(h->peer->daemon, name, true, &to, e) < 0 ||
	    tar_start(h->daemon, name, false, &from, e) < 0)
		return e->code;
	rc = helper_stream_read(&from, tar_feed, &to, &reading);
	if (rc == 0)
		rc = tar_finish(h->daemon, &from, &reading);
	(void)shutdown(to.fd, SHUT_WR);
	/* After -EPIPE, the receiver knows the reason. */
	if ((rc == 0 || rc == -EPIPE) && (helper_stream_read(&to, tar_ignore, NULL, e) < 0 ||
					  tar_finish(h->peer->daemon, &to, e) < 0))
		return e->code;
	return rc < 0 ? err_set(e, rc, "%s", reading.msg) : 0;
}

static int volume_discard(struct migration *m, const struct host *to, const char *name,
			  struct err *e)
{
	if (!volume_is_partial(m, host_volume(to, name)) || volume_is_kept(m, name))
		return 0;
	return daemon_delete(to->daemon, "/volumes/%", name, e);
}

int volumes_discard(struct migration *m, const struct move *v, struct err *e)
{
	LIST_EACH (h, &m->shoal.hosts)
		STRS_EACH (name, &v->volumes)
			if (volume_discard(m, h, name, e) < 0)
				return err_wrap(e, "cannot remove the partial copy of volume %s",
						name);
	return 0;
}

static int volume_is_idle(struct daemon *d, const void *name, struct err *e)
{
	json_auto_t *users = NULL;

	if (daemon_list(d, "containers/json", "volume", name, &users, e) < 0)
		return e->code;
	if (json_array_size(users))
		return err_set(e, -EINPROGRESS, "container %.12s is still using it",
			       doc_text(json_array_get(users, 0), "Id"));
	return 0;
}

static int volume_copy(struct migration *m, const struct move *v, const struct host *h,
		       const char *name, struct err *e)
{
	const json_t *volume = host_volume(h, name), *present = host_volume(h->peer, name);
	bool data = volume_holds_data(volume);
	json_auto_t *request = NULL;

	if (!volume || volume_is_kept(m, name) || (!data && (present || !h->peer)))
		return 0;
	if (!h->peer || (present && !volume_is_partial(m, present)))
		return err_set(e, -EEXIST, "the volumes have changed since they were checked");
	report_step(m, "%s volume %s on %s", data ? "Copying" : "Declaring", name, h->peer->name);
	request = volume_request(volume);
	if (data)
		doc_label_put(request, COPY_LABEL, doc_text(v->record, "Attempt"));
	/* The write fails if another run has taken over, and may have completed this volume. */
	if (journal_write(m, e) < 0 || volume_discard(m, h->peer, name, e) < 0 ||
	    daemon_post(h->peer->daemon, request, NULL, e, "/volumes/create") < 0 ||
	    (data && daemon_wait(h->daemon, volume_is_idle, name, e) < 0))
		return e->code;
	return data ? volume_transfer(h, name, e) : 0;
}

int volumes_copy(struct migration *m, size_t group, struct err *e)
{
	struct strs copied = {0};
	int rc = survey_hosts(m, e);

	MOVES_EACH (v, m)
		STRS_EACH (name, &v->volumes) {
			if (v->group != group || v->phase != MOVE_COPYING ||
			    strs_has(&copied, name))
				continue;
			strs_add(&copied, name);
			LIST_EACH (h, &m->docker.hosts)
				if (rc == 0 && volume_copy(m, v, h, name, e) < 0)
					rc = err_wrap(e, "cannot copy volume %s from node %s", name,
						      h->name);
		}
	strs_done(&copied);
	return rc;
}
