/*
 * Tests of model/value/log_driver.h: the driver table and the options of file-based drivers.
 */
#include "unit/test.h"

#include <errno.h>
#include <stdio.h>

#include "base/limits/engine.h"
#include "base/mem.h"
#include "model/value/log_driver.h"

static void test_drivers(void **state)
{
	struct strmap none = {0}, size = {0};
	struct err e = ERR_INIT;

	strmap_set(&size, "max-size", "much");
	assert_string_equal(log_driver_find(NULL)->name, LOG_DRIVER_DEFAULT);
	assert_string_equal(log_driver_find("")->name, LOG_DRIVER_DEFAULT);
	assert_true(log_driver_find("json-file")->file);
	assert_false(log_driver_find("none")->file);
	assert_false(log_driver_find("none")->plugin); /* built in */
	assert_null(log_driver_find("syslog"));
	assert_int_equal(log_driver_check("none", &none, &e), 0);
	assert_int_equal(log_driver_check("json-file", &size, &e), -EINVAL);
	assert_int_equal(log_driver_check("syslog", &none, &e), -ENOSYS);
	assert_string_equal(
		e.msg,
		"the log driver \"syslog\" is not supported: it must be one of json-file, none");
	strmap_done(&size);
}

static int log_read(const char *key, const char *value)
{
	struct strmap options = {0};
	struct log_options ret;
	struct err e = ERR_INIT;
	int rc;

	strmap_set(&options, key, value);
	rc = log_options_read(&options, &ret, &e);
	strmap_done(&options);
	return rc;
}

static void test_log_options(void **state)
{
	char bound[16];

	assert_int_equal(log_read("max-size", "10m"), 0);
	assert_int_equal(log_read("max-size", "1.5g"), 0);
	assert_int_equal(log_read("max-size", "10MiB"), 0);
	assert_int_equal(log_read("max-size", "10 MB"), 0);
	assert_int_equal(log_read("max-size", "much"), -EINVAL);
	(void)snprintf(bound, sizeof bound, "%d", LIMIT_LOG_FILES);
	assert_int_equal(log_read("max-file", bound), 0);
	(void)snprintf(bound, sizeof bound, "%d", LIMIT_LOG_FILES + 1);
	assert_int_equal(log_read("max-file", bound), -EINVAL);
	assert_int_equal(log_read("no-such", "1"), -EINVAL);
	assert_int_equal(log_read("tag", "{{.Name}}"), 0);
	assert_int_equal(log_read("labels", "a,b"), 0);
	assert_int_equal(log_read("env-regex", "^A"), 0);
	assert_int_equal(log_read("mode", "non-blocking"), 0);
	assert_int_equal(log_read("mode", "sometimes"), -EINVAL);
	assert_int_equal(log_read("max-buffer-size", "4m"), -EINVAL); /* needs mode=non-blocking */
	assert_int_equal(log_read("compress", "false"), 0);
	assert_int_equal(log_read("compress", "true"), -EINVAL); /* needs more than one file */
	assert_int_equal(log_read("compress", "perhaps"), -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_drivers),
		cmocka_unit_test(test_log_options),
	};

	return RUN_TESTS(tests);
}
