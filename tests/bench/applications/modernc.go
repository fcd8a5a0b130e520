//go:build !mattn

package main

import _ "modernc.org/sqlite"

const driver, pragmas = "sqlite", "?_pragma=busy_timeout(5000)&_pragma=synchronous(%s)"
