// PocketBase with synchronous=FULL, as a baseline for benchmarks. Each commit also
// waits for the duration in $ROUND_TRIP, while it has the write lock.
package main

import (
	"context"
	"log"
	"os"
	"syscall"
	"time"

	"github.com/pocketbase/pocketbase"
	"modernc.org/sqlite"
)

// time.Sleep can round up to a millisecond.
func wait(duration time.Duration) {
	left := syscall.NsecToTimespec(duration.Nanoseconds())
	for duration > 0 && syscall.Nanosleep(&left, &left) == syscall.EINTR {
	}
}

func main() {
	roundTrip, err := time.ParseDuration(os.Getenv("ROUND_TRIP"))
	if err != nil {
		log.Fatal(err)
	}
	sqlite.RegisterConnectionHook(func(conn sqlite.ExecQuerierContext, _ string) error {
		conn.(sqlite.HookRegisterer).RegisterCommitHook(func() int32 {
			wait(roundTrip)
			return 0
		})
		_, err := conn.ExecContext(context.Background(), "PRAGMA synchronous=FULL", nil)
		return err
	})
	if err := pocketbase.New().Start(); err != nil {
		log.Fatal(err)
	}
}
