//go:build ncruces

package main

import _ "github.com/ncruces/go-sqlite3/driver"

const driver, settings = "sqlite3", "_pragma=busy_timeout(30000)&_txlock=immediate"
