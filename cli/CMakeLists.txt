shoal_library(cli DEPS model base)
