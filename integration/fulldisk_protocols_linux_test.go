//go:build integration && disks

package integration

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/harness"
)

var fileSystems = flag.String("filesystems", "tmpfs", "those that TestFullDiskDrainsThroughEachProtocol fills, such as ext4,xfs,btrfs")

// onFileSystem gives each server a small file system of a type. All but tmpfs need their mkfs, and loop devices.
func onFileSystem(t *testing.T, kind string, nodes ...*harness.Node) {
	t.Helper()
	if kind == "tmpfs" {
		onSmallDisks(t, nodes...)
		return
	}
	for _, n := range nodes {
		const script = `mkdir -p "$2" && truncate -s 600m "$1" && mkfs.$0 -q "$1" && mount -o loop "$1" "$2" && rm -rf "$2/lost+found"`
		out, err := exec.Command("sh", "-c", script, kind, filepath.Join(t.TempDir(), "image"), n.Data).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", kind, err, out)
		}
		t.Cleanup(func() {
			n.Kill()
			if out, err := exec.Command("umount", n.Data).CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
}

// jobQueue is a queue of numbered jobs in one protocol. Each call has a new connection.
type jobQueue struct {
	publish func(n *harness.Node, jobs []string) error
	// work acknowledges jobs until done reports true.
	work func(ctx context.Context, n *harness.Node, done func(job string) bool) error
}

var jobQueues = map[string]jobQueue{"HTTP": {publishJobsOverHTTP, workOverHTTP}, "AMQP": {publishJobsOverAMQP, workOverAMQP}}

// The disks fill while all workers are down, and another program takes the rest. All servers restart. The workers of each protocol must then
// get every confirmed message, and publishers continue.
func TestFullDiskDrainsThroughEachProtocol(t *testing.T) {
	t.Parallel()
	for kind := range strings.SplitSeq(*fileSystems, ",") {
		t.Run(kind, func(t *testing.T) {
			f := harness.New(t, 3)
			onFileSystem(t, kind, f.Nodes...)
			f.ServeHTTP()
			f.ServeAMQP()
			f.StartAll()
			f.Apply(harness.Definition(harness.Cluster{Name: "main", Stores: []string{"jobs"}}) + "amqp: {vhosts: [{name: /, cluster: main}]}\n")
			jobs := make([]string, 200)
			for i := range jobs {
				jobs[i] = strconv.Itoa(i) + strings.Repeat(" ", 16<<10)
			}
			for name, q := range jobQueues {
				harness.Await(t, time.Minute, "the jobs of "+name, func(context.Context) error { return q.publish(f.Nodes[0], jobs) })
			}
			h := harness.NewHistory(t)
			p := h.Publish(f.Client(), "main", harness.Load{Size: 8 << 10})
			f.AwaitWarning("main", "takes no messages now", true)
			for _, n := range f.Nodes {
				n.Kill()
				fillRest(t, filepath.Join(n.Data, "other"))
			}
			f.StartAll()

			for name, q := range jobQueues {
				lacking := map[string]bool{}
				for _, job := range jobs {
					lacking[job] = true
				}
				harness.Await(t, 3*time.Minute, "the worker of "+name, func(context.Context) error {
					return q.work(within(t, time.Minute), f.Nodes[1], func(job string) bool {
						delete(lacking, job)
						return len(lacking) == 0
					})
				})
			}
			full := p.Confirmed()
			h.Subscribe(f.Client(), "main")
			h.Subscribe(f.Client(), "main", client.SubscriberName(harness.Worker))
			harness.Await(t, 3*time.Minute, "publishing to go on", func(context.Context) error {
				if now := p.Confirmed(); now < full+5000 {
					return fmt.Errorf("%d messages were confirmed on full disks, %d now", full, now)
				}
				return nil
			})
			h.Finish()
			for name, q := range jobQueues {
				harness.Await(t, time.Minute, "a new job of "+name, func(context.Context) error { return q.publish(f.Nodes[2], jobs[:1]) })
			}
		})
	}
}

// fillRest writes a file until its file system is full.
func fillRest(t *testing.T, name string) {
	file, err := os.Create(name)
	for block := make([]byte, 64<<10); err == nil; {
		_, err = file.Write(block)
	}
	_ = file.Close() // the disk is full
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

func post(ctx context.Context, method, url string, request, answer any) error {
	text, _ := json.Marshal(request) // it has only strings
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(string(text)))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		return fmt.Errorf("%s: %.300s", response.Status, text)
	}
	return errors.Join(err, json.Unmarshal(text, answer))
}

func publishJobsOverHTTP(n *harness.Node, jobs []string) error {
	var messages []map[string]string
	for _, job := range jobs {
		messages = append(messages, map[string]string{"body": job})
	}
	return post(context.Background(), http.MethodPost, n.URL()+"/v1/endpoints/jobs/messages", map[string]any{"messages": messages}, new(any))
}

func workOverHTTP(ctx context.Context, n *harness.Node, done func(string) bool) error {
	durable := n.URL() + "/v1/endpoints/jobs/durables/work"
	for {
		var got struct {
			Messages []struct{ Body, Receipt string }
		}
		err := post(ctx, http.MethodPost, durable+"/receive?max=20&wait=1s&lease=5s", struct{}{}, &got)
		if err != nil {
			return err
		}
		for _, m := range got.Messages {
			all := done(m.Body)
			err = post(ctx, http.MethodPost, durable+"/settle", map[string][]string{"ack": {m.Receipt}}, new(any))
			if err != nil || all {
				return err
			}
		}
	}
}

// withJobs calls do with a channel that has declared the queue jobs. The connection ends with ctx.
func withJobs(ctx context.Context, n *harness.Node, do func(*rabbit.Channel) error) error {
	conn, err := rabbit.Dial(n.AMQPURL())
	if err != nil {
		return err
	}
	end := func() { _ = conn.CloseDeadline(time.Now().Add(5 * time.Second)) } // the server may have ended it
	defer end()
	defer context.AfterFunc(ctx, end)()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	_, err = ch.QueueDeclare("jobs", true, false, false, false, nil)
	if err != nil {
		return err
	}
	return do(ch)
}

func publishJobsOverAMQP(n *harness.Node, jobs []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return withJobs(ctx, n, func(ch *rabbit.Channel) error {
		err := ch.Tx()
		for _, job := range jobs {
			err = errors.Join(err, ch.Publish("", "jobs", false, false, rabbit.Publishing{Body: []byte(job)}))
		}
		return errors.Join(err, ch.TxCommit())
	})
}

func workOverAMQP(ctx context.Context, n *harness.Node, done func(string) bool) error {
	return withJobs(ctx, n, func(ch *rabbit.Channel) error {
		jobs, err := ch.Consume("jobs", "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		for job := range jobs {
			all := done(string(job.Body))
			err = job.Ack(false)
			if err != nil || all {
				return err
			}
		}
		return rabbit.ErrClosed
	})
}
