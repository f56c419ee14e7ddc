/*
 * The table of log drivers and their options. See log_driver.h.
 *
 * The options follow moby's loggers.
 */
#include "model/value/log_driver.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits/engine.h"
#include "base/mem.h"
#include "base/parse.h"

static int read_max_size(const char *value, struct log_options *ret, struct err *e)
{
	if (strcmp(value, "-1") == 0)
		return 0;
	return size_parse(value, SIZE_DECIMAL, &ret->max_size) == 0
		       ? 0
		       : err_set(e, -EINVAL, "invalid log option max-size: %.64s", value);
}

static int read_max_file(const char *value, struct log_options *ret, struct err *e)
{
	char *end;

	ret->max_file = strtoll(value, &end, 10);
	if (*end || ret->max_file < 1 || ret->max_file > LIMIT_LOG_FILES)
		return err_set(e, -EINVAL, "max-file must be from 1 to %d, not %.64s",
			       LIMIT_LOG_FILES, value);
	return 0;
}

static int read_compress(const char *value, struct log_options *ret, struct err *e)
{
	if (bool_parse(value, &ret->compress) == 0)
		return 0;
	return err_set(e, -EINVAL, "the log option compress must be true or false, not %.64s",
		       value);
}

/* The mode has no effect, because a separate process writes the log to a file. */
static int read_mode(const char *value, struct log_options *ret, struct err *e)
{
	(void)ret;
	if (!*value || strcmp(value, "blocking") == 0 || strcmp(value, "non-blocking") == 0)
		return 0;
	return err_set(e, -EINVAL,
		       "invalid logging mode: %.64s; it must be blocking or non-blocking", value);
}

static int read_buffer(const char *value, struct log_options *ret, struct err *e)
{
	int64_t bytes;

	(void)ret;
	return size_parse(value, SIZE_DECIMAL, &bytes) == 0
		       ? 0
		       : err_set(e, -EINVAL, "invalid log option max-buffer-size: %.64s", value);
}

static int read_text(const char *value, struct log_options *ret, struct err *e)
{
	(void)value;
	(void)ret;
	(void)e;
	return 0;
}

static int log_read_one(const char *key, const char *value, struct log_options *ret, struct err *e)
{
	static const struct {
		const char *key;
		int (*read)(const char *value, struct log_options *ret, struct err *e);
	} all[] = {{"max-size", read_max_size},
		   {"max-file", read_max_file},
		   {"compress", read_compress},
		   {"mode", read_mode},
		   {"max-buffer-size", read_buffer},
		   {"tag", read_text},
		   {"labels", read_text},
		   {"labels-regex", read_text},
		   {"env", read_text},
		   {"env-regex", read_text}};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (strcmp(all[i].key, key) == 0)
			return all[i].read(value, ret, e);
	return err_set(e, -EINVAL, "unknown log opt '%.64s' for json-file log driver", key);
}

int log_options_read(const struct strmap *options, struct log_options *ret, struct err *e)
{
	const char *mode = strmap_get(options, "mode");
	int rc = 0;

	*ret = (struct log_options){.max_file = 1};
	for (size_t i = 0; rc == 0 && i < options->n; i++)
		rc = log_read_one(options->v[i].key, options->v[i].value, ret, e);
	if (rc == 0 && ret->compress && (ret->max_file < 2 || !ret->max_size))
		rc = err_set(e, -EINVAL,
			     "compress cannot be true when max-file is less than 2 or max-size is "
			     "not set");
	if (rc == 0 && strmap_get(options, "max-buffer-size") &&
	    (!mode || strcmp(mode, "non-blocking") != 0))
		rc = err_set(e, -EINVAL,
			     "max-buffer-size option is only supported with 'mode=non-blocking'");
	return rc;
}

/* ---- The table ---- */

/* The driver "none" accepts the file options too, because clients send them with either driver. */
static int log_file_check(const struct strmap *options, struct err *e)
{
	struct log_options ret;

	return log_options_read(options, &ret, e);
}

const struct log_driver log_drivers[] = {
	{.name = LOG_DRIVER_DEFAULT, .file = true, .plugin = true, .check = log_file_check},
	{.name = "none", .check = log_file_check},
	{0},
};

const struct log_driver *log_driver_find(const char *name)
{
	if (!str_is_set(name))
		return &log_drivers[0];
	for (const struct log_driver *d = log_drivers; d->name; d++)
		if (strcmp(d->name, name) == 0)
			return d;
	return NULL;
}

int log_driver_check(const char *name, const struct strmap *options, struct err *e)
{
	const struct log_driver *found = log_driver_find(name);
	auto_buf names = BUF_INIT(ERR_MSG_MAX);

	if (found)
		return found->check(options, e);
	for (const struct log_driver *d = log_drivers; d->name; d++)
		(void)buf_addf(&names, "%s%s", names.len ? ", " : "", d->name);
	return err_set(e, -ENOSYS,
		       "the log driver \"%.64s\" is not supported: it must be one of %s", name,
		       buf_text(&names));
}
