//go:build modernc

package main

import _ "modernc.org/sqlite"

const driver, settings = "sqlite", "_pragma=busy_timeout(30000)&_txlock=immediate"
