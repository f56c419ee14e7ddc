# The injector needs libdw, which only the part `faults` installs. It is linked by name,
# so that a build directory that was configured without the package can build it later.
add_executable(fault-tool EXCLUDE_FROM_ALL fault_tool.c calls.c stack.c)
target_link_libraries(fault-tool PRIVATE shoal_base dw)
set_target_properties(fault-tool PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
