/*
 * Limits of Dockerfiles and of the plans that are made from them.
 */
#pragma once

#define LIMIT_DOCKERFILE_INSTRUCTIONS 50000 /* instructions of a Dockerfile */
#define LIMIT_DOCKERFILE_LINE (1u << 20)    /* bytes of an instruction, without its heredocs */
#define LIMIT_DOCKERFILE_WORDS 250000       /* flags and arguments of all instructions */
#define LIMIT_DOCKERFILE_NESTING 32         /* variable references inside one another */
#define LIMIT_PLAN_BYTES (64u << 20)        /* bytes of a plan after expansion, for all platforms */
#define LIMIT_PLAN_STAGES 1000  /* stages of a Dockerfile, and of a plan for all platforms */
#define LIMIT_PLAN_SOURCES 1000 /* contexts, URLs and git repositories of a build */
#define LIMIT_PLAN_WARNINGS 100 /* warnings of a build; later ones are dropped */
