/*
 * Tests of the image, network, event, info and version handlers against the fake engine.
 */
#include "unit/api/api_rig.h"

#include "api/events/event_view.h"
#include "api/events/swarm_events.h"
#include "manager/store/store.h"

static void images(void **state)
{
	rig_start();
	rig_want("GET /images/json", 200, "\"Id\":\"sha256:aa\",\"ParentId\":\"\"");
	rig_want("GET /images/json", 200, "\"Created\":5,\"Size\":7,\"SharedSize\":-1");
	rig_want("GET /images/json?filters={\"reference\":[\"a\",\"b\"],\"dangling\":[\"true\"]}",
		 200, "sha256:aa");
	assert_string_equal(E.asked, "images 2 0 1");
	rig_want_not("GET /images/json?filters={\"until\":[\"5\"]}", 200, "sha256:aa");
	rig_want("GET /images/json?filters={\"until\":[\"6\"]}", 200, "sha256:aa");
	rig_want("GET /images/json?filters={\"until\":[\"x\"]}", 400, "until");
	rig_want("GET /images/json?filters={\"bogus\":[\"1\"]}", 400, "invalid filter 'bogus'");
	rig_want("GET /images/busybox/json", 200, "\"Created\":\"1970-01-01T00:00:05Z\"");
	rig_want("GET /images/a/b:c/json", 404, "No such image: a/b:c");
	rig_want("POST /images/busybox/tag?repo=me/b&tag=2", 201, "");
	assert_string_equal(E.asked, "tag busybox me/b:2");
	rig_want("POST /images/busybox/tag", 400, "repo");
	rig_want("DELETE /images/a:1?force=1", 200,
		 "[{\"Untagged\":\"a:1\"},{\"Deleted\":\"sha256:aa\"}]");
	assert_string_equal(E.asked, "rmi a:1 1");
	E.status = -EBUSY;
	rig_want("DELETE /images/a:1", 409, "the fake fails");
	rig_stop();
}

static void histories_and_prunes(void **state)
{
	rig_start();
	rig_want("GET /images/a/b:1/history", 200,
		 "[{\"Id\":\"sha256:aa\",\"Created\":5,\"CreatedBy\":\"CMD x\",\"Tags\":null,"
		 "\"Size\":7,\"Comment\":\"\"},{\"Id\":\"<missing>\"");
	assert_string_equal(E.asked, "history a/b:1 -");
	rig_want("GET /images/a/history?platform={\"os\":\"linux\",\"architecture\":\"arm64\"}",
		 200, "CMD x");
	assert_string_equal(E.asked, "history a linux/arm64");
	rig_want("GET /images/a/history?platform=arm64", 400, "invalid platform");
	rig_want("POST /images/prune", 200,
		 "{\"ImagesDeleted\":[{\"Untagged\":\"a:1\"},{\"Deleted\":\"sha256:aa\"}],"
		 "\"SpaceReclaimed\":9}");
	assert_string_equal(E.asked, "prune 0 0 0 0");
	rig_want("POST /images/prune?filters={\"dangling\":[\"0\"],\"until\":[\"1h\"],"
		 "\"label\":[\"a\",\"b=c\"],\"label!\":[\"d\"]}",
		 200, "Untagged");
	assert_string_equal(E.asked, "prune 1 1 2 1");
	rig_want("POST /images/prune?filters={\"until\":[\"x\"]}", 400, "until=x");
	rig_want("POST /images/prune?filters={\"until\":[\"1\",\"2\"]}", 400,
		 "more than one until");
	rig_want("POST /images/prune?filters={\"reference\":[\"x\"]}", 400, "invalid filter");
	rig_stop();
}

static void usage_of_the_disk(void **state)
{
	rig_start();
	rig_want("GET /system/df", 200, "{\"LayersSize\":70,\"Images\":[{\"Id\":\"sha256:aa\"");
	rig_want("GET /system/df", 200,
		 "\"UsageData\":{\"Size\":11,\"RefCount\":1}}],\"BuildCache\":[]}\n");
	rig_want("GET /system/df?type=volume&type=build-cache", 200,
		 "{\"LayersSize\":0,\"Images\":null,\"Containers\":null,\"Volumes\":[{");
	rig_want("GET /system/df?type=image", 200, "\"Volumes\":null,\"BuildCache\":null}\n");
	rig_want("GET /system/df?type=x", 400, "unknown object type: x");
	rig_want("GET /v1.41/system/df?type=x", 200, "\"LayersSize\":70");
	rig_stop();
}

