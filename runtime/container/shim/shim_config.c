/*
 * The shim's configuration file.
 *
 * This file holds the JSON tables and the validation of shim.json. See shim_config.h.
 */
#include "runtime/container/shim/shim_config.h"

#include <errno.h>
#include <string.h>

#include "base/limits/container.h"
#include "base/limits/logging.h"
#include "runtime/container/spec/jtable.h"

static const struct jt_type forward_type = {
	sizeof(struct shim_forward_config),
	(const struct jt_field[]){
		JT_STR_(struct shim_forward_config, driver, "driver"),
		JT_BOOL_(struct shim_forward_config, non_blocking, "nonBlocking"),
		JT_I64_(struct shim_forward_config, buffer_size, "bufferSize"),
		JT_I64_(struct shim_forward_config, buffer_messages, "bufferMessages"),
		JT_STR_(struct shim_forward_config, transport, "transport"),
		JT_STR_(struct shim_forward_config, host, "host"),
		JT_I64_(struct shim_forward_config, port, "port"),
		JT_STR_(struct shim_forward_config, tls_ca, "tlsCa"),
		JT_STR_(struct shim_forward_config, tls_cert, "tlsCert"),
		JT_STR_(struct shim_forward_config, tls_key, "tlsKey"),
		JT_STR_(struct shim_forward_config, ca_file, "caFile"),
		JT_STR_(struct shim_forward_config, ca_dirs, "caDirs"),
		JT_BOOL_(struct shim_forward_config, tls_skip_verify, "tlsSkipVerify"),
		JT_I64_(struct shim_forward_config, retries, "retries"),
		JT_I64_(struct shim_forward_config, retry_wait_ms, "retryWaitMs"),
		JT_BOOL_(struct shim_forward_config, retry_backoff, "retryBackoff"),
		JT_I64_(struct shim_forward_config, reconnect_ms, "reconnectMs"),
		JT_I64_(struct shim_forward_config, write_timeout_ms, "writeTimeoutMs"),
		JT_I64_(struct shim_forward_config, read_timeout_ms, "readTimeoutMs"),
		JT_I64_(struct shim_forward_config, facility, "facility"),
		JT_STR_(struct shim_forward_config, format, "format"),
		JT_STR_(struct shim_forward_config, compression, "compression"),
		JT_I64_(struct shim_forward_config, level, "level"),
		JT_BOOL_(struct shim_forward_config, ack, "ack"),
		JT_BOOL_(struct shim_forward_config, sub_second, "subSecond"),
		JT_STR_(struct shim_forward_config, tag, "tag"),
		JT_STR_(struct shim_forward_config, id, "id"),
		JT_STR_(struct shim_forward_config, name, "name"),
		JT_STR_(struct shim_forward_config, image_id, "imageId"),
		JT_STR_(struct shim_forward_config, image_name, "imageName"),
		JT_STR_(struct shim_forward_config, command, "command"),
		JT_STR_(struct shim_forward_config, created, "created"),
		JT_PAIRS_(struct shim_forward_config, attributes, "attributes"),
		JT_END,
	}};

static const struct jt_type log_type = {
	sizeof(struct shim_log_config),
	(const struct jt_field[]){
		JT_STR_(struct shim_log_config, path, "path"),
		JT_I64_(struct shim_log_config, max_size, "maxSize"),
		JT_I64_(struct shim_log_config, max_file, "maxFile"),
		JT_STR_(struct shim_log_config, attrs, "attrs"),
		JT_BOOL_(struct shim_log_config, compress, "compress"),
		JT_STR_(struct shim_log_config, helper, "helper"),
		JT_OBJ_(struct shim_log_config, forward, "forward", &forward_type),
		JT_END,
	}};

static const struct jt_type dns_type = {sizeof(struct shim_dns_config),
					(const struct jt_field[]){
						JT_I64_(struct shim_dns_config, port, "port"),
						JT_END,
					}};

static const struct jt_type overlay_type = {
	sizeof(struct mount_layers), (const struct jt_field[]){
					     JT_STRS_(struct mount_layers, lower, "lower"),
					     JT_STR_(struct mount_layers, upper, "upper"),
					     JT_STR_(struct mount_layers, work, "work"),
					     JT_STR_(struct mount_layers, options, "options"),
					     JT_END,
				     }};

static const struct jt_type runtime_type = {
	sizeof(struct external), (const struct jt_field[]){
					 JT_STRS_(struct external, command, "command"),
					 JT_STR_(struct external, container, "container"),
					 JT_END,
				 }};

