# Each program links only the layers that it needs.
function(shoal_program name source)
	if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${source})
		add_executable(${name} ${source})
		target_link_libraries(${name} PRIVATE ${ARGN})
		set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
	endif()
endfunction()

# The shim is linked statically because every container has one, and each page that the dynamic
# linker writes to would be private to each shim. The OCI command is static because it starts
# several times per container. Both use only libc, jansson and libseccomp.
function(shoal_static_program name)
	add_executable(${name} ${name}.c)
	target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR})
	set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
	if(SHOAL_SANITIZE)
		target_link_libraries(${name} PRIVATE ${ARGN} shoal_base)
		return()
	endif()
	foreach(lib ${ARGN} shoal_base)
		target_link_libraries(${name} PRIVATE $<TARGET_FILE:${lib}>)
		add_dependencies(${name} ${lib})
	endforeach()
	target_link_libraries(${name} PRIVATE -l:libjansson.a -l:libseccomp.a m)
	target_link_options(${name} PRIVATE -static-pie)
endfunction()
shoal_static_program(shoal-shim shoal_container)
shoal_static_program(shoal-oci shoal_oci shoal_container)

# The Compose reader is static because it starts for every deployment of a stack.
shoal_static_program(shoal-compose shoal_model shoal_container)
if(SHOAL_SANITIZE)
	target_compile_definitions(shoal-compose PRIVATE SHOAL_SANITIZED)
else()
	# OpenSSL's own dependencies differ between systems: on Debian 13 they include zlib and zstd.
	target_link_libraries(shoal-compose PRIVATE -l:libyaml.a ${OPENSSL_STATIC_LIBRARIES} ${UNISTRING_ARCHIVE})
endif()

