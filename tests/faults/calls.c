/*
 * The system calls that can fail on a working host. See calls.h.
 *
 * Calls that fail only through a programming error are left out, such as close() and sigaction().
 * So are mmap() and brk(), because Shoal aborts by design when a small allocation fails.
 */
#include "tests/faults/calls.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/xattr.h>

#include "base/mem.h"

#define CALL(name, error) [SYS_##name] = {#name, {error, false}}
#define WRITE(name, error) [SYS_##name] = {#name, {error, true}}

static const struct {
	const char *name;
	struct failure failure;
} calls[] = {
	CALL(openat, EMFILE),
	CALL(openat2, EMFILE),
	CALL(socket, EMFILE),
	CALL(socketpair, EMFILE),
	CALL(accept, EMFILE),
	CALL(accept4, EMFILE),
	CALL(pipe2, EMFILE),
	CALL(dup, EMFILE),
	CALL(fcntl, EMFILE),
	CALL(eventfd2, EMFILE),
	CALL(signalfd4, EMFILE),
	CALL(timerfd_create, EMFILE),
	CALL(epoll_create1, EMFILE),
	CALL(inotify_init1, EMFILE),
	CALL(memfd_create, EMFILE),
	CALL(pidfd_open, EMFILE),
	CALL(pidfd_getfd, EMFILE),
	CALL(open_tree, EMFILE),
	CALL(fsopen, EMFILE),
	CALL(fsmount, EMFILE),
	CALL(fspick, EMFILE),
	CALL(read, EIO),
	CALL(readv, EIO),
	CALL(pread64, EIO),
	CALL(preadv, EIO),
	CALL(getdents64, EIO),
	CALL(readlinkat, EIO),
	CALL(newfstatat, EIO),
	CALL(fstat, EIO),
	CALL(statx, EIO),
	CALL(statfs, EIO),
	CALL(fstatfs, EIO),
	CALL(faccessat, EIO),
	CALL(faccessat2, EIO),
	CALL(getxattr, EIO),
	CALL(lgetxattr, EIO),
	CALL(fgetxattr, EIO),
	CALL(listxattr, EIO),
	CALL(llistxattr, EIO),
	CALL(flistxattr, EIO),
	CALL(chdir, EIO),
	CALL(fchdir, EIO),
	WRITE(write, ENOSPC),
	WRITE(writev, ENOSPC),
	WRITE(pwrite64, ENOSPC),
	WRITE(pwritev, ENOSPC),
	WRITE(sendfile, ENOSPC),
	WRITE(splice, ENOSPC),
	WRITE(copy_file_range, ENOSPC),
	WRITE(fallocate, ENOSPC),
	WRITE(mkdirat, ENOSPC),
	WRITE(mknodat, ENOSPC),
	WRITE(linkat, ENOSPC),
	WRITE(symlinkat, ENOSPC),
	WRITE(renameat, ENOSPC),
	WRITE(renameat2, ENOSPC),
	WRITE(setxattr, ENOSPC),
	WRITE(lsetxattr, ENOSPC),
	WRITE(fsetxattr, ENOSPC),
	WRITE(ftruncate, EIO),
	WRITE(fsync, EIO),
	WRITE(fdatasync, EIO),
	WRITE(syncfs, EIO),
	WRITE(unlinkat, EIO),
	WRITE(fchmod, EIO),
	WRITE(fchmodat, EIO),
	WRITE(fchown, EIO),
	WRITE(fchownat, EIO),
	WRITE(utimensat, EIO),
	WRITE(removexattr, EIO),
	WRITE(lremovexattr, EIO),
	WRITE(fremovexattr, EIO),
	CALL(flock, ENOLCK),
	WRITE(sendto, ENOBUFS),
	WRITE(sendmsg, ENOBUFS),
	WRITE(sendmmsg, ENOBUFS),
	CALL(recvfrom, ENOBUFS),
	CALL(recvmsg, ENOBUFS),
	CALL(bind, ENOMEM),
	CALL(connect, ENOMEM),
	CALL(setsockopt, ENOMEM),
	CALL(listen, EADDRINUSE),
	CALL(epoll_ctl, ENOSPC),
	CALL(inotify_add_watch, ENOSPC),
	CALL(unshare, ENOSPC),
	WRITE(clone, EAGAIN),
	WRITE(clone3, EAGAIN),
	WRITE(io_submit, EAGAIN),
	CALL(io_setup, EAGAIN),
	WRITE(mount, ENOMEM),
	WRITE(umount2, ENOMEM),
	WRITE(move_mount, ENOMEM),
	CALL(execve, ENOMEM),
	CALL(execveat, ENOMEM),
	CALL(setns, ENOMEM),
	CALL(fsconfig, ENOMEM),
	CALL(mount_setattr, ENOMEM),
	CALL(pivot_root, ENOMEM),
	CALL(chroot, ENOMEM),
	CALL(seccomp, ENOMEM),
	CALL(bpf, ENOMEM),
	CALL(prctl, ENOMEM),
	CALL(capset, ENOMEM),
	CALL(setuid, ENOMEM),
	CALL(setgid, ENOMEM),
	CALL(setresuid, ENOMEM),
	CALL(setresgid, ENOMEM),
	CALL(setgroups, ENOMEM),
	CALL(mlock, ENOMEM),
	CALL(keyctl, EDQUOT),
	CALL(prlimit64, EPERM),
	CALL(sethostname, EPERM),
	CALL(setdomainname, EPERM),
	CALL(sched_setaffinity, EPERM),
#ifdef __x86_64__
	CALL(access, EIO),
	CALL(readlink, EIO),
	CALL(stat, EIO),
	CALL(lstat, EIO),
	WRITE(mkdir, ENOSPC),
	WRITE(link, ENOSPC),
	WRITE(symlink, ENOSPC),
	WRITE(rename, ENOSPC),
	WRITE(unlink, EIO),
	WRITE(rmdir, EIO),
	WRITE(chmod, EIO),
	WRITE(chown, EIO),
	WRITE(lchown, EIO),
#endif
};

