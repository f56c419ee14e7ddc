shoal_library(base DEPS UV MHD NGHTTP2 JANSSON OPENSSL PCRE SQLITE Threads::Threads m)