# Containers see this as /sbin/docker-init. It is static because it must run in any image.
add_executable(shoal-init shoal-init.c)
set_target_properties(shoal-init PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
target_compile_options(shoal-init PRIVATE -fno-sanitize=all)
target_link_options(shoal-init PRIVATE -static-pie -fno-sanitize=all)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64" AND NOT SHOAL_SANITIZE)
	target_sources(shoal-oci PRIVATE entry_oci.c)
	set_source_files_properties(entry_oci.c PROPERTIES COMPILE_OPTIONS
		"-ffreestanding;-fno-stack-protector;-fcf-protection=none;-U_FORTIFY_SOURCE")
	target_link_options(shoal-oci PRIVATE -Wl,-e,shoal_oci_entry)
endif()

shoal_program(shoal-log shoal-log.c shoal_logging)

# The unpacker starts for every archive, so it loads only the libraries that it calls. The layers are
# named as files, because their targets would add all of the daemon's libraries.
add_executable(shoal-unpack shoal-unpack.c unpack_main.c)
target_include_directories(shoal-unpack PRIVATE ${PROJECT_SOURCE_DIR})
set_target_properties(shoal-unpack PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
if(SHOAL_SANITIZE OR SHOAL_FUZZ) # instrumentation keeps unused code alive
	target_link_libraries(shoal-unpack PRIVATE shoal_agent)
else()
	foreach(lib shoal_agent shoal_builder shoal_image shoal_container shoal_model shoal_base)
		target_link_libraries(shoal-unpack PRIVATE $<TARGET_FILE:${lib}>)
		add_dependencies(shoal-unpack ${lib})
	endforeach()
	target_link_libraries(shoal-unpack PRIVATE PkgConfig::ISAL PkgConfig::ZSTD PkgConfig::LZMA
		BZip2::BZip2 PkgConfig::ZLIB PkgConfig::SECCOMP ${UNISTRING_ARCHIVE})
endif()

file(GLOB shoald_sources CONFIGURE_DEPENDS shoald.c daemon/*.c)
add_executable(shoald ${shoald_sources})
target_include_directories(shoald PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(shoald PRIVATE shoal_node shoal_api shoal_manager shoal_agent shoal_scheduler shoal_net
	shoal_image shoal_container shoal_model shoal_base)
set_target_properties(shoald PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
# libcurl must find the same host names as the rest of the daemon; see base/nss/nss.h.
target_link_options(shoald PRIVATE LINKER:--defsym=getaddrinfo=nss_getaddrinfo_interposed)
if(NOT SHOAL_RACES) # ThreadSanitizer does not support static programs
	add_dependencies(shoald shoal-shim shoal-init shoal-log shoal-compose)
endif()
add_dependencies(shoald shoal-unpack)

shoal_program(shoal shoal.c shoal_cli shoal_model shoal_base)

# Every build checks the version. Only these programs link it; the others get base/version.c.
set(version_source ${CMAKE_CURRENT_BINARY_DIR}/version.c)
add_custom_target(version-check BYPRODUCTS ${version_source} VERBATIM
	COMMAND ${CMAKE_COMMAND} -DOUTPUT=${version_source} -P ${PROJECT_SOURCE_DIR}/cmake/version.cmake)
add_library(build-version OBJECT ${version_source})
add_dependencies(build-version version-check)
target_include_directories(build-version PRIVATE ${PROJECT_SOURCE_DIR})
foreach(program shoald shoal shoal-shim shoal-oci)
	target_sources(${program} PRIVATE $<TARGET_OBJECTS:build-version>)
endforeach()

# Packing the relocations of the tables saves the loader from reading 24 bytes for each pointer.
include(CheckLinkerFlag)
check_linker_flag(C "LINKER:--fatal-warnings,-z,pack-relative-relocs" SHOAL_HAS_RELR)
if(SHOAL_HAS_RELR)
	target_link_options(shoald PRIVATE LINKER:-z,pack-relative-relocs)
	target_link_options(shoal PRIVATE LINKER:-z,pack-relative-relocs)
endif()

target_sources(shoald PRIVATE bundle.c)
target_sources(shoal PRIVATE bundle_client.c)
target_link_options(shoal PRIVATE LINKER:--wrap=getaddrinfo)

# An instrumented build is never released, and its generators would not start on every kernel.
if(SHOAL_SANITIZE OR SHOAL_RACES OR SHOAL_FUZZ)
	return()
endif()
if(NOT CMAKE_CROSSCOMPILING)
	add_subdirectory(reference)
endif()

# The programs that only deploy/release uses.
if(CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|aarch64)$")
	foreach(target launcher launcher-nft)
		add_executable(${target} launcher.c)
		# To store two pointers at once, gcc 14 would load one from a constant that needs a relocation.
		target_compile_options(${target} PRIVATE -ffreestanding -fvisibility=hidden
			-mstack-protector-guard=global -fno-tree-slp-vectorize)
		# On arm64 such code is position-independent too, and finds the guard without a relocation.
		if(CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64)
			target_compile_options(${target} PRIVATE -fno-PIE)
		endif()
		target_link_options(${target} PRIVATE -nostdlib -static-pie)
	endforeach()
	add_library(nft-preload MODULE nft_preload.c)
	target_compile_definitions(launcher-nft PRIVATE PRELOAD="libnft-preload.so")
	add_library(haproxy-unused MODULE haproxy_unused.c)
	set(versions ${CMAKE_CURRENT_SOURCE_DIR}/haproxy_unused.map)
	target_compile_options(haproxy-unused PRIVATE -fno-builtin)
	target_link_options(haproxy-unused PRIVATE LINKER:--version-script=${versions})
	set_target_properties(haproxy-unused PROPERTIES LINK_DEPENDS ${versions})
	add_dependencies(launcher launcher-nft nft-preload haproxy-unused)

	# A shim keeps shoal-log open, and may start it after an upgrade has removed its libraries.
	add_executable(shoal-log-static shoal-log.c bundle.c)
	target_include_directories(shoal-log-static PRIVATE ${PROJECT_SOURCE_DIR})
	foreach(lib shoal_logging shoal_container shoal_base)
		target_link_libraries(shoal-log-static PRIVATE $<TARGET_FILE:${lib}>)
		add_dependencies(shoal-log-static ${lib})
	endforeach()
	target_link_libraries(shoal-log-static PRIVATE jansson ${OPENSSL_STATIC_LIBRARIES} z m)
	target_link_options(shoal-log-static PRIVATE -static-pie)

	set_target_properties(launcher launcher-nft nft-preload haproxy-unused shoal-log-static PROPERTIES
		RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/release
		LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/release)
endif()
