shoal_library(agent DEPS builder net registry image container model base LDNS YAML ZLIB)
