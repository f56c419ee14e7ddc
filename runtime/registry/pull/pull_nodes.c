/*
 * Pulling a task's image from other nodes. See supply.h.
 */
#include "base/limits/swarm/share.h"
#include "runtime/registry/pull/pull_impl.h"

/*
 * Pulls an offered image. Returns 0, -errno, SUPPLY_REGISTRY, or -EAGAIN if another offer may
 * succeed. That is the case if a node sent corrupt data, if the remaining nodes store the layers in
 * another form, or if a download was shared with a pull that has ended.
 */
static int offer_pull(struct pull *p, const struct pending_image *b, struct err *e)
{
	int rc;

	p->failed[0] = '\0';
	rc = pull_image(p, b, e);
	if (rc == 0 || rc == -ECANCELED || rc == -ENOSPC)
		return rc;
	if (rc == -EBADMSG && p->supply->report_corrupt(p->supply, p->failed, e))
		return -EAGAIN;
	return ++p->offers < LIMIT_SHARE_OFFERS ? -EAGAIN : SUPPLY_REGISTRY;
}

int pull_from_nodes(struct pull *p, const char *tag, struct err *e)
{
	struct pending_image b = {.tag = tag, .digest = p->ref.digest, .supply = p->supply};
	char digest[DIGEST_TEXT_LEN + 1];
	struct err unlisted = ERR_INIT;
	int rc;

	do {
		rc = p->supply->offer(p->supply, &p->cancel, &b.offer, e);
		if (rc == SUPPLY_GIVEN) {
			rc = offer_pull(p, &b, e);
			table_done(&image_offer_table, &b.offer);
		} else if (rc == SUPPLY_RESOLVE) {
			int known = manifest_digest(&p->repo, p->conn, tag, digest, &unlisted);

			/* the tag exists, but offers cannot be verified without a digest */
			if (known == 0)
				return SUPPLY_REGISTRY;
			if (known == -EDQUOT || known == -EREMOTEIO) /* the tag may exist */
				return err_set(e, known, "%s", unlisted.msg);
			b.digest = known > 0 ? digest : NULL;
			p->supply->resolved(p->supply, b.digest);
		}
	} while (rc == -EAGAIN || rc == SUPPLY_RESOLVE);
	if (rc != SUPPLY_REGISTRY)
		return rc;
	*e = b.digest ? ERR_INIT : unlisted; /* the registry would repeat this error */
	return e->code ? e->code : rc;
}
