/*
 * The exact modification times of a built layer's files. See times.h.
 */
#include "runtime/image/layer/times.h"

#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "runtime/image/layer/merged.h"
#include "runtime/image/layer/tree_impl.h"

static int list_open(int layer_dir, int flags, struct times_list *ret, struct err *e)
{
	auto_close int fd = openat(layer_dir, TIMES_NAME, flags | O_CLOEXEC, 0600);

	*ret = (struct times_list){.file = fd < 0 ? NULL : fdopen(fd, flags & O_CREAT ? "w" : "r")};
	if (!ret->file)
		return err_sys(e, "cannot open the layer's list of times");
	(void)TAKE_FD(fd);
	return 0;
}

void times_close(struct times_list *list)
{
	if (list->file)
		(void)fclose(list->file);
	free(list->line);
	*list = (struct times_list){0};
}

/* ---- Writing and reading ---- */

int times_create(int layer_dir, struct times_list *ret, struct err *e)
{
	return list_open(layer_dir, O_WRONLY | O_CREAT | O_EXCL, ret, e);
}

void times_add(struct times_list *list, const struct times_entry *entry)
{
	(void)fprintf(list->file, "%c %lld %ld %lld %s%c", entry->is_dir ? 'd' : 'f',
		      (long long)entry->exact.tv_sec, entry->exact.tv_nsec, (long long)entry->tar_s,
		      entry->path, '\0');
}

int times_finish(struct times_list *list, struct err *e)
{
	int rc = fflush(list->file) != 0 ? -errno : ferror(list->file) ? -EIO : 0;

	return rc < 0 ? err_code(e, rc, "cannot write the layer's list of times") : 0;
}

int times_open(int layer_dir, struct times_list *ret, struct err *e)
{
	int rc = list_open(layer_dir, O_RDONLY, ret, e);

	return rc < 0 ? rc : times_advance(ret, e);
}

int times_advance(struct times_list *list, struct err *e)
{
	ssize_t n = getdelim(&list->line, &list->line_size, '\0', list->file);
	char *at = list->line;

	list->next = (struct times_entry){0};
	if (n < 0)
		return feof(list->file) ? 0 : err_sys(e, "cannot read the layer's list of times");
	if (n > 1) {
		list->next.is_dir = *at++ == 'd';
		list->next.exact.tv_sec = strtoll(at, &at, 10);
		list->next.exact.tv_nsec = strtol(at, &at, 10);
		list->next.tar_s = strtoll(at, &at, 10);
	}
	if (*at != ' ' || list->line[n - 1] != '\0')
		return err_set(
			e, -EUCLEAN,
			"the layer's list of times is damaged; run `shoal builder prune --all`");
	list->next.path = at + 1;
	return 0;
}

/* ---- Setting times ---- */

int times_apply_tar(int layer_dir, struct cancel *cancel, struct err *e)
{
	auto_close int root = openat(layer_dir, "diff", O_PATH | O_DIRECTORY | O_CLOEXEC);
	auto_times list = {0};
	int rc = root < 0 ? err_sys(e, "cannot open the layer's directory")
			  : times_open(layer_dir, &list, e);

	while (rc == 0 && list.next.path) {
		/* Each parent in the path is a directory in this layer, and layers never change. */
		const struct create_target t = {&tree_rules, root, list.next.path, list.next.path};

		rc = create_set_meta(&t, -1, &(struct file_meta){.mtime.tv_sec = list.next.tar_s},
				     META_TIME, e);
		if (rc == 0)
			rc = cancel_check(cancel, e);
		if (rc == 0)
			rc = times_advance(&list, e);
	}
	return rc;
}

int times_restore_dirs(int layer_dir, int upper, struct err *e)
{
	auto_times list = {0};
	int rc = times_open(layer_dir, &list, e);

	for (; rc == 0 && list.next.path; rc = times_advance(&list, e)) {
		const struct times_entry *entry = &list.next;
		auto_close int dir =
			entry->is_dir ? open_below(upper, entry->path, O_RDONLY | O_DIRECTORY) : -1;
		struct stat st;

		if (dir < 0 || fstat(dir, &st) < 0 || st.st_mtim.tv_sec != entry->tar_s ||
		    st.st_mtim.tv_nsec != 0)
			continue;
		rc = tree_set_meta(dir, entry->path, &(struct file_meta){.mtime = entry->exact},
				   META_TIME, e);
		if (rc < 0)
			return rc;
	}
	return rc;
}

/* ---- Listing the files of one second ---- */

struct matching {
	struct times_list *list;
	struct times_entry entry;
	int root;
	struct buf path;
	bool found;
};

/* The depth of a layer is limited, and so is that of the recursion. */
static int matching_walk(struct matching *m, struct err *e)
{
	const struct merged_view view = {.n = 1};
	size_t path_len = m->path.len;
	struct merged_names names;
	int rc = merged_read(&m->root, &view, buf_text(&m->path), false, &names, NULL, e);

	for (size_t i = 0; rc == 0 && i < names.n; i++) {
		struct stat st;

		(void)buf_addf(&m->path, "%s%s", path_len ? "/" : "", names.v[i].name);
		m->entry.path = buf_text(&m->path);
		if (names.v[i].below) {
			rc = matching_walk(m, e);
		} else if (fstatat(m->root, m->entry.path, &st, AT_SYMLINK_NOFOLLOW) < 0) {
			rc = err_sys(e, "cannot stat /%s", m->entry.path);
		} else if (S_ISREG(st.st_mode) && st.st_mtim.tv_sec == m->entry.tar_s &&
			   st.st_mtim.tv_nsec == 0) {
			times_add(m->list, &m->entry);
			m->found = true;
		}
		buf_cut(&m->path, path_len);
	}
	merged_names_done(&names);
	return rc;
}

int times_add_matching(struct times_list *list, int root, time_t tar_s, struct timespec exact,
		       struct err *e)
{
	struct matching m = {.list = list,
			     .entry = {.exact = exact, .tar_s = tar_s},
			     .root = root,
			     .path = BUF_INIT(PATH_MAX + NAME_MAX + 1)};
	int rc = matching_walk(&m, e);

	buf_done(&m.path);
	return rc < 0 ? rc : m.found;
}
