package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"time"
)

// engineVariable makes the process an engine. It has the addresses of the servers.
const engineVariable = "GROUPS_EXAMPLE_SERVERS"

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "groups:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, 8*time.Minute)
	defer cancel()
	if servers := os.Getenv(engineVariable); servers != "" {
		return engineProcess(ctx, servers, os.Args[1])
	}
	if data := os.Getenv(serverVariable); data != "" {
		return serverProcess(ctx, data, os.Args[1])
	}
	return play(ctx, os.Stdout)
}

// engineProcess runs an engine for the scenario. It prints each job that it begins. After the line
// "hold" on standard input its jobs take until the line "go", so the scenario can kill it in their midst.
func engineProcess(ctx context.Context, servers, name string) error {
	var held sync.RWMutex
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); fmt.Fprintln(os.Stdout, "ok") {
			if lines.Text() == "hold" {
				held.Lock()
			} else {
				held.Unlock()
			}
		}
		os.Exit(0) // the scenario has ended
	}()
	return engine(ctx, servers, groupOf(name), name, func() { fmt.Fprintln(os.Stdout, "ok") }, func(job string) {
		fmt.Fprintln(os.Stdout, job)
		held.RLock()
		defer held.RUnlock()
	})
}
