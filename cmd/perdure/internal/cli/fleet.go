package cli

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/perdure/perdure/internal/fleet"
)

const (
	// StartTimeout is how long servers may take to become ready.
	StartTimeout = time.Minute
	// StopTimeout is how long servers may take to stop gracefully.
	StopTimeout = 15 * time.Second
	// ReadyPoll is the interval between two checks for something that is about to happen.
	ReadyPoll = 50 * time.Millisecond
)

// NewFleet prepares servers that run this program, with their files in dir. It starts none.
func (p *Program) NewFleet(dir string, ports []int) (*fleet.Fleet, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	return fleet.New(self, p.Environ, dir, ports), nil
}

// StopFleet stops all servers, gracefully if they can.
func StopFleet(f *fleet.Fleet) {
	ctx, cancel := context.WithTimeout(context.Background(), StopTimeout)
	defer cancel()
	f.Stop(ctx)
}
