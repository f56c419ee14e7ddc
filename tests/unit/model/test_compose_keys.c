/*
 * Tests that a key of a Compose file is applied, refused, or accepted silently if it has no effect.
 */
#include "unit/model/compose_rig.h"

#include "model/service/depends.h"
#include "model/service/mount.h"
#include "model/service/task_features.h"
#include "model/service/tmpfs.h"
#include "model/value/features.h"
#include "model/value/labels.h"

#define A "services:\n  a:\n    image: i\n"

static const struct container_spec *container_make(struct made *m, const char *text)
{
	make_text(m, text);
	assert_sound(m);
	assert_int_equal(m->p.warnings.n, 0);
	return service(m, "st_a")->task.container;
}

static bool has_alias(const struct made *m, const char *name, const char *network,
		      const char *alias)
{
	LIST_EACH (a, &service(m, name)->task.networks)
		if (strcmp(a->target, network) == 0)
			return strs_has(&a->aliases, alias);
	fail_msg("%s is not on %s", name, network);
	return false;
}

static void container_name_is_an_alias_on_each_network(void **state)
{
	struct made m;

	container_make(&m, A "    container_name: my-db\n    networks: [n, e]\n"
			     "  b: {image: i, container_name: b, network_mode: host}\n"
			     "networks: {n: {}, e: {external: true}}\n");
	assert_true(has_alias(&m, "st_a", "st_n", "my-db") && has_alias(&m, "st_a", "e", "my-db"));
	assert_false(has_alias(&m, "st_b", "host", "b"));
	unmake(&m);
}

static void a_link_is_an_alias_and_a_dependency(void **state)
{
	struct made m;

	container_make(&m, A "    links: ['db:database', cache]\n    networks: [e, n]\n"
			     "    depends_on: {cache: {condition: service_healthy}}\n"
			     "  db: {image: i, networks: [e, n]}\n"
			     "  cache: {image: i, networks: [e]}\n"
			     "networks: {n: {}, e: {external: true}}\n");
	assert_true(has_alias(&m, "st_db", "st_n", "database"));
	assert_false(has_alias(&m, "st_db", "e", "database"));
	assert_string_equal(strmap_get(&service(&m, "st_a")->labels, DEPENDS_LABEL),
			    "st_cache:service_healthy,st_db:service_started");
	unmake(&m);
}

static void a_link_that_cannot_be_applied_is_refused(void **state)
{
	refuses(A "    links: [b]\n", "c.yml:4:13: links: there is no service b");
	refuses(A "    links: ['b:']\n  b: {image: i}\n", "must be SERVICE[:ALIAS]");
	refuses(A "    links: b\n  b: {image: i}\n", "links must be a list");
	refuses(A "    links: ['b:c']\n  b: {image: i}\n  c: {image: i}\n",
		"c would also lead to the service st_c");
	refuses(A "    links: ['b:db']\n  b: {image: i}\n  c: {image: i, links: ['d:db']}\n"
		  "  d: {image: i}\n",
		"db would also lead to the service st_d");
	refuses(A
		"    links: [b]\n    network_mode: bridge\n  b: {image: i, network_mode: bridge}\n",
		"without a shared network");
	refuses(A "    links: [b]\n  b: {image: i, links: [a]}\n", "dependency cycle");
}

static void keys_without_effect_are_silent(void **state)
{
	static const char *const lines[] = {
		"expose: [80]",
		"attach: false",
		"develop: {watch: [{path: ., action: rebuild}]}",
		"pull_policy: always",
		"pull_policy: every_12h",
		"external_links: [other]",
		"cgroupns_mode: private",
		"ports: [{target: 80, app_protocol: http}]",
		"healthcheck: {disable: true, interval: 1s}",
		"restart: always\n    deploy: {restart_policy: {condition: none}}",
		"shm_size: 1g\n    tmpfs: /dev/shm",
		"networks: [e]\nnetworks: {e: {external: true, driver: overlay, attachable: true}}",
	};

	for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
		auto_free char *text = xasprintf(A "    %s\n", lines[i]);
		struct made m;

		container_make(&m, text);
		unmake(&m);
	}
}

static void keys_that_would_be_ignored_are_refused(void **state)
{
	static const char *const rows[][2] = {
		{"pull_policy: never", "pull_policy: never is not supported unless"},
		{"pull_policy: build\n    build: .", "use --build"},
		{"pull_policy: alway", "pull_policy is not supported with \"alway\""},
		{"external_links: ['other:db']", "external_links is not supported"},
		{"domainname: example.com", "domainname is not supported"},
		{"mac_address: '02:00:00:00:00:01'", "mac_address is not supported"},
		{"cgroup_parent: p", "cgroup_parent is not supported"},
		{"cgroupns_mode: host", "cgroupns_mode is not supported"},
		{"network_mode: host\n    ports: ['8080:80']", "changes the number"},
		{"network_mode: host\n    ports: ['127.0.0.1:80:80']", "has an address"},
		{"ulimits: {nofile: {soft: 1, hard: 2, hart: 3}}", "unknown key hart"},
		{"env_file: [{path: e, required: false, format: json}]", "use raw"},
		{"entrypoint: []", "empty entrypoint is not supported without a command"},
		{"networks: [e]\nnetworks: {e: {external: true, internal: true}}",
		 "internal cannot be used with external"},
		{"user: u\nvolumes: {e: {external: true, driver_opts: {type: nfs}}}",
		 "driver_opts cannot be used with external"},
	};

	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		auto_free char *text = xasprintf(A "    %s\n", rows[i][0]);

		refuses(text, rows[i][1]);
	}
}

