/*
 * Limits of the resources that nodes offer and tasks request.
 */
#pragma once

#define LIMIT_GENERICS 256u               /* generic resources of a node, or of a service */
#define LIMIT_GENERIC_NAME 128u           /* characters of a resource's kind or name */
#define LIMIT_GENERIC_NUMBER 1000000000LL /* maximum count of one kind */
#define LIMIT_TASK_DEVICES 64u /* devices of one task, or in a node's list of permitted devices */
#define LIMIT_PRIVILEGED_DEVICES 4096u /* host devices given to a privileged container */
#define LIMIT_SERVICE_PORTS 1024u      /* ports of one service, or of one container */
