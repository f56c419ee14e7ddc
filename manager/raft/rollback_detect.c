/*
 * Storage and comparison of rollback marks; see rollback_detect.h.
 */
#include "manager/raft/rollback_detect.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/limits/swarm/raft.h"
#include "base/log.h"
#include "base/mem.h"
#include "manager/world/world.h"

#define FILE_NAME "standing.json"
#define OTHERS_MAX (2 * LIMIT_MANAGERS) /* the most recently seen managers are kept */

#define T struct rollback_mark
static const struct field rollback_mark_fields[] = {
	FIELD_U64(T, 1, raft_id, "RaftID", 0), FIELD_U64(T, 2, count, "Count", 0),
	FIELD_U64(T, 3, nonce, "Chance", 0),   FIELD_U64(T, 4, last_index, NULL, 0),
	FIELD_I64(T, 5, wall_ns, NULL, 0),     FIELD_U64(T, 6, sent_count, NULL, 0),
	FIELD_U64(T, 7, sent_nonce, NULL, 0),  FIELD_U64(T, 8, term, NULL, 0),
};
#undef T
TABLE_DEFINE(rollback_mark, rollback_mark_fields, TABLE_REST(rollback_mark));

/* The marks last received from and sent to another manager. */
struct other {
	char *node;
	uint64_t raft_id, count, nonce;
	uint64_t sent_count, sent_nonce;
	uint64_t before_count, before_nonce; /* the previously received mark; not stored */
	bool in_contact;                     /* it has sent a mark since our last increment */
	bool in_count;                       /* the mark being written is recorded as sent to it */
};
#define T struct other
static const struct field other_fields[] = {
	FIELD_STR(T, 0, node, "NodeID", FIELD_REQUIRED),
	FIELD_U64(T, 0, raft_id, "RaftID", 0),
	FIELD_U64(T, 0, count, "Count", 0),
	FIELD_U64(T, 0, nonce, "Chance", 0),
	FIELD_U64(T, 0, sent_count, "ToldCount", 0),
	FIELD_U64(T, 0, sent_nonce, "ToldChance", 0),
};
#undef T
static TABLE_DEFINE(other, other_fields);

struct kept {
	struct rollback_mark own;
	LIST_OF(struct other) others; /* least recently seen first */
	char *outdated;
};
#define T struct kept
static const struct field kept_fields[] = {
	FIELD_OBJ(T, 0, own, "Own", 0, rollback_mark),
	FIELD_LIST(T, 0, others, "Others", 0, other),
	FIELD_STR(T, 0, outdated, "Outdated", FIELD_OMIT),
};
#undef T
static TABLE_DEFINE(kept, kept_fields);

struct rollback_marks {
	const struct world *world;
	char *dir;
	struct kept kept;
	struct counting *counting; /* the write running on the thread pool */
	bool unsaved;              /* there are changes that the next write must store */
	bool owed;                 /* see rollback_marks_count_is_owed() */
};

struct counting {
	struct world_work work;
	struct rollback_marks *rollback_marks; /* NULL if the write was cancelled */
	char *dir;
	struct rollback_mark own;
	struct buf json;
	int status;
};

/* Held during a write, so that a cancelled write cannot overwrite a newer file. */
static pthread_mutex_t counting_lock = PTHREAD_MUTEX_INITIALIZER;

static int json_store(const char *dir, const struct buf *json)
{
	auto_close int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 ? -errno : file_write_atomic(fd, FILE_NAME, json->p, json->len, 0600);
}

static int kept_store(struct rollback_marks *s, struct err *e)
{
	auto_buf json = BUF_INIT(LIMIT_FILE_SMALL);
	int rc = json_write(&kept_table, &s->kept, &json);

	if (rc == 0)
		rc = json_store(s->dir, &json);
	s->unsaved &= rc < 0;
	return rc < 0 ? err_code(e, rc, "cannot write %s/%s", s->dir, FILE_NAME) : 0;
}

