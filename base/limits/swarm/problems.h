/*
 * Limits of problems and their webhook.
 */
#pragma once

#define LIMIT_PROBLEMS 500          /* listed problems of each severity */
#define LIMIT_PROBLEM_SLOW_MS 60000 /* until a wait without an error is a problem */
