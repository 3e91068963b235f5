package main

import (
	"context"
	"errors"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/message"
)

// jobsAtOnce is how many jobs an engine works on. It is the prefetch in realm.yaml.
const jobsAtOnce = 4

// engine is a member of a group. While it is the active one, it works on jobs.
func engine(ctx context.Context, servers, group, name string, ready func(), work func(job string)) error {
	c, err := client.Connect(ctx, servers, client.WithName(name))
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	g, err := c.Group(ctx, "jobs", group)
	if err != nil {
		return err
	}
	s, err := c.Subscribe(ctx, "jobs", client.InGroup(g))
	if err != nil {
		return err
	}
	ready()
	return s.Consume(ctx, func(ctx context.Context, job client.Delivery) error {
		work(string(job.Body()))
		// The result and the acknowledgement are one step, and only the active member can take it.
		result := (&message.Message{Body: job.Body()}).SetString("engine", name)
		_, err := c.Tx().Publish("results", result).Ack(job).Commit(ctx)
		if errors.Is(err, client.ErrDeliveryGone) {
			return nil // the job was delivered twice, and is complete
		}
		return err
	}, client.Workers(jobsAtOnce))
}
