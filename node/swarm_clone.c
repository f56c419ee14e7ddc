/*
 * Detecting copies of DATA_ROOT/swarm.
 *
 * The host ID is a digest of properties that a copy does not share with its original: the
 * directory's inode and birth time, the machine ID and the firmware UUID. node.json stores the host
 * ID with which the swarm last accepted the node.
 *
 * A copy never calls other nodes. A copied manager that has peers is "held": it does not vote,
 * because its log may lack writes that it acknowledged, and it rejoins as a new Raft member. A
 * moved data root looks like a copy, so held managers do start with their logs if all managers are
 * reachable and there is no quorum without them.
 */
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/frame.h"
#include "base/log.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

#define HOLD_CHECK_MS 1000
#define ID_BYTES_MAX 1024

/* Hashes `facts` to a non-zero number that has a fixed length and fits in a JSON integer. */
static uint64_t id_of(const struct buf *facts)
{
	uint8_t sum[SHA256_LEN];

	crypto_sha256(buf_text(facts), facts->len, sum);
	return le64_get(sum) >> 2 | 1ULL << 62;
}

/* Properties that the host lacks are skipped. */
struct stream_machine swarm_host_id_read(const char *dir)
{
	auto_buf host = BUF_INIT(ID_BYTES_MAX), boot = BUF_INIT(ID_BYTES_MAX);
	struct statx st = {0};

	(void)statx(AT_FDCWD, dir, 0, STATX_INO | STATX_BTIME, &st);
	(void)buf_add(&host, &st.stx_ino, sizeof st.stx_ino);
	if (st.stx_mask & STATX_BTIME) {
		(void)buf_add(&host, &st.stx_btime.tv_sec, sizeof st.stx_btime.tv_sec);
		(void)buf_add(&host, &st.stx_btime.tv_nsec, sizeof st.stx_btime.tv_nsec);
	}
	(void)file_read_at(AT_FDCWD, "/etc/machine-id", &host);
	(void)file_read_at(AT_FDCWD, "/sys/class/dmi/id/product_uuid", &host);
	(void)file_read_at(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &boot);
	return (struct stream_machine){.host = id_of(&host), .boot = id_of(&boot)};
}

static void host_store(struct swarm *s, uint64_t host)
{
	struct err e = ERR_INIT;

	s->state.host = host;
	if (swarm_state_update(s->dir, &s->state, &e) < 0)
		log_error("cannot save this node's host ID: %s", e.msg);
}

void swarm_clone_detect(struct swarm *s)
{
	s->machine = swarm_host_id_read(s->dir);
	/* Older releases stored no host ID, so only a missing address can reveal a copy. */
	if (!s->state.host && !s->damage.code) {
		s->dir_maybe_clone = !s->done && !swarm_address_is_here(s->state.data_addr);
		host_store(s, s->machine.host);
	}
	s->dir_is_clone = s->state.host && s->state.host != s->machine.host;
}

void swarm_clone_accepted(struct swarm *s)
{
	s->dir_maybe_clone = false;
	if (!s->dir_is_clone)
		return;
	log_info("%s was copied or moved; the swarm has accepted this host as node %s", s->dir,
		 s->state.node);
	s->dir_is_clone = false;
	host_store(s, s->machine.host);
}

/* ---- Held managers ---- */

bool swarm_clone_is_held(const struct swarm *s)
{
	return s->dir_is_clone && s->state.role == ROLE_MANAGER && s->state.managers.n > 1;
}

static bool quorum_needs_copies(const struct swarm *s, const struct survey_response *v, size_t n)
{
	size_t unheld = 0;

	for (size_t i = 0; i < n; i++) {
		const struct call_card *card = v[i].card;

		/* Our stored address may lead to nothing, to this node, or to the original. */
		if (strcmp(v[i].node, s->state.node) == 0) {
			if (card && !card->held)
				return false;
			continue;
		}
		if (!card || card->leader || card->removed ||
		    generation_compare(swarm_generation(s), &card->generation) != GENERATION_SAME)
			return false;
		unheld += !card->held;
	}
	return unheld <= s->state.managers.n / 2;
}

static void hold_surveyed(void *arg, const struct survey_response *v, size_t n)
{
	struct swarm *s = arg;

	if (!swarm_is_steady(s) || !swarm_clone_is_held(s))
		return;
	if (!quorum_needs_copies(s, v, n)) {
		world_timer_start(&s->world, &s->hold, HOLD_CHECK_MS);
		return;
	}
	swarm_clone_accepted(s);
	swarm_restart(s);
}

static void hold_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, hold);

	swarm_survey(&(struct survey){.swarm = s,
				      .hub = s->hub,
				      .managers = s->state.managers.v,
				      .n = s->state.managers.n,
				      .done = hold_surveyed,
				      .arg = s});
}

int swarm_clone_hold(struct swarm *s, struct err *e)
{
	if (!swarm_clone_is_held(s))
		return 0;
	s->hold.fire = hold_fire;
	world_timer_start(&s->world, &s->hold, HOLD_CHECK_MS);
	return err_set(
		e, -ESTALE,
		"this manager's directory was copied or moved, so its state may be outdated. This "
		"manager stays out of the quorum to prevent data loss, and resynchronises "
		"automatically once a majority of the other managers is running. If they are "
		"permanently lost, run `shoal swarm recover` on the manager with the latest state");
}
