shoal_library(registry DEPS image model base)
