//go:build mattn

package main

import _ "github.com/mattn/go-sqlite3"

const driver, pragmas = "sqlite3", "?_busy_timeout=5000&_journal_mode=WAL&_synchronous=%s"
