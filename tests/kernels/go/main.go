// This program inserts a row into the database that its argument names. Its SQLite
// is pure Go, so it needs the system call filter of `marmot run`.
package main

import (
	"database/sql"
	"log"
	"os"

	_ "modernc.org/sqlite"
)

func main() {
	db, err := sql.Open("sqlite", os.Args[1]+"?_pragma=busy_timeout(30000)")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := db.Exec("INSERT INTO t VALUES('go')"); err != nil {
		log.Fatal(err)
	}
}
