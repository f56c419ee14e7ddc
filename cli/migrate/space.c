/*
 * The sizes of what a migration copies, and the free space for it.
 *
 * Probe containers measure both. `GET /system/df` would count the holes of sparse files and walk
 * unrelated volumes, and a node's usage report is about its data root, which need not hold the
 * volumes.
 */
#include "base/limits/daemon.h"
#include "cli/migrate/helper.h"
#include "cli/migrate/migrate.h"
#include "cli/text.h"

/* The services still run, so files may disappear while du counts. */
#define USED_BYTES "du --summarize --block-size 1 /volume 2>/dev/null; true"
#define FREE_BYTES "echo $(($(stat --file-system --format '%a * %S' /volume)))"
#define ALL_GROUPS SIZE_MAX

json_int_t volume_size(const struct host *h, const char *name)
{
	return json_integer_value(json_object_get(h->sizes, name));
}

static int probe_number(const struct helper_script *script, json_t *ret, struct err *e)
{
	auto_buf output = BUF_INIT(TEXT_SHORT);
	char *end;

	if (helper_run(script, &output, e) < 0)
		return e->code;
	(void)json_integer_set(ret, strtoll(buf_text(&output), &end, 10));
	return end == buf_text(&output) ? err_set(e, -EBADMSG, "the probe printed no number") : 0;
}

/* Runs a script on each volume that is a key of `numbers`, and stores its output as the value. */
static int probe_volumes(const struct host *h, const char *text, json_t *numbers, struct err *e)
{
	struct helper_script script = {.daemon = h->daemon, .name = PROBE, .text = text};
	struct err ignored = ERR_INIT;
	const char *name;
	json_t *number;
	int rc = probes_remove(h->daemon, e) < 0 ? e->code : helper_install(h->daemon, PROBE, e);

	json_object_foreach (numbers, name, number) {
		script.volume = volume_source(h, name);
		rc = rc < 0 ? rc : probe_number(&script, number, e);
	}
	if (probes_remove(h->daemon, rc < 0 ? &ignored : e) < 0 || rc < 0)
		return err_wrap(e,
				"cannot measure the space on %s's node %s (see --skip-space-check)",
				h->daemon->kind, h->name);
	return 0;
}

static int volumes_measure(struct migration *m, struct host *h, struct err *e)
{
	const char *name;
	json_t *size;

	h->sizes = json_object();
	MOVES_EACH (v, m)
		STRS_EACH (volume, &v->volumes)
			if (v->phase <= MOVE_COPYING && volume_holds_data(host_volume(h, volume)) &&
			    !volume_is_kept(m, volume))
				json_object_set_new(h->sizes, volume, json_integer(0));
	if (json_object_size(h->sizes) && probe_volumes(h, USED_BYTES, h->sizes, e) < 0)
		return e->code;
	json_object_foreach (h->sizes, name, size) {
		char text[TEXT_SHORT];

		size_human((double)json_integer_value(size), 3, text);
		report_step(m, "Volume %s on %s has %s", name, h->name, text);
	}
	return 0;
}

/* Leaves out the volumes that an interrupted run has created, because they have their space. */
static double volumes_total(const struct migration *m, const struct host *h, size_t group)
{
	const char *name;
	json_t *size;
	double total = 0;

	json_object_foreach (h->sizes, name, size) {
		bool wanted = false;

		MOVES_EACH (v, m)
			wanted |= (group == ALL_GROUPS || v->group == group) &&
				  strs_has(&v->volumes, name);
		if (wanted && !host_volume(h->peer, name))
			total += (double)json_integer_value(size);
	}
	return total;
}

/* Returns 1 with a message if the group's volumes on Docker's host `h` do not fit on its peer. */
static int volumes_fit(struct migration *m, const struct host *h, size_t group, struct err *e)
{
	json_auto_t *available = json_pack("{s:i}", PROBE, 0);
	double total = volumes_total(m, h, group);
	char needs[TEXT_SHORT], has[TEXT_SHORT];

	if (total <= 0)
		return 0;
	if (probe_volumes(h->peer, FREE_BYTES, available, e) < 0)
		return e->code;
	size_human(total, 3, needs);
	size_human((double)doc_int(available, PROBE), 3, has);
	if (total + LIMIT_BULK_SPARES > (double)doc_int(available, PROBE)) {
		(void)err_set(e, -ENOSPC,
			      "Shoal's node %s needs %s for volumes and a reserve of %uMiB, but "
			      "has %s free; free some space, or pass --skip-space-check if its "
			      "file system compresses",
			      h->peer->name, needs, LIMIT_BULK_SPARES >> 20, has);
		return 1;
	}
	if (group == ALL_GROUPS)
		report_step(m, "Node %s needs %s for volumes, and has %s free", h->peer->name,
			    needs, has);
	return 0;
}

/* Images may share layers, so their total is only an upper bound, and no reason to refuse. */
static int images_measure(struct migration *m, const struct host *to, struct err *e)
{
	json_auto_t *image = NULL, *seen = json_object();
	char text[TEXT_SHORT];
	double total = 0;

	MOVES_EACH (v, m) {
		struct host *from;

		if (image_locate_missing(m, v, to, &from, &image, e) < 0)
			return e->code;
		if (!from || json_object_get(seen, doc_text(image, "Id")))
			continue;
		json_object_set_new(seen, doc_text(image, "Id"), json_true());
		total += (double)doc_int(image, "Size");
	}
	size_human(total, 3, text);
	if (total > 0)
		report_step(m, "Node %s needs up to %s for images", to->name, text);
	return 0;
}

int check_space(struct migration *m, struct err *e)
{
	if (flag_true(m->flags, "skip-space-check"))
		return 0;
	LIST_EACH (h, &m->docker.hosts) {
		int rc;

		if (!h->daemon || !h->peer || !h->peer->daemon || !helper_fits(h->daemon) ||
		    !helper_fits(h->peer->daemon))
			continue; /* other checks refuse its volumes */
		rc = volumes_measure(m, h, e) < 0 ? e->code : volumes_fit(m, h, ALL_GROUPS, e);
		if (rc < 0)
			return rc;
		if (rc > 0)
			report_refused(m, "%s", e->msg);
	}
	LIST_EACH (to, &m->shoal.hosts)
		if (to->daemon && images_measure(m, to, e) < 0)
			return e->code;
	return 0;
}

int space_confirm(struct migration *m, size_t group, struct err *e)
{
	LIST_EACH (h, &m->docker.hosts)
		if (volumes_fit(m, h, group, e) != 0)
			return e->code;
	return 0;
}
