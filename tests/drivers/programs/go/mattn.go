//go:build mattn

package main

import _ "github.com/mattn/go-sqlite3"

const driver, settings = "sqlite3", "_busy_timeout=30000&_txlock=immediate"
