shoal_library(logging DEPS container base JANSSON OPENSSL ZLIB)
