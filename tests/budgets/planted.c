/*
 * A small regression, which tests/deploy/test_budgets.py links into a copy of lockstep.c's library.
 *
 * Each HTTP response costs about 10,000 more instructions, one more allocation and one more system
 * call.
 */
#include <dlfcn.h>
#include <microhttpd.h>
#include <stdlib.h>
#include <unistd.h>

#define ROUNDS 2000

enum MHD_Result MHD_queue_response(struct MHD_Connection *connection, unsigned status,
				   struct MHD_Response *response)
{
	static __typeof__(MHD_queue_response) *next;
	void *volatile block = malloc(1);

	free(block);
	(void)getppid();
	for (volatile int i = 0; i < ROUNDS; i++)
		;
	if (!next)
		next = (__typeof__(next))dlsym(RTLD_NEXT, "MHD_queue_response");
	return next(connection, status, response);
}
