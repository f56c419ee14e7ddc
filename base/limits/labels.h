/*
 * Limits of Shoal's own labels.
 */
#pragma once

#define LIMIT_LABEL_WARNINGS 10u /* warnings about unknown labels in one set of labels */
