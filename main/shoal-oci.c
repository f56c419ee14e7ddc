/*
 * shoal-oci: the OCI runtime command, which is implemented in runtime/oci.
 */
#include "runtime/oci/oci.h"

int main(int argc, char **argv)
{
	return oci_main(argc, argv);
}
