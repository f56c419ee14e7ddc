/*
 * Extracting an uploaded archive into a container. See container_copy.h.
 *
 * The upload is parsed in place, so the content of an uncompressed archive goes from the
 * receive buffer straight to its file.
 */
#include <endian.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>

#include "agent/container/files/container_copy.h"
#include "agent/container/mounts/container_view.h"
#include "base/tar/tar_extract.h"
#include "base/tar/tar_pack.h"
#include "base/tar/tar_reader.h"
#include "runtime/container/root/path.h"
#include "runtime/container/userns.h"
#include "runtime/image/layer/blob.h"
#include "runtime/image/layer/tree_impl.h"

#define BLOCK (256u << 10)

struct extraction {
	const struct copy_upload *u;
	char *dir; /* the destination, relative to the root */
	struct blob *blob;
	struct tar_reader *tar;
	struct tar_extract *x;
	uint64_t written; /* the offset in the current file */
	struct err *e;
};

static int extraction_open_dir(void *arg, const char *path, bool create)
{
	const struct extraction *t = arg;
	auto_free char *whole = xasprintf("%s/%s", t->dir, path);
	auto_close int fd = path_open(t->u->root, whole, O_PATH | O_DIRECTORY, 0);

	if (fd == -ENOENT && create)
		fd = path_make_dir(t->u->root, whole, 0);
	return fd >= 0 && tar_is_kernel_fs(fd) ? -EPERM : TAKE_FD(fd);
}

/* Ends each block at a multiple of BLOCK in the file, so that the kernel can use large pages. */
static ssize_t extraction_read(void *arg, void *p, size_t n, struct err *e)
{
	const struct extraction *t = arg;

	if (t->blob && blob_compression(t->blob) == TAR_PLAIN)
		n = MIN_OF(n, BLOCK - t->written % BLOCK);
	return t->u->peer->read(t->u->peer_arg, p, n, e);
}

/* A little compressed input can expand for a long time. */
static int extraction_on_block(void *arg, const void *p, size_t n, int64_t offset, struct err *e)
{
	struct extraction *t = arg;

	t->written = (uint64_t)offset + n;
	return container_view_check(t->u->view, e);
}

/* ---- IDs in extended attributes. One without a mapping becomes -1, which the kernel refuses. ----
 */

static uint32_t xattr_id_shift(const struct id_map *map, uint32_t little_endian)
{
	return htole32((uint32_t)id_map_to_host(map, le32toh(little_endian)));
}

/* Makes `x` refer to a copy of its value with the host's IDs. The caller frees the result. */
static char *xattr_shift(const struct id_maps *maps, struct file_xattr *x)
{
	void *value = xcalloc(1, x->n + sizeof(struct vfs_ns_cap_data));

	x->value = x->n ? memcpy(value, x->value, x->n) : value;
	if (strcmp(x->name, XATTR_CAPABILITY) == 0 &&
	    (x->n == XATTR_CAPS_SZ_2 || x->n == XATTR_CAPS_SZ_3)) {
		struct vfs_ns_cap_data *caps = value;

		caps->magic_etc = htole32(VFS_CAP_REVISION_3 |
					  (le32toh(caps->magic_etc) & VFS_CAP_FLAGS_MASK));
		caps->rootid = xattr_id_shift(&maps->uids, caps->rootid);
		x->n = XATTR_CAPS_SZ_3;
	} else if (strncmp(x->name, "system.posix_acl_", strlen("system.posix_acl_")) == 0) {
		struct posix_acl_xattr_entry *v =
			(void *)((struct posix_acl_xattr_header *)value + 1);

		for (size_t i = 0; i < x->n / sizeof *v; i++)
			v[i].e_id = xattr_id_shift(le16toh(v[i].e_tag) == ACL_GROUP ? &maps->gids
										    : &maps->uids,
						   v[i].e_id);
	}
	return value;
}

/* ---- Members ---- */

static int extraction_member(struct extraction *t, struct tar_member m)
{
	CLEANUP(strs_done) struct strs values = {0};
	auto_free struct file_xattr *xattrs = NULL;
	int fd = -1, rc = container_view_check(t->u->view, t->e);

	if (t->u->uid >= 0) {
		m.uid = t->u->uid;
		m.gid = t->u->gid;
	}
	if (t->u->userns && m.n_xattrs) {
		m.xattrs = xattrs = xmemdup(m.xattrs, m.n_xattrs * sizeof *xattrs);
		for (size_t i = 0; i < m.n_xattrs; i++)
			*LIST_ADD(&values) = xattr_shift(t->u->userns, &xattrs[i]);
	}
	if (rc == 0)
		rc = id_maps_shift(t->u->userns, m.name, &m.uid, &m.gid, t->e);
	if (rc == 0)
		rc = tar_extract_member(t->x, &m, &fd, t->e);
	if (rc == 0 && fd >= 0)
		rc = tar_extract_content(t->x, &m, t->tar, t->e);
	t->written = 0;
	return rc;
}

static int extraction_run(struct extraction *t)
{
	const struct blob_source from = {.read = extraction_read, .arg = t};
	auto_free char *block = NULL;
	const struct tar_member *m;
	int rc = blob_open(&from, &t->blob, t->e);
	ssize_t n;

	t->tar = tar_reader_new(blob_tar_input, t->blob);
	while (rc == 0 && (rc = tar_reader_next(t->tar, &m, t->e)) > 0)
		rc = extraction_member(t, *m);
	if (rc == 0)
		rc = tar_extract_finish(t->x, t->e);
	if (rc < 0)
		return rc;
	/* Read the padding after the end marker, which the client may still be sending. */
	block = xmalloc(BLOCK);
	while ((n = extraction_read(t, block, BLOCK, t->e)) > 0)
		;
	return (int)n;
}

int copy_upload_run(const struct copy_upload *u, struct err *e)
{
	auto_free char *dir = copy_path_clean(u->path);
	struct extraction t = {.u = u, .dir = dir, .e = e};
	const struct tar_extract_options options = {.open_dir = extraction_open_dir,
						    .on_block = extraction_on_block,
						    .arg = &t,
						    .xattr_allowed = tree_xattr_allowed,
						    .keep_kinds = u->keep_kinds,
						    .owners = true};
	int rc;

	t.x = tar_extract_new(&options);
	rc = u->userns
		     ? userns_set_fs_ids(u->userns->uids.v[0].start, u->userns->gids.v[0].start, e)
		     : 0;
	if (rc == 0)
		rc = extraction_run(&t);
	tar_extract_free(t.x);
	if (u->userns)
		userns_reset_fs_ids();
	tar_reader_free(t.tar);
	blob_close(t.blob);
	/* Keep -ENOENT for a missing container or destination, as clients expect. */
	if (rc == -ENOENT)
		rc = e->code = -EINVAL;
	return rc == -EROFS ? e->code = -EPERM : rc;
}
