// The protocol is that of client.py, for one statement. With a RATE, the client
// behaves like a web server: requests arrive at random times and use the default
// connection pool, beside readsPerSecond runs of the query in the last argument.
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

	_ "modernc.org/sqlite"
)

const readsPerSecond = 200

var (
	db      *sql.DB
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

func request(statement string, arrival time.Time, timed bool) {
	_, err := db.Exec(statement, rand.Intn(1<<30))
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

func serve(statement string, rate float64, timed bool) {
	for at := time.Now(); at.Before(end); at = at.Add(duration(rand.ExpFloat64() / rate)) {
		time.Sleep(time.Until(at))
		running.Go(func() { request(statement, at, timed) })
	}
}

func main() {
	statement, threads, rate := os.Args[2], int(argument(3)), argument(5)
	db = must(sql.Open("sqlite", "file:"+os.Args[1]+"?_pragma=busy_timeout(5000)&_pragma=synchronous(FULL)"))
	must(db.Exec("PRAGMA user_version"))
	fmt.Println("ready")
	fmt.Scanln()
	end = time.Now().Add(duration(argument(4)))
	if rate > 0 {
		running.Go(func() { serve(os.Args[6], readsPerSecond, false) })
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
