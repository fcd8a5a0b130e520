// Usage: PROGRAM PATH. ../../scenario.py describes the commands. A build tag selects the driver.
package main

import (
	"bufio"
	"database/sql"
	"fmt"
	"log"
	"os"
	"strings"
)

func add(db *sql.DB, tag string) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var count int
	if err = tx.QueryRow("SELECT count(*) FROM t").Scan(&count); err != nil {
		return err
	}
	if _, err = tx.Exec("INSERT INTO t(tag, seen) VALUES(?, ?)", tag, count); err != nil {
		return err
	}
	return tx.Commit()
}

func reply(value any, err error) {
	if err != nil {
		fmt.Println("error", err)
	} else {
		fmt.Println("ok", value)
	}
}

func main() {
	db, err := sql.Open(driver, "file:"+os.Args[1]+"?"+settings)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	var cursor *sql.Rows
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch verb, argument, _ := strings.Cut(input.Text(), " "); verb {
		case "exec":
			_, err = db.Exec(argument)
			reply("", err)
		case "add": // Requests overlap, so the pool opens and closes connections.
			go func() { reply(argument, add(db, argument)) }()
		case "open":
			cursor, err = db.Query(argument)
			reply(err == nil && cursor.Next(), err)
		case "drain":
			count := 1
			for cursor.Next() {
				count++
			}
			reply(count, cursor.Err())
		}
	}
}
