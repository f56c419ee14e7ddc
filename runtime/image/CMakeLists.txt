shoal_library(image DEPS model base ISAL ZSTD LZMA BZip2::BZip2)
