package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/perdure/perdure/bench"
	"github.com/perdure/perdure/bench/limit/ours"
	"github.com/perdure/perdure/bench/limit/ratio"
)

// door runs loads on the AMQP door of perdure, with new servers for each run.
type door struct{ binary *ours.Binary }

func (d door) paths(l load) []ratio.Path {
	return []ratio.Path{{Name: "AMQP door", Run: func(ctx context.Context) (ratio.Figures, error) { return d.run(ctx, l) }}}
}

func (d door) run(ctx context.Context, l load) (_ ratio.Figures, err error) {
	s, err := d.binary.StartDoor(ctx, l.Load)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	driver, err := driverOf(ctx, s)
	if err != nil {
		return nil, err
	}
	return driver.run(ctx, l)
}

func driverOf(ctx context.Context, s *bench.Servers) (amqpDriver, error) {
	leader, err := leaderOf(ctx, s)
	if err != nil {
		return amqpDriver{}, fmt.Errorf("find the leader: %w", err)
	}
	d := amqpDriver{leaders: []string{s.AMQPAddress(leader)}, usage: s.Usage}
	for _, name := range s.Names() {
		d.servers = append(d.servers, s.AMQPAddress(name))
	}
	return d, nil
}

// leaderOf returns the name of the server that leads the only cluster.
func leaderOf(ctx context.Context, s *bench.Servers) (_ string, err error) {
	ctx, cancel := context.WithTimeout(ctx, bench.Patience)
	defer cancel()
	c, err := s.Connect(ctx, "bench")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, c.Close(ctx)) }()
	for {
		status, err := c.Admin().Status(ctx)
		if err != nil {
			return "", err
		}
		if len(status.Clusters) > 0 && status.Clusters[0].Leader != "" {
			return status.Clusters[0].Leader, nil
		}
		if err := wait(ctx, 20*time.Millisecond); err != nil {
			return "", err
		}
	}
}
