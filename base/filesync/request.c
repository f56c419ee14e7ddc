/*
 * The gRPC metadata that selects a directory and its files. See filesync.h.
 *
 * Metadata must be printable ASCII. If a value is not, all values of its key are percent-encoded,
 * and the key KEY-encoded says so.
 */
#include "base/filesync/filesync.h"

#include <string.h>

#include "base/http/http_url.h"
#include "base/parse.h"

#define KEY_MOUNT "dir-name"
#define KEY_FOLLOW "followpaths"
#define KEY_INCLUDE "include-patterns"
#define KEY_EXCLUDE "exclude-patterns"

void filesync_filter_done(struct filesync_filter *f)
{
	strs_done(&f->follow);
	strs_done(&f->include);
	strs_done(&f->exclude);
}

char *filesync_literal(const char *path)
{
	auto_buf ret = BUF_INIT(3 * strlen(path));

	for (const char *c = path; *c; c++) {
		/* A backslash would be a separator to a client on Windows. */
		if (strchr("*?[", *c) || (*c == '!' && c == path))
			(void)buf_addf(&ret, "[%c]", *c);
		else if (*c == '\\')
			(void)buf_adds(&ret, "\\\\");
		else
			(void)buf_addc(&ret, *c);
	}
	return buf_take(&ret);
}

/* HTTP/2 also forbids spaces at either end of a value. */
static bool needs_encoding(const char *value)
{
	for (const char *c = value; *c; c++)
		if ((unsigned char)*c < ' ' || (unsigned char)*c > '~' ||
		    (*c == ' ' && (c == value || !c[1])))
			return true;
	return false;
}

static void values_write(const char *key, const struct strs *values, struct strs *ret)
{
	auto_free char *marker = xasprintf("%s-encoded", key);
	bool encode = false;

	STRS_EACH (value, values)
		encode = encode || needs_encoding(value);
	STRS_EACH (value, values) {
		auto_buf encoded = BUF_INIT(3 * strlen(value));

		if (encode)
			(void)http_url_encode(&encoded, value);
		strs_add(ret, key);
		strs_add(ret, encode ? buf_text(&encoded) : value);
	}
	if (encode) {
		strs_add(ret, marker);
		strs_add(ret, "1");
	}
}

void filesync_request_write(const char *mount, const struct filesync_filter *f, struct strs *ret)
{
	values_write(KEY_MOUNT, &(struct strs){(char **)&mount, 1}, ret);
	if (!f)
		return;
	values_write(KEY_FOLLOW, &f->follow, ret);
	values_write(KEY_INCLUDE, &f->include, ret);
	values_write(KEY_EXCLUDE, &f->exclude, ret);
}

static bool values_read(struct grpc_call *call, const char *key, struct strs *ret)
{
	auto_free char *marker = xasprintf("%s-encoded", key);
	bool encoded = false;

	(void)bool_parse(str_or_empty(grpc_metadata(call, marker)), &encoded);
	grpc_metadata_all(call, key, ret);
	STRS_EACH (value, ret)
		if (encoded && http_url_decode(value, true) < 0)
			return false;
	return true;
}

int filesync_request_read(struct grpc_call *call, char **ret_mount, struct filesync_filter *ret,
			  struct err *e)
{
	CLEANUP(strs_done) struct strs mount = {0};
	struct filesync_filter f = {0};

	if (!values_read(call, KEY_MOUNT, &mount) || !values_read(call, KEY_FOLLOW, &f.follow) ||
	    !values_read(call, KEY_INCLUDE, &f.include) ||
	    !values_read(call, KEY_EXCLUDE, &f.exclude)) {
		filesync_filter_done(&f);
		return err_set(e, -EINVAL, "the request for files has an invalid percent-encoding");
	}
	*ret_mount = xstrdup(mount.n ? mount.v[0] : "");
	*ret = f;
	return 0;
}
