/*
 * Measures task load for autoscaling.
 *
 * The managers say what to measure (SESSION_MEASURE in model/wire/session.h). Each period has one
 * round and one report. CPU usage and counter rates are averages since the previous round.
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/wire/session.h"

struct measurer;

typedef void (*measured_fn)(void *arg, const struct session_measured *m);

struct measurer *measurer_new(struct engine *e, measured_fn report, void *arg);
/* Replaces the current request, starting with the next round. */
void measurer_set(struct measurer *m, const struct session_measure *what);
/* Frees the measurer. No more callbacks are made. */
void measurer_free(struct measurer *m);
