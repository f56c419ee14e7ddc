shoal_library(container DEPS base SECCOMP JANSSON)
# gcc inlines trunc(), but clang calls it in libm.
target_link_libraries(shoal_container PUBLIC m)
