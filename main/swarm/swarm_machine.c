/*
 * Identifies the machine that a node runs on, in order to notice copies of DATA_ROOT/swarm.
 *
 * The host ID is a digest of things that a copy does not share with its original: the directory's
 * inode and birth time, the machine ID, and the firmware's UUID. node.json keeps the ID with which
 * the swarm last accepted the node. A copy runs like the original, but calls no other node. The ID
 * also changes when a data root is moved, and is then stored again at the next session.
 */
#include <fcntl.h>
#include <sys/stat.h>

#include "base/crypt/crypto.h"
#include "base/file.h"
#include "base/frame.h"
#include "base/log.h"
#include "base/mem.h"
#include "main/swarm/swarm_impl.h"

#define ID_BYTES_MAX 1024
#define HOST_OTHER 1 /* Stands for a machine whose ID is unknown; no real ID is this small. */

/* Returns a number of fixed length that is never 0 and fits into JSON's integers. */
static uint64_t id_of(const struct buf *facts)
{
	uint8_t sum[SHA256_LEN];

	crypto_sha256(buf_text(facts), facts->len, sum);
	return le64_get(sum) >> 2 | 1ULL << 62;
}

/* Whatever a host lacks is left out. */
struct stream_machine swarm_machine_read(const char *dir)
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
		log_error("cannot save which machine this node runs on: %s", e.msg);
}

void swarm_machine_identify(struct swarm *s)
{
	s->machine = swarm_machine_read(s->dir);
	/* Earlier releases stored no ID; then only the address can show that this is a copy. */
	if (!s->state.host && !s->damage.code)
		host_store(s, s->done || swarm_address_is_here(s->state.data_addr) ? s->machine.host
										   : HOST_OTHER);
	s->copied = s->state.host && s->state.host != s->machine.host;
}

void swarm_machine_accepted(struct swarm *s)
{
	if (!s->copied)
		return;
	log_info("%s was copied or moved; the swarm has accepted this machine as node %s", s->dir,
		 s->state.node);
	s->copied = false;
	host_store(s, s->machine.host);
}
