//go:build integration

package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
)

var movedLetters = flag.Int("moved", 4000, "how many dead letters TestMoveOfLettersSurvivesKills moves")

// letterOrigins is the number of queues to which the letters return. Each needs steps of its own, so a small move also has many.
const letterOrigins = 40

func originOfLetter(n int) string { return fmt.Sprint("work-", n%letterOrigins) }

// The test kills the command, then the command with the leader, and then the leader alone. In the end each letter is in its own queue, once.
func TestMoveOfLettersSurvivesKills(t *testing.T) {
	testtier.Long(t)
	program, f := harness.Program(t), harness.New(t, 3)
	f.ServeAMQP()
	f.StartAll()
	f.Apply("realm: tests\nclusters: [{name: main}]\namqp: {vhosts: [{name: /, cluster: main}]}\n")
	parkLetters(t, f)
	c := f.Client(client.WithRetry(2 * time.Minute))
	parked := durableOfQueue(t, c, "parked")
	waiting := func() uint64 {
		d, err := c.Admin().Durable(t.Context(), "amqp", parked)
		if err != nil {
			t.Fatal(err)
		}
		return d.Pending
	}
	for _, kill := range []struct{ command, leader bool }{{true, false}, {true, true}, {false, true}} {
		leader, before := f.Leader("main"), waiting()
		cmd := exec.CommandContext(t.Context(), program, "amqp", "move", "parked", "--yes", "-o", "json", "--timeout", "2m", "--connect", f.Connect())
		if kill.command { // the later rounds need letters, however late the kill comes
			cmd.Args = append(cmd.Args, "--count", strconv.Itoa(*movedLetters/3))
		}
		var out, complaints bytes.Buffer
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "XDG_CONFIG_HOME="+t.TempDir(), "PERDURE_CONTEXT="), &out, &complaints
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		left := before
		for len(ended) == 0 && before-left < uint64(*movedLetters/10) {
			harness.Pause(2 * time.Millisecond)
			left = waiting()
		}
		if kill.leader {
			leader.Kill()
		}
		if kill.command {
			_ = cmd.Process.Kill() // it may have ended
		}
		err := <-ended
		var result amqptool.Moved
		if !kill.command && (errors.Join(err, json.Unmarshal(out.Bytes(), &result)) != nil || result.Messages != before) {
			t.Errorf("the move of %d letters has ended with %v: %s%s", before, err, &out, &complaints)
		}
		t.Logf("killed %+v when %d of %d letters were left; the command's error: %v", kill, left, before, err)
		if kill.leader {
			leader.Start()
			leader.Ready()
		}
	}
	if n := waiting(); n > 0 {
		t.Errorf("%d letters are still parked", n)
	}
	checkReturnedLetters(t, c)
	f.AwaitIdentical("main")
}

func durableOfQueue(t *testing.T, c *client.Client, queue string) (name string) {
	t.Helper()
	for d, err := range c.Admin().Durables(t.Context(), "amqp", queue+"#") {
		if err != nil {
			t.Fatal(err)
		}
		name = d.Name
	}
	return name
}

// parkLetters fills the queue parked. The body of a letter is its number.
func parkLetters(t *testing.T, f *harness.Fleet) {
	var conn *rabbit.Connection
	harness.Await(t, time.Minute, "the door opens", func(context.Context) (err error) {
		conn, err = rabbit.Dial(f.Nodes[0].AMQPURL())
		return err
	})
	ch, err := conn.Channel()
	if err == nil {
		_, err = ch.QueueDeclare("parked", true, false, false, false, nil)
	}
	for i := 0; i < letterOrigins && err == nil; i++ {
		_, err = ch.QueueDeclare(originOfLetter(i), true, false, false, false, nil)
	}
	for i := 0; i < *movedLetters && err == nil; i++ {
		death := rabbit.Table{"queue": originOfLetter(i), "reason": "rejected", "count": 1, "exchange": "", "routing-keys": []any{originOfLetter(i)}}
		err = ch.Publish("", "parked", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-death": []any{death}}, Body: []byte(strconv.Itoa(i))})
	}
	if err := errors.Join(err, conn.Close()); err != nil { // a close waits until all are stored
		t.Fatal(err)
	}
}

func checkReturnedLetters(t *testing.T, c *client.Client) {
	for want := range letterOrigins {
		queue := originOfLetter(want)
		for m, err := range c.Browse(t.Context(), "amqp", client.OfDurable(durableOfQueue(t, c, queue))) {
			if err != nil || string(m.Body()) != strconv.Itoa(want) {
				t.Fatalf("queue %s has %q in place of letter %d: %v", queue, m.Body(), want, err)
			}
			want += letterOrigins
		}
		if want < *movedLetters {
			t.Errorf("queue %s lacks letter %d", queue, want)
		}
	}
}
