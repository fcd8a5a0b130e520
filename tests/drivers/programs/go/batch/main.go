// Drives the manual's batching code, which batching.py puts into manual.go.
// batching.py describes the input and the output.
package main

import (
	"database/sql"
	"encoding/json"
	"os"
	"sync"

	_ "modernc.org/sqlite"
)

func run(tx *sql.Tx, statements []string) error {
	for _, statement := range statements {
		if statement == "panic" {
			panic("the request has a bug")
		}
		if _, err := tx.Exec(statement); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	const settings = "?_pragma=busy_timeout(30000)&_pragma=foreign_keys(1)&_txlock=immediate"
	db, err := sql.Open("sqlite", "file:"+os.Args[1]+settings)
	if err != nil {
		panic(err)
	}
	go commitBatches(db)
	var concurrent [][]string
	for input := json.NewDecoder(os.Stdin); input.Decode(&concurrent) == nil; {
		messages := make([]string, len(concurrent))
		var running sync.WaitGroup
		for i, statements := range concurrent {
			running.Go(func() {
				if err := write(func(tx *sql.Tx) error { return run(tx, statements) }); err != nil {
					messages[i] = err.Error()
				}
			})
		}
		running.Wait()
		if err := json.NewEncoder(os.Stdout).Encode(messages); err != nil {
			panic(err)
		}
	}
}
