/*
 * Creating files whose names, types and metadata are untrusted.
 *
 * Archives, layers, build contexts and copies all create their files here. A *target* is one name
 * in an open directory, which the caller gets from below.h or from its own rules for symbolic
 * links. Nothing here follows a link, or opens an existing file other than a directory. A new file
 * is accessible only to its creator until create_set_meta() has given it an owner and a mode.
 */
#pragma once

#include <sys/stat.h>

#include "base/err.h"
#include "base/fs/xattrs.h"

/* What differs between the users of this module. Zeroed, it suits any directory. */
struct create_rules {
	/* No other process can change the directory, so chmod() need not guard against a link. */
	bool private_dir;
	/* Selects the extended attributes that are set. NULL selects all. */
	bool (*xattr_allowed)(const char *name);
	/* Fail if capabilities cannot be set. Other unsupported attributes are dropped. */
	bool needs_capabilities;
	/* Fail if any attribute cannot be set, and remove the ACLs that a file has inherited. */
	bool exact_xattrs;
};

struct create_target {
	const struct create_rules *rules;
	int dir;
	const char *name;
	const char *path; /* for messages */
};

/* All pointers are borrowed. */
struct file_meta {
	mode_t mode; /* the type and the permissions */
	uid_t uid;   /* -1 leaves the owner or group unchanged */
	gid_t gid;
	struct timespec mtime; /* also becomes the access time */
	dev_t device;
	const char *link; /* the target of a symbolic link */
	const struct file_xattr *xattrs;
	size_t n_xattrs;
};

/* Returns the metadata of an existing file, without its link target and extended attributes. */
struct file_meta file_meta_of(const struct stat *st);

/* ---- Creating and replacing ---- */

/* What happens to a file that has the target's name. A directory never replaces a directory. */
enum create_replace {
	CREATE_EXCLUSIVE,    /* it stays, and the result is -EEXIST */
	CREATE_REPLACE_FILE, /* it is removed, but a directory gives -EISDIR */
	CREATE_REPLACE_TREE, /* it is removed, and a directory with all its content */
};

/*
 * Creates an empty file of the type in `m`. Returns a descriptor for writing if that is a regular
 * file, 0 for other types, or -errno. `*ret_old`, unless NULL, describes the file that had the
 * name; its mode is 0 if there was none.
 */
int create_entry(const struct create_target *t, const struct file_meta *m,
		 enum create_replace replace, struct stat *ret_old, struct err *e);
/* Creates a hard link to the file `from`, even if that is a symbolic link. */
int create_hard_link(const struct create_target *t, const struct create_target *from,
		     enum create_replace replace, struct err *e);
/* Frees the name for a file that is not a directory. `ret_old` is as above, but not NULL. */
int create_clear(const struct create_target *t, enum create_replace replace, struct stat *ret_old,
		 struct err *e);

/* Opens the target as a directory, for reading. Returns a descriptor or -errno. */
int create_open_dir(const struct create_target *t, struct err *e);
/*
 * Creates a missing parent directory with the owner and permissions in `m`. It keeps a setgid bit
 * that it inherits. Returns a descriptor or -errno.
 */
int create_parent(const struct create_target *t, const struct file_meta *m, struct err *e);

/* ---- Metadata ---- */

enum meta_part {
	META_OWNER = 1,
	META_XATTRS = 2,
	META_MODE = 4,
	META_TIME = 8,
	META_ALL = 15,
	/*
	 * The target is a new name for an existing file, of any type. An owner that is already
	 * right is not set again, which would clear the file's capabilities.
	 */
	META_HARD_LINK = 16,
};

/*
 * Applies the `parts` of `m` to `fd`, or to the target's name if `fd` is -1. The order is that of
 * the enum, because chown() clears setuid and capabilities, and an ACL changes the mode.
 */
int create_set_meta(const struct create_target *t, int fd, const struct file_meta *m,
		    unsigned parts, struct err *e);

/* ---- Content ---- */

struct content_copy {
	int in, out;
	bool share; /* try to share extents, which is not worth a system call for a small file */
	/* Called before each slice of `n` bytes, unless NULL. A negative result ends the copy. */
	int (*check)(void *arg, int out, size_t n);
	void *arg;
};

/* Appends `n` bytes from the offset `at`. Returns 0, -ENODATA if the input ends, or -errno. */
int content_copy_range(const struct content_copy *c, off_t at, uint64_t n);
/* Copies the file that `st` describes to an empty one, and keeps its holes. Returns as above. */
int content_copy_file(const struct content_copy *c, const struct stat *st);