const char *call_name(uint64_t number)
{
	return number < ARRAY_LEN(calls) ? calls[number].name : NULL;
}

/*
 * Returns the errno of a read or write, which depends on the descriptor. Pipes, eventfds and reads
 * from a connection fail only when the other end is closed.
 */
static int transfer_error(pid_t tid, int fd, bool writes)
{
	char path[64], protocol[32] = "";
	struct statfs fs;
	struct stat st;

	(void)snprintf(path, sizeof path, "/proc/%d/fd/%d", tid, fd);
	if (stat(path, &st) < 0 || statfs(path, &fs) < 0)
		return 0;
	if (S_ISSOCK(st.st_mode)) {
		(void)getxattr(path, "system.sockprotoname", protocol, sizeof protocol - 1);
		return writes || strcmp(protocol, "NETLINK") == 0 ? ENOBUFS : 0;
	}
	if (!S_ISREG(st.st_mode) || fs.f_type == ANON_INODE_FS_MAGIC)
		return 0;
	if (fs.f_blocks == 0) /* such as proc or cgroup */
		return ENOMEM;
	return writes ? ENOSPC : EIO;
}

/* Only a file system with storage can fail to report on an open file. */
static bool has_storage(pid_t tid, int fd)
{
	auto_free char *path = xasprintf("/proc/%d/fd/%d", tid, fd);
	struct statfs fs;

	return statfs(path, &fs) == 0 && fs.f_blocks > 0;
}

static bool prctl_confines(int option)
{
	return option == PR_CAPBSET_DROP || option == PR_CAP_AMBIENT || option == PR_SET_KEEPCAPS ||
	       option == PR_SET_SECUREBITS || option == PR_SET_SECCOMP ||
	       option == PR_SET_NO_NEW_PRIVS;
}

struct failure call_failure(pid_t tid, uint64_t number, const uint64_t args[6])
{
	const struct failure usual = calls[number].failure, none = {0};

	switch (number) {
	case SYS_read:
	case SYS_readv:
	case SYS_recvfrom:
	case SYS_recvmsg:
	case SYS_write:
	case SYS_writev:
		return (struct failure){transfer_error(tid, (int)args[0], usual.writes),
					usual.writes};
	case SYS_fstat:
	case SYS_fstatfs:
		return has_storage(tid, (int)args[0]) ? usual : none;
	case SYS_newfstatat:
		return !(args[3] & AT_EMPTY_PATH) || has_storage(tid, (int)args[0]) ? usual : none;
	case SYS_openat:
		return args[2] & O_CREAT ? (struct failure){ENOSPC, true} : usual;
	case SYS_fcntl:
		return (int)args[1] == F_DUPFD || (int)args[1] == F_DUPFD_CLOEXEC ? usual : none;
	case SYS_epoll_ctl:
		return (int)args[1] == EPOLL_CTL_ADD ? usual : none;
	case SYS_prctl:
		return prctl_confines((int)args[0]) ? usual : none;
	case SYS_prlimit64:
		return args[2] ? usual : none;
	default:
		return usual;
	}
}
