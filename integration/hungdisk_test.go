//go:build integration

package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/integration/faulty"
	"github.com/perdure/perdure/integration/harness"
	"github.com/perdure/perdure/internal/testtier"
	"github.com/perdure/perdure/message"
)

// A server whose disk hangs still leads its clusters in memory. Only that server can describe them and their links.
func TestHungDiskHidesNoOtherCluster(t *testing.T) {
	testtier.Long(t)
	t.Parallel()
	f, _ := harness.NewDisturbed(t, 3)
	f.StartAll()
	f.Apply(harness.Definition(
		harness.Cluster{Name: "disk", Servers: []string{"s1"}},
		harness.Cluster{Name: "near", Servers: []string{"s1"}, Durability: "memory", Stores: []string{"far"}},
	) + "links: [{name: up, from: near, to: far}, {name: stuck, from: disk, to: far}, {name: back, from: near, to: disk}]\n")
	ctx, c, sick := within(t, 5*time.Minute), f.Client(), f.Node("s1")
	publish := func() {
		t.Helper()
		_, err := c.Publish(ctx, "near", &message.Message{Body: []byte("order")})
		if err != nil {
			t.Fatal(err)
		}
	}
	publish()
	f.AwaitPending("disk", harness.Standard, 1)
	harness.Await(t, time.Minute, "the last write of the cluster in memory", func(context.Context) error {
		registry, err := os.ReadFile(filepath.Join(sick.Data, "memory", "registry"))
		if err == nil && !bytes.Contains(registry, []byte(`"format"`)) {
			err = errors.New("no checkpoint has raised the format of the directory")
		}
		return err
	})

	sick.HangDisk(faulty.HangWrites)
	defer sick.HangDisk(faulty.HangNothing)
	publish() // the link back writes it to the disk
	harness.Await(t, 2*time.Minute, "the link and the level of the cluster in memory", func(ctx context.Context) error {
		s, err := f.StatusAt(ctx, sick)
		if err != nil {
			return err
		}
		near, err := harness.ClusterIn(s, "near")
		err = errors.Join(err, harness.HasProblem(s, "the disk of server s1 hangs"))
		runs := slices.ContainsFunc(s.Links, func(l client.LinkStatus) bool { return l.Link == "up" && l.State == "running" && l.Forwarded == 2 })
		if !runs || near.Level == 0 {
			return errors.Join(err, fmt.Errorf("the cluster has level %d, and the links are %+v", near.Level, s.Links))
		}
		return err
	})

	r, err := http.Get("http://" + sick.Ops + "/metrics") //nolint:noctx // a scrape has a timeout of its own
	if err != nil {
		t.Fatal(err)
	}
	metrics, err := io.ReadAll(r.Body)
	err = errors.Join(err, r.Body.Close())
	if err != nil || !regexp.MustCompile(`perdure_link_forwarded\S*link="up"\S* 2\n`).Match(metrics) {
		t.Errorf("the metrics lack the link up: %v\n%s", err, metrics)
	}
}
