/*
 * Limits of affinity rules.
 */
#pragma once

#define LIMIT_AFFINITY_NAMES 32u /* services in one label */