static void imports(void **state)
{
	rig_start();
	rig_want_body(
		"POST /images/create?fromSrc=-&repo=a&tag=1&changes=USER%20x&changes=ENV%20a=b",
		"{}", 200, "{\"status\":\"sha256:cc\"}\r\n");
	assert_string_equal(E.asked, "import {} a:1 2 Imported from - -");
	rig_want_body("POST /images/create?fromSrc=-&message=m&platform=linux/arm64", "{}", 200,
		      "sha256:cc");
	assert_string_equal(E.asked, "import {} - 0 m linux/arm64");
	rig_want("POST /images/create?fromSrc=-&changes=BAD", 400, "a bad change");
	rig_want("POST /images/create?fromSrc=http://a.example/x.tar", 400, "download it first");
	E.status = -ENOSPC;
	rig_want_body("POST /images/create?fromSrc=-", "{}", 503, "the fake fails");
	rig_stop();
}

static void commits(void **state)
{
	rig_start();
	rig_want("POST /commit?container=web&repo=a&tag=1&author=me&comment=c&changes=USER%20x",
		 201, "{\"Id\":\"sha256:dd\"}\n");
	assert_string_equal(E.asked, "commit web a:1 1 me c - 1");
	rig_want_body("POST /commit?container=old&pause=0", "{\"User\":\"u\"}", 201, "sha256:dd");
	assert_string_equal(E.asked, "commit old - 0   u 0");
	rig_want_body("POST /commit?container=old", "null", 201, "sha256:dd");
	rig_want("POST /commit?container=nobody", 404, "No such container: nobody");
	rig_want("POST /commit?container=web&changes=BAD", 400, "a bad change");
	rig_stop();
}

static void saves(void **state)
{
	rig_start();
	rig_want("GET /images/a/b:1/get", 200, "archive");
	assert_string_equal(E.asked, "save 1 a/b:1 -");
	rig_want("GET /images/get?names=a&names=b", 200, "archive");
	assert_string_equal(E.asked, "save 2 a -");
	rig_want("GET /images/get", 400, "names");
	rig_want("GET /images/search?term=x", 501, "Shoal cannot search registries");
	rig_want("GET /containers/web/export", 200, "archive");
	assert_string_equal(E.asked, "export web");
	E.status = -ENOENT;
	rig_want("GET /images/a/get", 404, "the fake fails");
	rig_stop();
}

static void loads_in_pieces(void **state)
{
	enum { TOTAL = 3000000 };
	auto_free char *archive = xmalloc(TOTAL);
	auto_free char *head = xasprintf("Connection: close\r\nContent-Length: %d\r\n\r\n", TOTAL);
	auto_buf b = BUF_INIT(1 << 20);
	int64_t end = (int64_t)clock_mono_ms() + WAIT_MS;
	size_t at = 0;
	int fd;

	for (size_t i = 0; i < TOTAL; i++)
		archive[i] = (char)(i * 7 >> 3);
	rig_start();
	fd = rig_open("POST /images/load?quiet=1", head);
	while (at < TOTAL) {
		ssize_t n = send(fd, archive + at, TOTAL - at, MSG_NOSIGNAL);

		at += n > 0 ? (size_t)n : 0;
		assert_true(fix_turn(fd, POLLOUT, end));
	}
	assert_true(cl_read_until(fd, &b, NULL));
	close(fd);
	assert_non_null(strstr(buf_text(&b), "HTTP/1.1 200 "));
	assert_non_null(
		strstr(buf_text(&b), "{\"stream\":\"Loaded image: busybox:latest\\n\"}\r\n"));
	assert_int_equal(E.archive.len, TOTAL);
	assert_memory_equal(E.archive.p, archive, TOTAL);
	rig_stop();
}

static void a_broken_upload_loads_nothing(void **state)
{
	int fd;

	rig_start();
	fd = rig_open("POST /images/load", "Content-Length: 1000\r\n\r\nabc");
	fix_settle(50);
	close(fd);
	fix_settle(50);
	assert_string_equal(E.asked, "");
	E.status = -EBADMSG;
	rig_want_body("POST /images/load?platform={\"os\":\"linux\",\"architecture\":\"arm64\"}",
		      "xyz", 200, "{\"errorDetail\":{\"message\":\"the fake fails\"}");
	assert_string_equal(E.asked, "load linux/arm64");
	rig_want_body("POST /images/load?platform=linux", "xyz", 400, "invalid platform");
	rig_stop();
}

