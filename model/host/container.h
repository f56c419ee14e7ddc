/*
 * Containers as the Engine API describes them.
 *
 * These structs are the body of POST /containers/create and parts of the inspect response, with the
 * names and defaults of API 1.51. They never enter the swarm's store, so their fields have no
 * numbers.
 */
#pragma once

#include "model/swarm/task_spec.h"

struct log_config {
	char *type;
	struct strmap config;
};
extern const struct table log_config_table;

struct container_restart {
	char *name; /* "", no, always, on-failure, unless-stopped */
	int64_t max_retries;
};
extern const struct table container_restart_table;

struct port_binding {
	char *host_ip;
	char *host_port;
};
extern const struct table port_binding_table;

struct port_bindings {
	LIST_OF(struct port_binding) list;
};
extern const struct table port_bindings_table;

struct device_mapping {
	char *host;
	char *container;
	char *permissions;
};
extern const struct table device_mapping_table;

/* The block I/O weight of one device, which is named by its path on the host. */
struct block_weight {
	char *path;
	uint32_t weight;
};
extern const struct table block_weight_table;

/* A limit on one block device, in bytes or operations per second. */
struct block_rate {
	char *path;
	int64_t rate;
};
extern const struct table block_rate_table;

struct block_rates {
	struct block_rate *v;
	size_t n;
};

struct device_capabilities {
	struct strs all;
};
extern const struct table device_capabilities_table;

/* A request for devices that a driver provides, from --gpus or from --device with a CDI name. */
struct device_request {
	char *driver;
	int64_t count; /* negative: all */
	struct strs ids;
	LIST_OF(struct device_capabilities) capabilities; /* the driver must have one whole set */
	struct strmap options;
};
extern const struct table device_request_table;
/* Returns whether the text has the form "vendor/class=name" of the Container Device Interface. */
bool device_name_is_cdi(const char *text);

#define LABEL_SERVICE_ID "com.docker.swarm.service.id" /* set on the containers of tasks */
#define LABEL_TASK_NAME "com.docker.swarm.task.name"   /* likewise */

/* The result of one health check probe. */
struct health_result {
	int64_t start_ns;
	int64_t end_ns;
	int32_t exit_code; /* -1 if the probe timed out or could not run */
	char *output;
};
extern const struct table health_result_table;

enum health_status { HEALTH_STARTING, HEALTH_HEALTHY, HEALTH_UNHEALTHY };
/* "starting", "healthy", "unhealthy" */
extern const char *const health_status_names[HEALTH_UNHEALTHY + 1];

/* A container's health or readiness, and its latest probes. HEALTH_HEALTHY also means ready. */
struct health {
	enum health_status status;
	int64_t streak; /* consecutive failures */
	LIST_OF(struct health_result) log;
	char *failure; /* not stored; the output to report while the status is not healthy, or NULL
			*/
};
extern const struct table health_table;

/* The host-independent configuration of a container (ContainerConfig). */
struct container_config {
	char *hostname;
	char *domainname;
	char *user;
	bool attach_stdin;
	bool attach_stdout;
	bool attach_stderr;
	struct strs exposed_ports;
	bool tty;
	bool open_stdin;
	bool stdin_once;
	struct strs env;
	struct strs cmd;
	struct healthcheck *healthcheck;
	bool args_escaped; /* only stored; it describes the command of a Windows image */
	char *image;
	struct strs volumes;
	char *working_dir;
	struct strs entrypoint;
	bool network_disabled;
	char *mac_address;
	struct strs on_build;
	struct strmap labels;
	char *stop_signal;
	int64_t *stop_timeout; /* seconds */
	struct strs shell;
};
extern const struct table container_config_table;

/* The host-dependent configuration of a container (HostConfig). */
struct host_config {
	int64_t cpu_shares;
	int64_t memory;
	char *cgroup_parent;
	uint32_t blkio_weight;
	LIST_OF(struct block_weight) blkio_weight_device;
	struct block_rates blkio_read_bps;
	struct block_rates blkio_write_bps;
	struct block_rates blkio_read_iops;
	struct block_rates blkio_write_iops;
	int64_t cpu_period;
	int64_t cpu_quota;
	int64_t cpu_realtime_period;
	int64_t cpu_realtime_runtime;
	char *cpuset_cpus;
	char *cpuset_mems;
	LIST_OF(struct device_mapping) devices;
	struct strs device_cgroup_rules;
	LIST_OF(struct device_request) device_requests;
	int64_t memory_reservation;
	int64_t memory_swap;
	int64_t *memory_swappiness;
	int64_t nano_cpus;
	bool *oom_kill_disable;
	bool *init;
	int64_t *pids_limit;
	LIST_OF(struct ulimit) ulimits;
	int64_t cpu_count; /* this and the next three are for Windows */
	int64_t cpu_percent;
	uint64_t io_max_iops;
	uint64_t io_max_bandwidth;
	struct strs binds;
	char *container_id_file;
	struct log_config log;
	char *network_mode;
	MAP_OF(struct port_bindings) port_bindings;
	struct container_restart restart;
	bool auto_remove;
	char *volume_driver;
	struct strs volumes_from;
	LIST_OF(struct mount) mounts;
	char *console_size;
	struct strmap annotations;
	struct strs cap_add;
	struct strs cap_drop;
	char *cgroupns_mode;
	struct strs dns;
	struct strs dns_options;
	struct strs dns_search;
	struct strs extra_hosts;
	struct strs group_add;
	char *ipc_mode;
	char *cgroup;
	struct strs links;
	int64_t oom_score_adj;
	char *pid_mode;
	bool privileged;
	bool publish_all;
	bool readonly_rootfs;
	struct strs security_opt;
	struct strmap storage_opt;
	struct strmap tmpfs;
	char *uts_mode;
	char *userns_mode;
	int64_t shm_size;
	struct strmap sysctls;
	char *runtime;
	char *isolation;
	struct strs masked_paths;
	struct strs readonly_paths;
};
extern const struct table host_config_table;

struct endpoint_ipam {
	char *ip4;
	char *ip6;
	struct strs link_local;
};
extern const struct table endpoint_ipam_table;

/* A container's requested and assigned settings in one network (EndpointSettings). */
struct endpoint_settings {
	struct endpoint_ipam *ipam;
	struct strs links;
	struct strs aliases;
	char *mac_address;
	struct strmap driver_opts;
	int64_t gw_priority;
	char *network; /* the network's ID */
	char *endpoint;
	char *gateway;
	char *ip;
	int64_t ip_prefix;
	char *gateway6;
	char *ip6;
	int64_t ip6_prefix;
	struct strs dns_names;
};
extern const struct table endpoint_settings_table;

/* The body of POST /networks/{id}/connect and /disconnect. */
struct network_connect {
	char *container;
	struct endpoint_settings endpoint;
	bool force; /* ignored, because an endpoint never outlives its container */
};
extern const struct table network_connect_table;

struct networking_config {
	MAP_OF(struct endpoint_settings) endpoints;
};
extern const struct table networking_config_table;

/* The body of POST /containers/create. In JSON, the members of `config` are at the top level. */
struct container_create {
	struct container_config config;
	struct host_config host;
	struct networking_config networking;
};
/* Parses the body as json_read() does. Free `ret` with container_create_done(). */
int container_create_read(const char *text, size_t n, struct container_create *ret, struct err *e);
/* Appends the body as JSON. Returns 0, or -EMSGSIZE if it exceeds the buffer's limit. */
int container_create_write(const struct container_create *c, struct buf *ret);
void container_create_done(struct container_create *c);