static int kept_load(struct rollback_marks *s, struct err *e)
{
	auto_buf json = BUF_INIT(LIMIT_FILE_SMALL);
	auto_close int fd = open(s->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = fd < 0 ? -errno : file_read_at(fd, FILE_NAME, &json);

	if (rc == -ENOENT)
		return 0;
	if (rc < 0 && rc != -EMSGSIZE)
		return err_code(e, rc, "cannot read %s/%s", s->dir, FILE_NAME);
	/* Starting over is safe: the others treat this manager as an old copy, and it rejoins. */
	if (rc < 0 || json_read(&kept_table, buf_text(&json), json.len, &s->kept, NULL) < 0)
		log_warn("%s/%s is damaged and will be recreated; if the swarm has other managers, "
			 "this one will fetch its state from them again",
			 s->dir, FILE_NAME);
	return 0;
}

static struct rollback_mark next_count(const struct rollback_marks *s)
{
	struct rollback_mark own = s->kept.own;

	own.count++;
	own.nonce = world_random_u64(s->world) & INT64_MAX; /* JSON integers are signed */
	return own;
}

static int start_count(struct rollback_marks *s, struct err *e)
{
	struct rollback_mark before = s->kept.own;
	int rc;

	s->kept.own = next_count(s);
	rc = kept_store(s, e);
	if (rc < 0) /* never send a mark that is not on disk */
		s->kept.own = before;
	s->owed = rc < 0;
	return rc;
}

static void counting_run(struct world_work *w)
{
	struct counting *c = container_of(w, struct counting, work);

	(void)pthread_mutex_lock(&counting_lock);
	if (c->status == 0)
		c->status = c->rollback_marks ? json_store(c->dir, &c->json) : -ECANCELED;
	(void)pthread_mutex_unlock(&counting_lock);
}

static void others_mark_sent(struct kept *k, const struct rollback_mark *own)
{
	LIST_EACH (o, &k->others)
		if (o->in_count) {
			o->sent_count = own->count;
			o->sent_nonce = own->nonce;
		}
}

static void counting_done(struct world_work *w)
{
	struct counting *c = container_of(w, struct counting, work);
	struct rollback_marks *s = c->rollback_marks;

	if (s && c->status < 0)
		log_warn("cannot record this manager's progress: cannot write %s/%s: %s", c->dir,
			 FILE_NAME, strerror(-c->status));
	if (s) {
		s->counting = NULL;
		s->unsaved |= c->status < 0;
		s->owed |= c->status < 0;
	}
	if (s && c->status == 0 && c->own.count != s->kept.own.count) {
		s->kept.own = c->own;
		others_mark_sent(&s->kept, &c->own);
	}
	buf_done(&c->json);
	free(c->dir);
	free(c);
}

/*
 * Encodes the file with the new mark. The mark is recorded as sent only to managers that are in
 * contact, so an old copy that runs in isolation does not catch up with what its peers remember.
 */
static int counted_write(struct rollback_marks *s, struct counting *c)
{
	struct kept *next = table_dup(&kept_table, &s->kept);
	int rc;

	next->own = c->own;
	for (size_t i = 0; i < next->others.n; i++) {
		struct other *o = &s->kept.others.v[i];

		next->others.v[i].in_count = o->in_count = o->in_contact;
		o->in_contact = false;
	}
	others_mark_sent(next, &c->own);
	rc = json_write(&kept_table, next, &c->json);
	table_free(&kept_table, next);
	return rc;
}

static void counting_start(struct rollback_marks *s, bool increment)
{
	struct counting *c = xcalloc(1, sizeof *c);

	c->work = (struct world_work){.run = counting_run, .done = counting_done};
	c->rollback_marks = s;
	c->dir = xstrdup(s->dir);
	buf_init(&c->json, LIMIT_FILE_SMALL);
	c->own = increment ? next_count(s) : s->kept.own; /* takes effect once it is on disk */
	c->status = increment ? counted_write(s, c) : json_write(&kept_table, &s->kept, &c->json);
	s->counting = c;
	s->unsaved = false;
	world_work(s->world, &c->work);
}

void rollback_marks_count(struct rollback_marks *s)
{
	s->owed = s->counting != NULL;
	if (!s->counting)
		counting_start(s, true);
}

bool rollback_marks_count_is_owed(const struct rollback_marks *s)
{
	return s->owed;
}

void rollback_marks_save(struct rollback_marks *s)
{
	/* An owed increment stores them too, and retries a failing disk less often. */
	if (s->unsaved && !s->counting && !s->owed)
		counting_start(s, false);
}

/* Cancels the pending write. */
static void counting_drop(struct rollback_marks *s)
{
	if (!s->counting)
		return;
	(void)pthread_mutex_lock(&counting_lock);
	s->counting->rollback_marks = NULL;
	(void)pthread_mutex_unlock(&counting_lock);
	s->counting = NULL;
	s->unsaved = true;
}

int rollback_marks_open(struct rollback_marks **ret, const char *dir, const struct world *world,
			uint64_t raft_id, struct err *e)
{
	struct rollback_marks *s = xcalloc(1, sizeof *s);
	int rc;

	s->world = world;
	s->dir = xstrdup(dir);
	rc = kept_load(s, e);
	if (rc == 0 && s->kept.own.raft_id != raft_id) {
		s->kept.own.raft_id = raft_id;
		str_set(&s->kept.outdated, NULL);
	}
	if (rc < 0) {
		rollback_marks_free(s);
		return rc;
	}
	if (start_count(s, e) < 0) /* a full disk must not prevent the start */
		log_warn("cannot record the start of this manager: %s", err_text(e));
	*ret = s;
	return 0;
}

void rollback_marks_free(struct rollback_marks *s)
{
	struct err e = ERR_INIT;

	if (!s)
		return;
	counting_drop(s);
	/* After the node has left the swarm, the directory may be gone. */
	if (s->unsaved && kept_store(s, &e) < 0)
		log_debug("cannot record the progress of the other managers: %s", err_text(&e));
	table_done(&kept_table, &s->kept);
	free(s->dir);
	free(s);
}

/* Finds or adds a manager and moves it to the end of the list. A full list evicts the first. */
static struct other *other_get(struct rollback_marks *s, const char *node)
{
	struct other found = {0}, *v = s->kept.others.v;
	size_t n = s->kept.others.n, at = 0;

	while (at < n && strcmp(v[at].node, node) != 0)
		at++;
	if (at == n && n < OTHERS_MAX) {
		v = LIST_ADD(&s->kept.others);
		v->node = xstrdup(node);
		return v;
	}
	if (at == n) {
		at = 0;
		table_done(&other_table, &v[0]);
		found.node = xstrdup(node);
	} else {
		found = v[at];
	}
	memmove(v + at, v + at + 1, (n - at - 1) * sizeof *v);
	v[n - 1] = found;
	return &v[n - 1];
}

bool rollback_marks_send(struct rollback_marks *s, const char *node, struct rollback_mark *ret)
{
	const struct rollback_mark *own = &s->kept.own;
	struct other *o = other_get(s, node);
	struct err e = ERR_INIT;

	*ret = (struct rollback_mark){.raft_id = own->raft_id,
				      .count = own->count,
				      .nonce = own->nonce,
				      .sent_count = o->sent_count,
				      .sent_nonce = o->sent_nonce};
	if (own->count == 0)
		return false;
	if (o->sent_count == own->count && o->sent_nonce == own->nonce)
		return true;
	if (s->counting) /* a write is running, so this cannot be recorded yet */
		return false;
	o->sent_count = own->count;
	o->sent_nonce = own->nonce;
	if (kept_store(s, &e) == 0)
		return true;
	log_warn("cannot record the progress reported to the other managers: %s", err_text(&e));
	o->sent_count = ret->sent_count;
	o->sent_nonce = ret->sent_nonce;
	return false;
}

/* Returns whether the sender has forgotten a mark that we received from it. */
static bool has_forgotten(const struct other *known, const struct rollback_mark *now)
{
	return known->count > now->sent_count ||
	       (known->count == now->sent_count && known->nonce != now->sent_nonce);
}

int rollback_marks_check(struct rollback_marks *s, const char *node,
			 const struct rollback_mark *other, struct err *e)
{
	struct other *known = other_get(s, node);
	bool same = known->raft_id == other->raft_id;

	if (same && known->count == other->count && known->nonce == other->nonce) {
		known->in_contact = true;
		return 0;
	}
	if (same && known->before_count == other->count && known->before_nonce == other->nonce)
		return 0; /* an earlier mark, overtaken by a later one on another stream */
	if (same && has_forgotten(known, other))
		return err_set(e, -ESTALE,
			       "the state of manager %s is an old copy: it was restored and lacks "
			       "changes that it had acknowledged (its counter went back to %" PRIu64
			       " from %" PRIu64 ")",
			       node, other->sent_count, known->count);
	known->before_count = known->count;
	known->before_nonce = known->nonce;
	known->raft_id = other->raft_id;
	known->count = other->count;
	known->nonce = other->nonce;
	known->in_contact = true;
	s->unsaved = true;
	return 0;
}

const char *rollback_marks_outdated(const struct rollback_marks *s)
{
	return s->kept.outdated;
}

void rollback_marks_set_outdated(struct rollback_marks *s, const char *why)
{
	struct err e = ERR_INIT;

	counting_drop(s);
	str_set(&s->kept.outdated, why);
	if (kept_store(s, &e) < 0)
		log_error("cannot record that this manager's state is an old copy: %s",
			  err_text(&e));
}
