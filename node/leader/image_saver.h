/*
 * The leader saves the images that came from no registry in the backup repository.
 *
 * repository_maintenance.c drives it, because a result must not be recorded while one of its jobs
 * runs, and because retention must not begin while an image is being saved.
 */
#pragma once

#include <stdbool.h>

struct engine;
struct image_saver;
struct manager;

/* `wake` asks for a call of image_saver_step() from the event loop. */
struct image_saver *image_saver_new(struct manager *m, struct engine *engine,
				    void (*wake)(void *arg), void *arg);
/* Cancels its work. */
void image_saver_free(struct image_saver *s);
bool image_saver_is_busy(const struct image_saver *s);
/*
 * Records a result, or begins to save an image that is due. Call it after changes of the store,
 * while no job runs. Returns whether jobs must wait. A state that is due waits for no upload.
 */
bool image_saver_step(struct image_saver *s);
