// The protocol is that of client.py, for one statement. With a RATE, the client
// behaves like a web server: requests arrive at random times beside readsPerSecond
// runs of the query in the last argument. They share the default connection pool,
// unless the variable ONE_WRITE_CONNECTION gives the writes a pool of that size.
// If the last argument is "prepared", the statement is compiled only once.
package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"sync"
	"time"
)

const readsPerSecond = 200

var (
	end     time.Time
	running sync.WaitGroup
	mutex   sync.Mutex // It protects result.
	result  = struct {
		Done      int       `json:"done"`
		Failed    int       `json:"failed"`
		Latencies []float64 `json:"latencies"`
	}{Latencies: []float64{}}
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func argument(index int) float64 { return must(strconv.ParseFloat(os.Args[index], 64)) }

func duration(seconds float64) time.Duration { return time.Duration(seconds * 1e9) }

type executor func(arguments ...any) (sql.Result, error)

func executorOf(db *sql.DB, text string) executor {
	if os.Args[6] == "prepared" {
		return must(db.Prepare(text)).Exec
	}
	return func(arguments ...any) (sql.Result, error) { return db.Exec(text, arguments...) }
}

func request(statement executor, arrival time.Time, timed bool) {
	_, err := statement(rand.Intn(1 << 30))
	mutex.Lock()
	defer mutex.Unlock()
	if err != nil {
		result.Failed++
	} else if time.Now().Before(end) {
		result.Done++
	}
	if timed {
		result.Latencies = append(result.Latencies, time.Since(arrival).Seconds())
	}
}

func serve(statement executor, rate float64, timed bool) {
	for at := time.Now(); at.Before(end); at = at.Add(duration(rand.ExpFloat64() / rate)) {
		time.Sleep(time.Until(at))
		running.Go(func() { request(statement, at, timed) })
	}
}

func open() *sql.DB {
	db := must(sql.Open(driver, "file:"+os.Args[1]+fmt.Sprintf(pragmas, os.Getenv("SYNCHRONOUS"))))
	must(db.Exec("PRAGMA user_version"))
	return db
}

func main() {
	threads, rate := int(argument(3)), argument(5)
	db := open()
	readers := db
	if os.Getenv("ONE_WRITE_CONNECTION") != "" {
		db.SetMaxOpenConns(1)
		readers = open()
	}
	statement := executorOf(db, os.Args[2])
	fmt.Println("ready")
	fmt.Scanln()
	end = time.Now().Add(duration(argument(4)))
	if rate > 0 {
		running.Go(func() { serve(executorOf(readers, os.Args[6]), readsPerSecond, false) })
		serve(statement, rate, true)
	} else {
		db.SetMaxIdleConns(threads)
		for range threads {
			running.Go(func() {
				for now := time.Now(); now.Before(end); now = time.Now() {
					request(statement, now, false)
				}
			})
		}
	}
	running.Wait()
	fmt.Println(string(must(json.Marshal(result))))
}
