// Usage: PROGRAM PATH. ../../scenario.py describes the commands. A build tag selects the driver.
package main

import (
	"bufio"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
)

const insert = "INSERT INTO t(tag) VALUES(?)"

// Only a driver that can load extensions sets this.
var loadExtension func(path string) error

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

func order(db *sql.DB, tag string) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err = tx.Exec(insert, tag); err != nil {
		return err
	}
	if text, err := os.ReadFile(tag); err != nil || len(text) > 0 {
		return errors.Join(err, errors.New("rejected"))
	}
	if _, err = tx.Exec(insert, tag); err != nil {
		return err
	}
	return tx.Commit()
}

func returning(db *sql.DB, tag string) (id int, err error) {
	if os.Getenv("FETCH") != "all" {
		err = db.QueryRow(insert+" RETURNING id", tag).Scan(&id)
		return id, err
	}
	rows, err := db.Query(insert+" RETURNING id", tag)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	for err == nil && rows.Next() {
		err = rows.Scan(&id)
	}
	return id, errors.Join(err, rows.Err())
}

func reply(argument string, value any, err error) {
	if err != nil {
		fmt.Printf("error %s: %v\n", argument, err)
	} else {
		fmt.Println("ok", value)
	}
}

func main() {
	url := "file:" + os.Args[1] + "?" + settings
	if extension := os.Getenv("EXTENSION"); extension != "" {
		if err := loadExtension(extension); err != nil {
			log.Fatal(err)
		}
		url += "&vfs=marmot"
	}
	db, err := sql.Open(driver, url)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	var cursor *sql.Rows
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		switch verb, argument, _ := strings.Cut(input.Text(), " "); verb {
		case "exec":
			_, err = db.Exec(argument)
			reply(argument, "", err)
		case "add": // Requests overlap, so the pool opens and closes connections.
			go func() { reply(argument, argument, add(db, argument)) }()
		case "order":
			go func() { reply(argument, argument, order(db, argument)) }()
		case "returning":
			id, err := returning(db, argument)
			reply(argument, fmt.Sprint(argument, " ", id), err)
		case "open":
			cursor, err = db.Query(argument)
			reply(argument, err == nil && cursor.Next(), err)
		case "drain":
			count := 1
			for cursor.Next() {
				count++
			}
			reply(argument, count, cursor.Err())
		}
	}
}