/* The progress messages must use the wording that Docker's client expects. */
static void a_pull_is_told_as_it_goes(void **state)
{
	static const char *const lines[] = {
		"{\"status\":\"Pulling from library/busybox\",\"id\":\"1\"}\r\n",
		"{\"status\":\"Pulling fs layer\",\"progressDetail\":{},\"id\":\"bbbbbbbbbbbb\"}",
		"{\"status\":\"Already exists\",\"progressDetail\":{},\"id\":\"aaaaaaaaaaaa\"}",
		"{\"status\":\"Downloading\",\"progressDetail\":{\"current\":500,\"total\":2000},"
		"\"progress\":\"[============>                                      ]     "
		"500B/2kB\"",
		"{\"status\":\"Download complete\",\"progressDetail\":{},\"id\":\"bbbbbbbbbbbb\"}",
		"{\"status\":\"Pull complete\",\"progressDetail\":{},\"id\":\"bbbbbbbbbbbb\"}",
		"{\"status\":\"Digest: sha256:dd\"}",
		"{\"status\":\"Status: Downloaded newer image for busybox:1\"}",
	};

	rig_start();
	for (size_t i = 0; i < ARRAY_LEN(lines); i++)
		rig_want("POST /images/create?fromImage=busybox&tag=1", 200, lines[i]);
	assert_string_equal(E.asked, "pull busybox:1 - -");
	rig_want("POST /images/create?fromImage=h:5000/x&tag=sha256:ab&platform=linux/arm64", 200,
		 lines[0]);
	assert_string_equal(E.asked, "pull h:5000/x@sha256:ab linux/arm64 -");
	rig_want("POST /images/create?fromImage=h:5000/x", 200, lines[0]);
	assert_string_equal(E.asked, "pull h:5000/x - - all");
	rig_want("POST /images/create?fromImage=gone&tag=1", 404, "pull access denied for gone");
	rig_want("POST /images/create?fromImage=&tag=1", 400, "fromImage must name an image");
	rig_want("POST /images/create?tag=1", 400, "fromImage must name an image");
	rig_stop();
}

static void a_push_is_told_as_it_goes(void **state)
{
	static const char *const lines[] = {
		"{\"status\":\"The push refers to repository [h:5000/x]\"}\r\n",
		"{\"status\":\"Preparing\",\"progressDetail\":{},\"id\":\"bbbbbbbbbbbb\"}",
		"{\"status\":\"Layer already "
		"exists\",\"progressDetail\":{},\"id\":\"aaaaaaaaaaaa\"}",
		"{\"status\":\"Pushing\",\"progressDetail\":{\"current\":500,\"total\":2000},",
		"{\"status\":\"Mounted from a/b\",\"progressDetail\":{},\"id\":\"cccccccccccc\"}",
		"{\"status\":\"Pushed\",\"progressDetail\":{},\"id\":\"bbbbbbbbbbbb\"}",
		"{\"status\":\"1: digest: sha256:dd size: 7\"}\r\n{\"progressDetail\":{},\"aux\":"
		"{\"Tag\":\"1\",\"Digest\":\"sha256:dd\",\"Size\":7}}\r\n",
	};

	rig_start();
	for (size_t i = 0; i < ARRAY_LEN(lines); i++)
		rig_want_body("POST /images/h:5000/x/push?tag=1", "", 200, lines[i]);
	assert_string_equal(E.asked, "push h:5000/x:1 ");
	rig_want_body("POST /images/h:5000/x/push", "", 200, lines[0]);
	assert_string_equal(E.asked, "push h:5000/x ");
	rig_want_body(
		"POST /images/h:5000/gone/push?tag=1", "", 200,
		"{\"errorDetail\":{\"message\":\"no such image\"},\"error\":\"no such image\"}");
	rig_want_body("POST /images/digest/push?tag=1", "", 200, "cannot push a digest reference");
	rig_want_body("POST /images/UPPER/push", "", 400, "invalid reference");
	rig_stop();
}

