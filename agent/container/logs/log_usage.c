/*
 * The disk usage of containers' logs. See agent/engine/engine_disk.h.
 */
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/container/logs/container_log.h"
#include "agent/engine/engine_disk.h"

size_t log_file_base_len(const char *name)
{
	const char *json = strstr(name, "-json.log");

	if (json)
		return (size_t)(json - name) + strlen("-json.log");
	return strncmp(name, "log-", strlen("log-")) == 0 ? strcspn(name, ".") : 0;
}

int64_t engine_log_size(const struct engine *engine, const char *container)
{
	auto_free char *path = container_data_dir(engine, container);
	DIR *dir = opendir(path);
	const struct dirent *entry;
	int64_t bytes = 0;
	struct stat st;

	if (!dir)
		return 0;
	while ((entry = readdir(dir)))
		if (log_file_base_len(entry->d_name) &&
		    fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0)
			bytes += MIN_OF(st.st_size, st.st_blocks * S_BLKSIZE); /* without holes */
	closedir(dir);
	return bytes;
}

struct log_usage engine_log_usage(const struct engine *engine)
{
	auto_free char *path = container_data_dir(engine, "");
	DIR *dir = opendir(path);
	const struct dirent *entry;
	struct log_usage ret = {0};

	if (!dir)
		return ret;
	while ((entry = readdir(dir))) {
		bool is_container = strlen(entry->d_name) == ID_HOST_LEN;
		int64_t bytes = is_container ? engine_log_size(engine, entry->d_name) : 0;

		ret.total += bytes;
		if (bytes > ret.largest) {
			ret.largest = bytes;
			memcpy(ret.largest_id, entry->d_name, sizeof ret.largest_id);
		}
	}
	closedir(dir);
	return ret;
}
