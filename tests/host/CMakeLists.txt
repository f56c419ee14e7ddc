# Helper programs for the host tests and benchmarks.
if(TARGET shoal_container)
	add_executable(shim-tool shim_tool.c)
	target_include_directories(shim-tool PRIVATE ${PROJECT_SOURCE_DIR})
	target_link_libraries(shim-tool PRIVATE shoal_container shoal_base)
	add_dependencies(test-programs shim-tool)
	set_target_properties(shim-tool PROPERTIES
		RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
endif()
if(TARGET shoal_api)
	add_executable(api-tool api_tool.c)
	target_include_directories(api-tool PRIVATE ${PROJECT_SOURCE_DIR})
	target_link_libraries(api-tool PRIVATE shoal_api shoal_base)
	add_dependencies(test-programs api-tool)
	set_target_properties(api-tool PROPERTIES
		RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
endif()
if(TARGET shoal_agent)
	add_executable(proxy-config-tool proxy_config_tool.c)
	target_link_libraries(proxy-config-tool PRIVATE shoal_agent)
	add_dependencies(test-programs proxy-config-tool)
	set_target_properties(proxy-config-tool PROPERTIES
		RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
endif()
# leak-tool must run in any container, so it is linked statically, which rules out sanitizers.
if(NOT SHOAL_SANITIZE)
	add_executable(leak-tool leak_tool.c)
	target_link_options(leak-tool PRIVATE -static)
	add_dependencies(test-programs leak-tool)
	set_target_properties(leak-tool PROPERTIES
		RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
endif()
