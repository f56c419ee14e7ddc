/*
 * Project quotas for local volumes. See volume_quota.h, and quotactl(2).
 */
#include "agent/volume/volume_quota.h"

#include <fcntl.h>
#include <linux/dqblk_xfs.h>
#include <linux/fs.h>
#include <linux/quota.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>

#include "base/mem.h"

/* Lower IDs are left to the administrator and to a dockerd on the same file system. */
#define PROJECT_FIRST 0x53000000u
#define QUOTA_BLOCK 512

/* An ID counts as free until a directory has it. */
static pthread_mutex_t project_lock = PTHREAD_MUTEX_INITIALIZER;

static int quota_control(int fd, unsigned command, uint32_t project, void *data)
{
	return syscall(SYS_quotactl_fd, fd, QCMD(command, PRJQUOTA), project, data) < 0 ? -errno
											: 0;
}

/* Gives the directory the first project ID that no file has. */
static int project_assign(int fd, struct fsxattr *attr)
{
	struct fs_disk_quota used;
	int rc;

	pthread_mutex_lock(&project_lock);
	attr->fsx_projid = PROJECT_FIRST;
	while ((rc = quota_control(fd, Q_XGETQUOTA, attr->fsx_projid, &used)) == 0 && used.d_icount)
		attr->fsx_projid++;
	attr->fsx_xflags |= FS_XFLAG_PROJINHERIT;
	if (rc == 0 || rc == -ENOENT)
		rc = ioctl(fd, FS_IOC_FSSETXATTR, attr) < 0 ? -errno : 0;
	pthread_mutex_unlock(&project_lock);
	return rc;
}

int volume_quota_set(const char *dir, uint64_t bytes, struct err *e)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct fs_quota_statv state = {.qs_version = FS_QSTATV_VERSION1};
	struct fs_disk_quota limit = {.d_version = FS_DQUOT_VERSION,
				      .d_flags = FS_PROJ_QUOTA,
				      .d_fieldmask = FS_DQ_BHARD | FS_DQ_BSOFT};
	struct fsxattr attr;
	int rc = 0;

	if (fd < 0)
		return err_sys(e, "cannot open %s", dir);
	if (quota_control(fd, Q_XGETQSTATV, 0, &state) < 0 || !(state.qs_flags & FS_QUOTA_PDQ_ENFD))
		return err_set(
			e, -EINVAL,
			"quota size requested but no quota support: the option size needs Linux "
			"5.14, and the data root on XFS or ext4 that is mounted with prjquota");
	if (ioctl(fd, FS_IOC_FSGETXATTR, &attr) < 0)
		return err_sys(e, "cannot read the project of %s", dir);
	if (attr.fsx_projid < PROJECT_FIRST)
		rc = project_assign(fd, &attr);
	limit.d_id = attr.fsx_projid;
	limit.d_blk_hardlimit = limit.d_blk_softlimit = (bytes + QUOTA_BLOCK - 1) / QUOTA_BLOCK;
	if (rc == 0)
		rc = quota_control(fd, Q_XSETQLIM, attr.fsx_projid, &limit);
	return rc < 0 ? err_code(e, rc, "cannot limit the size of %s", dir) : 0;
}
