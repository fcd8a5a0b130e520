module drivers

go 1.26.0

require (
	github.com/mattn/go-sqlite3 v1.14.55
	github.com/ncruces/go-sqlite3 v0.38.0
	modernc.org/sqlite v1.64.0
)
