package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/perdure/perdure/cmd/perdure/internal/cli"
)

// These commands let a script speak the protocols that the command line does not use.

// protocolPatience bounds each wait for a server.
const protocolPatience = 2 * time.Minute

// sendCommand publishes a message, and waits for its confirmation: send http ENDPOINT BODY, or send amqp QUEUE BODY.
func sendCommand(ts *testscript.TestScript, neg bool, args []string) {
	switch {
	case !neg && len(args) == 3 && args[0] == "http":
		var answer struct{ Confirmed bool }
		postToEndpoint(ts, args[1]+"/messages", map[string]any{"messages": []any{map[string]string{"body": args[2]}}}, &answer)
		if !answer.Confirmed {
			ts.Fatalf("the server has not confirmed the message")
		}
	case !neg && len(args) == 3 && args[0] == "amqp":
		withQueue(ts, args[1], func(ctx context.Context, ch *rabbit.Channel) {
			ts.Check(ch.Confirm(false))
			confirm, err := ch.PublishWithDeferredConfirm("", args[1], false, false, rabbit.Publishing{Body: []byte(args[2])})
			ts.Check(err)
			if stored, err := confirm.WaitContext(ctx); !stored {
				ts.Fatalf("the server has not confirmed the message: %v", err)
			}
		})
	default:
		ts.Fatalf("usage: send http ENDPOINT BODY, or send amqp QUEUE BODY")
	}
}

// receiveCommand prints the next message, and acknowledges it: receive http ENDPOINT DURABLE, or receive amqp QUEUE.
func receiveCommand(ts *testscript.TestScript, neg bool, args []string) {
	switch {
	case !neg && len(args) == 3 && args[0] == "http":
		durable := args[1] + "/durables/" + args[2]
		var got struct {
			Messages []struct{ Body, Receipt string }
		}
		postToEndpoint(ts, durable+"/receive", map[string]any{"max": 1, "wait": "60s"}, &got)
		if len(got.Messages) != 1 {
			ts.Fatalf("received %v, want one message", got.Messages)
		}
		fmt.Fprintln(ts.Stdout(), got.Messages[0].Body)
		var settled struct{ Ack []string }
		postToEndpoint(ts, durable+"/settle", map[string]any{"ack": []string{got.Messages[0].Receipt}}, &settled)
		if !slices.Equal(settled.Ack, []string{"OK"}) {
			ts.Fatalf("the acknowledgement got %v", settled.Ack)
		}
	case !neg && len(args) == 2 && args[0] == "amqp":
		withQueue(ts, args[1], func(ctx context.Context, ch *rabbit.Channel) {
			deliveries, err := ch.ConsumeWithContext(ctx, args[1], "", false, false, false, false, nil)
			ts.Check(err)
			d, ok := <-deliveries
			if !ok {
				ts.Fatalf("the consumer has ended without a message")
			}
			fmt.Fprintln(ts.Stdout(), string(d.Body))
			ts.Check(d.Ack(false))
		})
	default:
		ts.Fatalf("usage: receive http ENDPOINT DURABLE, or receive amqp QUEUE")
	}
}

// runningServer returns the first server of the script's dev that runs.
func runningServer(ts *testscript.TestScript) cli.DevServer {
	state, err := cli.ReadDevState(ts.Getenv("PERDURE_DEV_DATA"))
	ts.Check(err)
	i := slices.IndexFunc(state.Servers, func(s cli.DevServer) bool { return s.State == "running" })
	if i < 0 {
		ts.Fatalf("no server runs")
	}
	return state.Servers[i]
}

// postToEndpoint sends a request of the data API that must succeed.
func postToEndpoint(ts *testscript.TestScript, path string, request, answer any) {
	body, err := json.Marshal(request)
	ts.Check(err)
	caller := http.Client{Timeout: protocolPatience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := caller.Post("http://"+runningServer(ts).HTTP+"/v1/endpoints/"+path, "application/json", bytes.NewReader(body))
	ts.Check(err)
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	ts.Check(err)
	if response.StatusCode != http.StatusOK {
		ts.Fatalf("%s: %s: %s", path, response.Status, body)
	}
	ts.Check(json.Unmarshal(body, answer))
}

// withQueue declares a durable queue on a new connection, and closes that after use.
func withQueue(ts *testscript.TestScript, queue string, use func(context.Context, *rabbit.Channel)) {
	ctx, cancel := context.WithTimeout(context.Background(), protocolPatience)
	defer cancel()
	conn, err := rabbit.Dial("amqp://guest:guest@" + runningServer(ts).AMQP)
	ts.Check(err)
	context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now()) }) // ends the calls that take no context
	ch, err := conn.Channel()
	ts.Check(err)
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	ts.Check(err)
	use(ctx, ch)
	ts.Check(conn.Close())
}
