//go:build integration

package client_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
)

// The calls that ask every server return the answers of the others, and name the one that is down.
func TestCallsToEveryServerNameTheMissingOne(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		servers := startServers(t, 3)
		operator := admin.New(servers.Connect(t))
		servers.Kill("s3")
		onlyS3 := func(problems []admin.ServerProblem) bool { return len(problems) == 1 && problems[0].Server == "s3" }

		levels, err := operator.SetLogLevels(t.Context(), admin.LogLevelsChange{Levels: "error", For: time.Minute})
		if err != nil || len(levels.Servers) != 2 || !onlyS3(levels.Unreachable) || levels.Servers[0].Components[0].Level != "error" {
			t.Errorf("the new log levels are %+v: %v", levels, err)
		}
		pass(2 * time.Minute)
		if levels, err = operator.LogLevels(t.Context(), "s1"); err != nil || levels.Servers[0].Components[0].Level == "error" {
			t.Errorf("the log levels have not reverted: %+v, %v", levels, err)
		}
		if _, err := operator.LogLevels(t.Context(), "s3"); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("the log levels of a server that is down: %v", err)
		}
		page, err := operator.Events(t.Context(), admin.EventsRequest{Kinds: []string{"server-down"}})
		if err != nil || len(page.Events) != 1 || !onlyS3(page.Unreachable) {
			t.Errorf("two servers have seen one event, and the page is %+v: %v", page, err)
		}
	})
}

func TestFollowerOfEventsReportsItsGaps(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, func(t *testing.T) {
		servers := startServers(t, 3)
		operator := admin.New(servers.Connect(t))
		ctx, cancel := context.WithCancel(t.Context())
		var kinds []string
		ended := make(chan error)
		go func() {
			ended <- operator.FollowEvents(ctx, admin.EventsRequest{Since: time.Now().Add(time.Millisecond)}, func(e admin.RealmEvent) error {
				if e.Server == "s3" && (strings.HasPrefix(e.Kind, "events-") || e.Kind == "server-started") {
					kinds = append(kinds, e.Kind)
				}
				return nil
			})
		}()
		pass(time.Second)
		servers.Kill("s3")
		pass(20 * time.Second)
		servers.Restart("s3")
		pass(20 * time.Second)
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		if !slices.Equal(kinds, []string{"events-paused", "events-missed", "server-started"}) {
			t.Errorf("the events of s3 are %v", kinds)
		}
	})
}
