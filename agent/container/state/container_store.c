/*
 * Stores each container as one JSON document in containers.db.
 */
#include <string.h>

#include "agent/container/state/container_live.h"
#include "base/log.h"

#define DOC_MAX (8u << 20)

struct checkpoint {
	struct job job;
	struct engine *engine;
	char *path;
};

static void container_checkpoint_run(struct job *j)
{
	struct checkpoint *c = container_of(j, struct checkpoint, job);

	j->status = db_checkpoint(c->path, &j->err);
}

static void checkpoint_done(struct job *j)
{
	struct checkpoint *c = container_of(j, struct checkpoint, job);

	if (j->status < 0)
		log_warn("cannot checkpoint containers.db: %s", err_text(&j->err));
	c->engine->containers->checkpointing = false;
	engine_release(c->engine);
	free(c->path);
	free(c);
}

static void checkpoint_when_due(struct engine *engine)
{
	struct checkpoint *c;

	if (engine->containers->checkpointing || !db_checkpoint_due(engine->containers->db))
		return;
	c = xcalloc(1, sizeof *c);
	c->job.run = container_checkpoint_run;
	c->job.done = checkpoint_done;
	c->engine = engine;
	c->path = xstrdup(db_path(engine->containers->db));
	engine->containers->checkpointing = true;
	engine_hold(engine);
	job_start(engine->config.loop, &c->job);
}

int container_store(struct container_live *l, struct err *err)
{
	auto_buf doc = BUF_INIT(DOC_MAX);
	int rc = json_write(&container_table, l->c, &doc);

	container_index_update(l->engine, &l->entry);
	if (rc < 0)
		return err_set(err, rc, "the container's configuration is too large to store");
	rc = !l->entry.created ? db_check_space(l->engine->containers->db, doc.len, err) : 0;
	if (rc < 0)
		return rc;
	rc = db_doc_put(l->engine->containers->db, "containers", l->c->id, buf_text(&doc), err);
	if (rc == 0 && container_is_durable(l->c))
		l->unsynced = true;
	checkpoint_when_due(l->engine);
	return rc;
}

void container_save(struct container_live *l)
{
	struct err err = ERR_INIT;

	if (container_store(l, &err) < 0)
		log_error("cannot store the state of container %s: %s", l->c->id, err_text(&err));
}

void container_forget(struct container_live *l)
{
	struct err err = ERR_INIT;

	if (db_doc_delete(l->engine->containers->db, "containers", l->c->id, &err) < 0 &&
	    err.code != -ENOENT)
		log_error("cannot remove container %s from the database: %s", l->c->id,
			  err_text(&err));
}

bool container_is_stored(const struct engine *engine, const char *id)
{
	auto_buf doc = BUF_INIT(DOC_MAX);
	struct err err;

	return db_doc_get(engine->containers->db, "containers", id, &doc, &err) != -ENOENT;
}

static int load_one(void *arg, const char *id, const char *doc, size_t n, struct err *err)
{
	struct engine *engine = arg;
	struct container *c = xcalloc(1, sizeof *c);

	/* An unreadable record must not keep the other containers from running. */
	if (json_read(&container_table, doc, n, c, err) < 0 || strcmp(c->id, id) != 0) {
		log_error("skipping container %s: cannot read its record: %s", id, err_text(err));
		table_free(&container_table, c);
		*err = ERR_INIT;
		return 0;
	}
	if (container_by_name(engine, c->name))
		str_set(&c->name, c->id);
	container_index_show(engine, &live_new(engine, c)->entry);
	return 0;
}

int containers_load(struct engine *engine, struct err *err)
{
	return db_doc_each(engine->containers->db, "containers", load_one, engine, err);
}
