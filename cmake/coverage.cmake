# Instruments the layers and the daemon for `deploy/test meta:coverage`.
#
# Each program maps its counters from a file (%c) that all its processes share (%m), so the counts
# of a process that is killed, executes another program or changes its root directory are kept.
if(NOT CMAKE_C_COMPILER_ID MATCHES Clang)
	message(FATAL_ERROR "SHOAL_COVERAGE needs clang: -DCMAKE_C_COMPILER=clang")
endif()

get_property(layers GLOBAL PROPERTY SHOAL_LAYERS)
foreach(target ${layers} shoald)
	target_compile_options(${target} PRIVATE -O1 -fcoverage-mapping -fprofile-update=atomic
		-fprofile-instr-generate=${PROJECT_BINARY_DIR}/profiles/%m%c.profraw
		"SHELL:-mllvm -runtime-counter-relocation")
endforeach()
# The static programs link the layers as files, so they inherit no options.
foreach(target shoal_base shoal-shim shoal-oci shoal-compose shoal-log-static)
	target_link_options(${target} PUBLIC -fprofile-instr-generate)
endforeach()
