// Transfers by the driver that the build tag names: PATH TAG COUNT
package main

import (
	"database/sql"
	"fmt"
	"log"
	"os"
	"strconv"
)

func main() {
	db, err := sql.Open(driver, "file:"+os.Args[1]+options)
	if err != nil {
		log.Fatal(err)
	}
	count, _ := strconv.Atoi(os.Args[3])
	done := 0
	for i := 0; i < count; i++ {
		if err := transfer(db, i); err != nil {
			log.Fatal(err)
		}
		done++
	}
	var sum int
	if err := db.QueryRow("SELECT sum(n) FROM accounts").Scan(&sum); err != nil {
		log.Fatal(err)
	}
	fmt.Println("committed", done, "sum", sum)
	db.Close()
}

func transfer(db *sql.DB, i int) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err = tx.Exec("UPDATE accounts SET n = n - 1 WHERE id = ?", 1+i%4); err != nil {
		return err
	}
	if _, err = tx.Exec("UPDATE accounts SET n = n + 1 WHERE id = ?", 1+(i+1)%4); err != nil {
		return err
	}
	if _, err = tx.Exec("INSERT INTO rows VALUES(?, ?)", os.Args[2], i); err != nil {
		return err
	}
	return tx.Commit()
}
