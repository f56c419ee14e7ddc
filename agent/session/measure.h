/*
 * Measures tasks of this node as the managers ask (model/wire/session.h, SESSION_MEASURE): one round
 * each period, with one report. The use of processors and the rise of a counter are averages since
 * the round before. Called by main; knows nothing of services.
 */
#pragma once

#include "agent/engine/engine.h"

struct measurer;

typedef void (*measured_fn)(void *arg, const struct session_measured *m);

struct measurer *measurer_new(struct engine *e, measured_fn report, void *arg);
/* Replaces the present request, from the next round on. */
void measurer_set(struct measurer *m, const struct session_measure *what);
/* No callback comes after it. */
void measurer_free(struct measurer *m);