static void other_spellings_of_compose_are_applied(void **state)
{
	struct made m;
	const struct container_spec *c =
		container_make(&m, A "    tty: y\n    mem_limit: 512Mi\n    ports: ['53:53/UDP']\n"
				     "    userns_mode: host\n    entrypoint: ''\n    command: run\n"
				     "    volumes: ['/a:/a', '/a:/a']\n"
				     "    extra_hosts: ['h:192.0.2.1', 'h=2001:db8::1']\n");

	assert_true(c->tty);
	assert_int_equal(c->mounts.n, 1);
	assert_int_equal(service(&m, "st_a")->task.resources->limits->memory, 512 << 20);
	assert_string_equal(port_protocol_name(service(&m, "st_a")->endpoint->ports.v[0].protocol),
			    "udp");
	assert_string_equal(strmap_get(&c->labels, USERNS_LABEL), "host");
	assert_true(c->command.n == 1 && !*c->command.v[0]);
	assert_true(strs_has(&c->hosts, "192.0.2.1 h") && strs_has(&c->hosts, "2001:db8::1 h"));
	unmake(&m);
}

/* Each usual mode is valid in octal and in decimal, and is refused without its leading zero. */
static void a_mode_without_its_leading_zero_is_refused(void **state)
{
	static const unsigned modes[] = {0400, 0440, 0444, 0500, 0540,  0550, 0555, 0600,
					 0640, 0644, 0660, 0664, 0666,  0700, 0711, 0750,
					 0755, 0770, 0775, 0777, 01770, 01777};
	static const char secret[] =
		A "    secrets: [{source: s, mode: %s}]\nsecrets: {s: {content: x}}\n";

	for (size_t i = 0; i < 3 * ARRAY_LEN(modes); i++) {
		const unsigned mode = modes[i / 3];
		auto_free char *number = xasprintf(i % 3 == 0   ? "%#o"
						   : i % 3 == 1 ? "%u"
								: "%o",
						   mode);
		auto_free char *text = xasprintf(secret, number);
		auto_free char *advice = xasprintf("write %#o", mode);
		struct made m;

		if (i % 3 == 2) {
			refuses(text, advice);
			continue;
		}
		assert_int_equal(container_make(&m, text)->secrets.v[0].file->mode, mode);
		unmake(&m);
	}
	refuses(A "    volumes: [{type: tmpfs, target: /t, tmpfs: {mode: 1777}}]\n", "write 01777");
}

static void tmpfs_has_the_options_of_run(void **state)
{
	struct made m;
	const struct container_spec *c = container_make(
		&m,
		A "    tmpfs: ['/a:uid=1500,gid=7,size=1m,mode=700,ro,nosuid', '/b:exec,noexec',"
		  " '/c:size=50%,exec']\n");

	assert_string_equal(c->mounts.v[0].tmpfs->options, "[[\"uid\",\"1500\"],[\"gid\",\"7\"]]");
	assert_true(c->mounts.v[0].read_only && c->mounts.v[0].tmpfs->mode == 0700 &&
		    c->mounts.v[0].tmpfs->size_bytes == 1 << 20);
	assert_null(c->mounts.v[1].tmpfs->options);
	assert_string_equal(c->mounts.v[2].tmpfs->options, "[[\"size\",\"50%\"],[\"exec\"]]");
	LIST_EACH (mount, &c->mounts)
		assert_int_equal(mount_check(mount, NULL), 0);
	assert_int_equal(task_spec_feature_level(&service(&m, "st_a")->task),
			 FEATURE_DATA_DEFAULTS);
	unmake(&m);
	assert_false(tmpfs_option_is_privileged("uid=1"));
	assert_true(tmpfs_option_is_privileged("dev") && tmpfs_option_is_privileged("suid"));
	refuses(A "    tmpfs: /a:rbind\n", "invalid tmpfs option \"rbind\"");
	refuses(A "    tmpfs: /a:uid=root\n", "missing or malformed");
	refuses(A "    tmpfs: /a:exec=1\n", "it takes no value");
}

static void only_a_volume_that_the_file_calls_external_is_external(void **state)
{
	struct made m;
	const struct container_spec *c = container_make(
		&m,
		A "    volumes: ['e:/a', 'own:/b', 'slot:/c', /d]\nvolumes: {e: {external: true}, "
		  "own: {}, slot: {external: true, name: 'v{{.Task.Slot}}'}}\n");
	const struct mount by_hand = {.type = (char *)"volume", .source = (char *)"v"};

	LIST_EACH (mount, &c->mounts)
		assert_int_equal(mount_is_external(mount, &c->labels),
				 strcmp(mount->target, "/a") == 0);
	assert_false(mount_is_external(&by_hand, &c->labels));
	unmake(&m);
}

static void a_stack_name_with_a_dot_is_refused_with_valid_advice(void **state)
{
	struct made m;

	container_make(&m, A);
	stack_done(&m.s);
	stack_make(&m.p, "my.app", &m.s);
	assert_int_equal(m.p.problems.n, 1);
	assert_non_null(strstr(m.p.problems.v[0], "only letters, digits, '_' and '-',"));
	unmake(&m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(container_name_is_an_alias_on_each_network),
		TEST(a_link_is_an_alias_and_a_dependency),
		TEST(a_link_that_cannot_be_applied_is_refused),
		TEST(keys_without_effect_are_silent),
		TEST(keys_that_would_be_ignored_are_refused),
		TEST(other_spellings_of_compose_are_applied),
		TEST(a_mode_without_its_leading_zero_is_refused),
		TEST(tmpfs_has_the_options_of_run),
		TEST(only_a_volume_that_the_file_calls_external_is_external),
		TEST(a_stack_name_with_a_dot_is_refused_with_valid_advice),
	};

	return RUN_TESTS(tests);
}
