// This program runs the statements of client.py with modernc.org/sqlite, which
// makes its own system calls and therefore needs `marmot run`.
//
// It listens on the abstract Unix socket that its argument names, prints "ready",
// and exits at the end of its standard input. Each socket connection is one
// database connection. A request is a JSON string: first the database's URI, and
// then statements. Each request gets one reply.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"

	"modernc.org/sqlite"
)

type reply struct {
	Code  int     `json:"code"` // SQLite's extended result code
	Error string  `json:"error"`
	Rows  [][]any `json:"rows"`
}

// newReply exits on an error that is not SQLite's, because the client could not
// tell its outcome.
func newReply(rows [][]any, err error) reply {
	if err == nil {
		return reply{Rows: rows}
	}
	var failure *sqlite.Error
	if !errors.As(err, &failure) {
		log.Fatal(err)
	}
	return reply{Code: failure.Code(), Error: failure.Error()}
}

func query(conn *sql.Conn, statement string) ([][]any, error) {
	rows, err := conn.QueryContext(context.Background(), statement)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var result [][]any
	for rows.Next() {
		values := make([]any, len(columns))
		targets := make([]any, len(columns))
		for i := range values {
			targets[i] = &values[i]
		}
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		result = append(result, values)
	}
	return result, rows.Err()
}

func serve(client net.Conn) {
	defer client.Close()
	requests, replies := json.NewDecoder(client), json.NewEncoder(client)
	var request string
	if requests.Decode(&request) != nil {
		return
	}
	db, err := sql.Open("sqlite", request)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	conn, err := db.Conn(context.Background())
	replies.Encode(newReply(nil, err))
	if err != nil {
		return
	}
	defer conn.Close()
	for requests.Decode(&request) == nil {
		replies.Encode(newReply(query(conn, request)))
	}
}

func accept(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go serve(client)
	}
}

func main() {
	listener, err := net.Listen("unix", "@"+os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	go accept(listener)
	fmt.Println("ready")
	io.Copy(io.Discard, os.Stdin)
}