/* Login, distribution inspect, and the registry settings in /info. */
static void registries(void **state)
{
	rig_start();
	rig_want_body("POST /auth",
		      "{\"username\":\"me\",\"password\":\"right\",\"serveraddress\":\"h:5000\"}",
		      200, "{\"IdentityToken\":\"a-token\",\"Status\":\"Login Succeeded\"}");
	assert_string_equal(E.asked, "login me h:5000");
	rig_want_body("POST /auth", "{\"username\":\"me\"}", 401, "incorrect username or password");
	rig_want("GET /distribution/h:5000/a/b:1/json", 200,
		 "{\"Descriptor\":{\"mediaType\":\"m\",\"digest\":\"sha256:dd\",\"size\":7},"
		 "\"Platforms\":[{\"os\":\"linux\",\"architecture\":\"arm64\",\"variant\":\"v8\"}]"
		 "}");
	assert_string_equal(E.asked, "inspect h:5000/a/b:1 ");
	rig_want("GET /distribution/secret/json", 401, "no access");
	rig_want("GET /info", 200,
		 "\"RegistryConfig\":{\"InsecureRegistryCIDRs\":[\"::1/128\",\"127.0.0.0/8\","
		 "\"10.0.0.0/8\"],\"IndexConfigs\":{\"docker.io\":{\"Name\":\"docker.io\","
		 "\"Mirrors\":[\"https://mirror/\"],\"Secure\":true,\"Official\":true},"
		 "\"h:5000\":{\"Name\":\"h:5000\",\"Mirrors\":[],\"Secure\":false,"
		 "\"Official\":false}},\"Mirrors\":[\"https://mirror/\"]}");
	rig_want("GET /info", 200, "\"HttpProxy\":\"http://xxxxx:xxxxx@proxy:8080/\"");
	rig_stop();
}

static void networks(void **state)
{
	rig_start();
	rig_want("GET /networks", 200,
		 "[{\"Name\":\"bridge\",\"Id\":\"nnnn\",\"Created\":\"0001-01-01T00:00:00Z\","
		 "\"Scope\":\"local\",\"Driver\":\"bridge\",\"EnableIPv4\":true");
	rig_want_not("GET /networks?filters={\"type\":[\"custom\"]}", 200, "nnnn");
	rig_want("GET /networks?filters={\"type\":[\"x\"]}", 400, "invalid filter");
	rig_want_not("GET /networks?filters={\"driver\":[\"overlay\"]}", 200, "nnnn");
	MAP_PUT(&E.web.networks.endpoints, "bridge")->network = xstrdup("nnnn");
	MAP_GET(&E.web.networks.endpoints, "bridge")->ip = xstrdup("10.1.2.3");
	MAP_GET(&E.web.networks.endpoints, "bridge")->ip_prefix = 16;
	rig_want("GET /networks/nn", 200, "\"IPv4Address\":\"10.1.2.3/16\"");
	rig_want_not("GET /networks", 200, "10.1.2.3");
	rig_want("GET /networks/x", 404, "network x not found");
	rig_want("GET /networks/bridge?scope=swarm", 404, "network bridge not found");
	rig_want_body("POST /networks/create", "{\"Name\":\"bridge\"}", 403,
		      "predefined bridge network");
	rig_want_body("POST /networks/create", "{\"Name\":\"mine\"}", 201,
		      "{\"Id\":\"nnnn\",\"Warning\":\"\"}");
	assert_string_equal(E.asked, "network create mine");
	rig_want_body("POST /networks/create", "{\"Name\":\"o\",\"Driver\":\"overlay\"}", 503,
		      "This node is not a swarm manager");
	rig_want_body("POST /networks/create", "{\"Driver\":\"bridge\"}", 400, "name");
	rig_want("DELETE /networks/bridge", 204, "");
	assert_string_equal(E.asked, "network rm nnnn");
	table_done(&networking_config_table, &E.web.networks);
	rig_stop();
}

static void system_info(void **state)
{
	rig_start();
	rig_want("GET /info", 200, "\"ID\":\"the-id\",\"Containers\":2,\"ContainersRunning\":1");
	rig_want("GET /info", 200,
		 "\"Swarm\":{\"NodeID\":\"\",\"NodeAddr\":\"\",\"LocalNodeState\":\"inactive\","
		 "\"ControlAvailable\":false,\"Error\":\"\",\"RemoteManagers\":null}");
	rig_want("GET /info", 200, "\"LiveRestoreEnabled\":true");
	rig_want("GET /version", 200, "\"Components\":[{\"Name\":\"Engine\"");
	rig_want("GET /version", 200, "\"ApiVersion\":\"1.55\",\"MinAPIVersion\":\"1.24\"");
	rig_stop();
}

/* Events */

static struct strmap_entry attributes[] = {{(char *)"image", (char *)"busybox:1"},
					   {(char *)"name", (char *)"web"}};
