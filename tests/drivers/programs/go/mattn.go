//go:build mattn

package main

import "github.com/mattn/go-sqlite3"

const driver, settings = "sqlite3", "_busy_timeout=30000&_txlock=immediate"

func init() {
	loadExtension = func(path string) error {
		_, err := (&sqlite3.SQLiteDriver{Extensions: []string{path}}).Open(":memory:")
		return err
	}
}
