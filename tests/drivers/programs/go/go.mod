module drivers

go 1.27.0

require (
	github.com/mattn/go-sqlite3 v1.14.58
	github.com/ncruces/go-sqlite3 v0.39.1
	modernc.org/sqlite v1.64.0
)
