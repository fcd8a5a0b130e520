module kernels

go 1.27.0

require modernc.org/sqlite v1.64.0