static const struct strmap attribute_map = {attributes, 2};
static const struct engine_event start_event = {.type = "container",
						.action = "start",
						.id = "abc",
						.scope = "local",
						.time_ns = 3 * NS_PER_SEC + 1,
						.attributes = &attribute_map};

static bool passes(const char *filters)
{
	struct filters f = {0};
	struct err e = ERR_INIT;
	bool result;

	assert_ok(filters_parse(filters, event_filter_keys, &f, &e), &e);
	result = event_passes(&f, &start_event);
	filters_done(&f);
	return result;
}

static void event_filters(void **state)
{
	assert_true(passes(""));
	assert_true(passes("{\"event\":[\"start\"]}"));
	assert_false(passes("{\"event\":[\"star\"]}"));
	assert_true(passes("{\"container\":[\"web\"]}"));
	assert_true(passes("{\"container\":[\"ab\"],\"type\":[\"container\"]}"));
	assert_false(passes("{\"network\":[\"web\"]}"));
	assert_true(passes("{\"image\":[\"busybox\"]}"));
	assert_true(passes("{\"image\":[\"busybox:1\"]}"));
	assert_false(passes("{\"image\":[\"busybox:2\"]}"));
	assert_false(passes("{\"scope\":[\"swarm\"]}"));
	assert_true(passes("{\"label\":[\"name=web\"]}"));
	assert_false(passes("{\"label\":[\"other\"]}"));
}

static void events_kept_and_live(void **state)
{
	struct engine_event kept = start_event;
	auto_buf b = BUF_INIT(1 << 20);
	int fd;

	rig_start();
	E.kept = &kept;
	E.n_kept = 1;
	rig_want("GET /events?since=1&until=5", 200,
		 "{\"status\":\"start\",\"id\":\"abc\",\"from\":\"busybox:1\","
		 "\"Type\":\"container\",\"Action\":\"start\",\"Actor\":{\"ID\":\"abc\","
		 "\"Attributes\":{\"image\":\"busybox:1\",\"name\":\"web\"}},"
		 "\"scope\":\"local\",\"time\":3,\"timeNano\":3000000001}\n");
	rig_want_not("GET /events?since=4&until=5", 200, "abc");
	rig_want("GET /events?since=5&until=4", 400, "cannot be after");
	rig_want("GET /events?filters={\"x\":[\"y\"]}", 400, "invalid filter 'x'");
	fd = rig_open("GET /events?filters={\"type\":[\"container\"]}", "\r\n");
	cl_expect(fd, &b, "\r\n\r\n");
	assert_null(strstr(buf_text(&b), "abc"));
	kept.id = "def";
	engine_event(NULL, &kept);
	cl_expect(fd, &b, "def");
	kept.type = "node";
	kept.id = "ghi";
	engine_event(NULL, &kept);
	fix_settle(30);
	close(fd);
	fix_wait(!E.watch);
	assert_null(strstr(buf_text(&b), "ghi"));
	rig_stop();
}

static void events_until_soon(void **state)
{
	auto_free char *line =
		xasprintf("GET /events?until=%.3f", (double)clock_wall_ns() / NS_PER_SEC + 0.2);

	rig_start();
	rig_want(line, 200, "");
	assert_null(E.watch);
	rig_stop();
}

/* Swarm events */

static struct buf seen;
static int64_t seen_ns;

static void see(void *arg, const struct engine_event *ev)
{
	seen_ns = ev->time_ns;
	buf_addf(&seen, "%s %s %s %s", ev->scope, ev->type, ev->action, ev->id);
	for (size_t i = 0; i < ev->attributes->n; i++)
		buf_addf(&seen, " %s=%s", ev->attributes->v[i].key, ev->attributes->v[i].value);
	buf_addc(&seen, '\n');
}

