shoal_library(model DEPS base YAML)