static const struct jt_type config_type = {
	sizeof(struct shim_config),
	(const struct jt_field[]){
		JT_OBJ_(struct shim_config, log, "log", &log_type),
		JT_BOOL_(struct shim_config, open_stdin, "openStdin"),
		JT_BOOL_(struct shim_config, stdin_once, "stdinOnce"),
		JT_I64_(struct shim_config, stop_signal, "stopSignal"),
		JT_I64_(struct shim_config, stop_timeout, "stopTimeout"),
		JT_STR_(struct shim_config, keep, "keep"),
		JT_OBJ_(struct shim_config, dns, "dns", &dns_type),
		JT_I64_(struct shim_config, relay_port, "relayPort"),
		JT_OBJ_(struct shim_config, overlay, "overlay", &overlay_type),
		JT_STR_(struct shim_config, user, "user"),
		JT_STRS_(struct shim_config, group_add, "groupAdd"),
		JT_OBJ_(struct shim_config, runtime, "runtime", &runtime_type),
		JT_STR_(struct shim_config, seccomp_filter, "seccompFilter"),
		JT_STR_(struct shim_config, env_file, "envFile"),
		JT_STRS_(struct shim_config, env_overrides, "envOverrides"),
		JT_BOOL_(struct shim_config, die_with_spawner, "dieWithSpawner"),
		JT_END,
	}};

void shim_config_init(struct shim_config *c)
{
	jt_init(&config_type, c);
}

void shim_config_done(struct shim_config *c)
{
	jt_done(&config_type, c);
}

void shim_config_clear_log(struct shim_config *c)
{
	jt_done(&log_type, &c->log);
	jt_init(&log_type, &c->log);
}

static int shim_config_check(const struct shim_config *c, struct err *e)
{
	const struct mount_layers *o = &c->overlay;

	if (c->stop_signal != SPEC_UNSET && (c->stop_signal < 1 || c->stop_signal > 64))
		return err_set(e, -EINVAL, "shim.json: stopSignal is out of range");
	if (c->stop_timeout != SPEC_UNSET &&
	    (c->stop_timeout < 0 || c->stop_timeout > SHIM_GRACE_MAX_S))
		return err_set(e, -EINVAL, "shim.json: stopTimeout is out of range");
	if (c->log.attrs && strlen(c->log.attrs) > LIMIT_LOG_ATTRIBUTES)
		return err_set(e, -EINVAL, "shim.json: log.attrs is too long");
	if ((c->log.compress || c->log.forward.driver) && !c->log.helper)
		return err_set(e, -EINVAL,
			       "shim.json: log.compress and log.forward need log.helper");
	if (c->log.forward.non_blocking &&
	    (c->log.forward.buffer_size < 0 || c->log.forward.buffer_size > LIMIT_LOG_BUFFER))
		return err_set(e, -EINVAL, "shim.json: log.forward.bufferSize is out of range");
	if (c->keep && c->keep[0] != '/')
		return err_set(e, -EINVAL, "shim.json: keep must be an absolute path");
	if ((c->runtime.command.n || c->runtime.container) &&
	    str_or_empty(c->runtime.container)[0] != '/')
		return err_set(e, -EINVAL, "shim.json: runtime.container must be an absolute path");
	if (c->dns.port != SPEC_UNSET && (c->dns.port < 0 || c->dns.port > 65535))
		return err_set(e, -EINVAL, "shim.json: dns.port is out of range");
	if (c->relay_port != SPEC_UNSET && (c->relay_port < 1 || c->relay_port > 65535))
		return err_set(e, -EINVAL, "shim.json: relayPort is out of range");
	if (!o->upper != !o->work)
		return err_set(e, -EINVAL,
			       "shim.json: overlay.upper and overlay.work must be set together");
	if (o->upper && o->lower.n == 0)
		return err_set(e, -EINVAL, "shim.json: overlay.lower must not be empty");
	for (size_t i = 0; i < o->lower.n; i++)
		if (o->lower.v[i][0] != '/')
			return err_set(e, -EINVAL,
				       "shim.json: overlay.lower must be absolute paths");
	return 0;
}

int shim_config_parse(const char *json, size_t n, struct shim_config *c, struct err *e)
{
	int rc = jt_parse(&config_type, json, n, true, "shim.json", c, e);

	if (rc == 0)
		rc = shim_config_check(c, e);
	if (rc < 0)
		shim_config_done(c);
	return rc;
}

int shim_config_write(const struct shim_config *c, struct buf *ret)
{
	return jt_write(&config_type, c, ret);
}
