/*
 * Copying volumes.
 *
 * A helper container on Docker's host packs the volume, which it mounts read-only, and one on the
 * peer unpacks it and syncs it to disk. The archive streams through this process. A volume whose
 * data is on a device, on a server or with a plugin is only declared.
 *
 * The *fingerprint* of a volume is a hash of the names, sizes and ctimes of its files. The journal
 * has those of both sides for each large volume that is complete. A resumed run keeps the copy only
 * if they still match, because anything may have written to either volume in the meantime.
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
#define FINGERPRINT \
	"du --all --bytes --time=ctime --time-style=full-iso /volume | b2sum --length 64"
#define FINGERPRINTS_MAX 128 /* bytes of that output for two volumes */
/* A smaller volume is copied again faster than its fingerprints are taken. */
#define FINGERPRINT_FROM_BYTES (64 << 20)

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

struct tar_receiver {
	const struct helper_stream *stream;
	struct copy_progress progress;
};

/* Stops as soon as the receiver prints an error or exits, because it may no longer read. */
static int tar_feed(void *arg, const void *p, size_t n)
{
	struct tar_receiver *r = arg;
	const struct helper_stream *s = r->stream;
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
	copy_progress_add(&r->progress, n);
	return 0;
}

static int tar_ignore(void *arg, const void *p, size_t n)
{
	return 0;
}

static int volume_transfer(struct migration *m, const struct host *h, const char *name,
			   struct err *e)
{
	const struct helper_script pack = {h->daemon, HELPER, volume_source(h, name), PACK, false};
	const struct helper_script unpack = {h->peer->daemon, HELPER, name, UNPACK, true};
	auto_helper_stream from = HELPER_STREAM;
	auto_helper_stream to = HELPER_STREAM;
	struct tar_receiver receiver = {&to, copy_progress_start(m, volume_size(h, name))};
	struct err reading = ERR_INIT;
	int rc;

	if (helper_start(&unpack, &to, e) < 0 || helper_start(&pack, &from, e) < 0)
		return e->code;
	rc = helper_stream_read(&from, tar_feed, &receiver, &reading);
	copy_progress_end(&receiver.progress);
	if (rc == 0)
		rc = helper_finish(&pack, &from, &reading);
	(void)shutdown(to.fd, SHUT_WR);
	/* After -EPIPE, the receiver knows the reason. */
	if ((rc == 0 || rc == -EPIPE) && (helper_stream_read(&to, tar_ignore, NULL, e) < 0 ||
					  helper_finish(&unpack, &to, e) < 0))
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

static int fingerprint_append(const struct host *h, const char *name, struct buf *ret,
			      struct err *e)
{
	const struct helper_script script = {h->daemon, HELPER, volume_source(h, name), FINGERPRINT,
					     false};

	return helper_run(&script, ret, e);
}

static int volume_data_copy(struct migration *m, const struct move *v, const struct host *h,
			    const char *name, struct err *e)
{
	json_auto_t *request = volume_request(host_volume(h, name));
	auto_free char *key = xasprintf("%s/%s", h->id, name);
	const char *recorded = json_string_value(json_object_get(doc_at(v->record, "Copies"), key));
	bool large = recorded || volume_size(h, name) >= FINGERPRINT_FROM_BYTES;
	auto_buf prints = BUF_INIT(FINGERPRINTS_MAX);
	int unchanged;

	if (daemon_wait(h->daemon, volume_is_idle, volume_source(h, name), e) < 0)
		return e->code;
	unchanged = unnamed_is_unchanged(h, name, e); /* a copy would count as data */
	if (unchanged)
		return MIN_OF(unchanged, 0);
	if (large && fingerprint_append(h, name, &prints, e) < 0)
		return e->code;
	if (recorded && host_volume(h->peer, name)) {
		size_t source_len = prints.len;

		if (fingerprint_append(h->peer, name, &prints, e) < 0)
			return e->code;
		if (strcmp(buf_text(&prints), recorded) == 0) {
			report_step(m, "Keeping the finished copy of volume %s on %s", name,
				    h->peer->name);
			return 0;
		}
		buf_cut(&prints, source_len);
	}
	report_step(m, "Copying volume %s on %s", name, h->peer->name);
	doc_label_put(request, COPY_LABEL, doc_text(v->record, "Attempt"));
	/* The write fails if another run has taken over, and may have completed this volume. */
	if (journal_write(m, e) < 0 || volume_discard(m, h->peer, name, e) < 0 ||
	    daemon_post(h->peer->daemon, request, NULL, e, "/volumes/create") < 0 ||
	    volume_transfer(m, h, name, e) < 0)
		return e->code;
	if (!large)
		return 0;
	if (fingerprint_append(h->peer, name, &prints, e) < 0)
		return e->code;
	if (!doc_at(v->record, "Copies"))
		doc_put(v->record, "Copies", json_object());
	json_object_set_new(doc_at(v->record, "Copies"), key, json_string(buf_text(&prints)));
	return journal_write(m, e);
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
	if (data)
		return volume_data_copy(m, v, h, name, e);
	report_step(m, "Declaring volume %s on %s", name, h->peer->name);
	request = volume_request(volume);
	return daemon_post(h->peer->daemon, request, NULL, e, "/volumes/create");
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
