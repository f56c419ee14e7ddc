shoal_library(agent DEPS net registry image container model base YAML ZLIB)