static void updates_are_told(void **state)
{
	struct engine_watch watch = {.event = see};
	struct store *store = store_new();
	struct swarm_events *s = swarm_events_attach(NULL, store, NULL);
	struct service *svc = object_new(KIND_SERVICE, "s1", 0);
	const struct service *old;
	struct store_result result;
	struct changes c;

	memset(&E, 0, sizeof E);
	seen = BUF_INIT(1 << 16);
	engine_watch_add(NULL, &watch);
	changes_init(&c);
	svc->spec.name = xstrdup("web");
	changes_create(&c, &svc->o);
	store_apply_changes(store, &c, &result);
	for (int i = 0; i < 2; i++) {
		old = store_service(store, "s1");
		svc = object_clone(&old->o);
		if (!svc->update_status)
			svc->update_status = xcalloc(1, sizeof *svc->update_status);
		svc->update_status->state = i ? UPDATE_ROLLBACK_STARTED : UPDATE_UPDATING;
		if (i) {
			svc->spec.task.container = xcalloc(1, sizeof *svc->spec.task.container);
			svc->spec.task.container->image = xstrdup("box:2");
		}
		changes_truncate(&c, 0);
		changes_update(&c, &old->o, &svc->o, 70 + i);
		store_apply_changes(store, &c, &result);
		assert_int_equal(result.verdict, STORE_APPLIED);
	}
	assert_string_equal(buf_text(&seen),
			    "swarm service create s1 name=web\n"
			    "swarm service update s1 name=web updatestate.new=updating\n"
			    "swarm service update s1 image.new=box:2 image.old= name=web "
			    "updatestate.new=rollback_started updatestate.old=updating\n");
	/* An event has the time of its change, so it is the same on every manager. */
	assert_int_equal(seen_ns, 71);
	changes_done(&c);
	swarm_events_detach(s);
	store_free(store);
	buf_done(&seen);
}

static void swarm_events(void **state)
{
	struct engine_watch watch = {.event = see};
	struct store *store = store_new();
	struct swarm_events *s = swarm_events_attach(NULL, store, NULL);
	const struct object *old;
	struct changes c;
	struct store_result result;
	struct node *n = object_new(KIND_NODE, "n1", 0), *m;
	struct network *net;

	memset(&E, 0, sizeof E);
	seen = BUF_INIT(1 << 16);
	engine_watch_add(NULL, &watch);
	changes_init(&c);
	n->description.hostname = xstrdup("host1");
	changes_create(&c, &n->o);
	store_apply_changes(store, &c, &result);
	assert_int_equal(result.verdict, STORE_APPLIED);
	changes_truncate(&c, 0);
	old = store_get(store, KIND_NODE, "n1");
	m = object_clone(old);
	m->status.state = NODE_READY;
	m->spec.availability = AVAILABILITY_DRAIN;
	changes_update(&c, old, &m->o, 1);
	store_apply_changes(store, &c, &result);
	assert_int_equal(result.verdict, STORE_APPLIED);
	/* A network's remove event is sent when its removal begins, and not again when it ends. */
	net = object_new(KIND_NETWORK, "o1", 0);
	net->spec.name = xstrdup("over");
	changes_truncate(&c, 0);
	changes_create(&c, &net->o);
	store_apply_changes(store, &c, &result);
	old = store_get(store, KIND_NETWORK, "o1");
	net = object_clone(old);
	net->pending_delete = true;
	str_set(&net->spec.name, "o1");
	changes_truncate(&c, 0);
	changes_update(&c, old, &net->o, 1);
	store_apply_changes(store, &c, &result);
	changes_truncate(&c, 0);
	changes_delete(&c, store_get(store, KIND_NETWORK, "o1"));
	store_apply_changes(store, &c, &result);
	assert_int_equal(result.verdict, STORE_APPLIED);
	assert_string_equal(buf_text(&seen),
			    "swarm node create n1 name=host1\n"
			    "swarm node update n1 availability.new=drain availability.old=active "
			    "name=host1 state.new=ready state.old=unknown\n"
			    "swarm network create o1 name=over type=overlay\n"
			    "swarm network remove o1 name=over type=overlay\n");
	changes_done(&c);
	swarm_events_detach(s);
	store_free(store);
	buf_done(&seen);
}

/*
 * Each request gets exactly one response, even if it is invalid. A second would abort the daemon.
 */
static void services_outside_of_a_swarm(void **state)
{
	rig_start();
	rig_want_body("POST /services/create", "{\"Name\":\"web\"}", 503, "not a swarm manager");
	rig_want_body("POST /services/create", "{}", 503, "not a swarm manager");
	rig_stop();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(images),
		TEST(histories_and_prunes),
		TEST(usage_of_the_disk),
		TEST(saves),
		TEST(commits),
		TEST(imports),
		TEST(loads_in_pieces),
		TEST(a_broken_upload_loads_nothing),
		TEST(a_pull_is_told_as_it_goes),
		TEST(a_push_is_told_as_it_goes),
		TEST(registries),
		TEST(networks),
		TEST(system_info),
		TEST(event_filters),
		TEST(events_kept_and_live),
		TEST(events_until_soon),
		TEST(swarm_events),
		TEST(updates_are_told),
		TEST(services_outside_of_a_swarm),
	};

	return RUN_TESTS(tests);
}
