module kernels

go 1.26.0

require modernc.org/sqlite v1.64.0
