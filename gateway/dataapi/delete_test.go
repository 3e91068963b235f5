//go:build integration

package dataapi

import (
	"bytes"
	"io"
	"testing"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/internal/testnet"
)

func TestRepeatedDeletionSparesANewerDurable(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testRepeatedDeletionSparesANewerDurable)
}

func testRepeatedDeletionSparesANewerDurable(t *testing.T) {
	nodes := start(t, 3, nil)
	nodes[0].Apply(shop(3))
	v, shared := nodes[0].visit(nil), object{"kind": "shared"}
	early, once := v.With("Idempotency-Key", "early"), v.With("Idempotency-Key", "once")
	early.Ask("DELETE "+work, nil).Refused(404, "NO_SUCH_DURABLE", "work")
	v.Do("PUT "+work, shared)
	early.Ask("DELETE "+work, nil).Refused(404, "NO_SUCH_DURABLE", "first call")

	s := must(nodes[0].Connect().Subscribe(t.Context(), "orders", client.Durable("work"), client.MustExist()))
	once.Ask("DELETE "+work, nil).Refused(409, "ALREADY_SUBSCRIBED", "work")
	if err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	once.Do("DELETE "+work, nil)
	once.Do("DELETE "+work, nil)
	v.Do("PUT "+work, shared).Has("created", "true")
	for _, n := range nodes {
		n.visit(nil).With("Idempotency-Key", "once").Do("DELETE "+work, nil)
	}
	v.Do("PUT "+work, shared).Has("created", "false")

	// The key is still free for another durable, and for a publish.
	v.Do("PUT "+work+"2", shared)
	once.Do("DELETE "+work+"2", nil)
	v.Do("PUT "+work+"2", shared).Has("created", "true")
	once.Do("POST "+orders+"/messages", bodies("a")).Has("duplicate", "false")

	operator := admin.New(nodes[0].Connect())
	var state bytes.Buffer
	must(operator.SuspendCluster(t.Context(), "main"))
	must(operator.SaveCluster(t.Context(), "main", admin.SaveRequest{Out: func() (io.Writer, error) { return &state, nil }}))
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(state.Bytes())), nil }
	must(operator.LoadCluster(t.Context(), "main", admin.LoadRequest{Open: open, Replace: true}))
	if err := operator.ResumeCluster(t.Context(), "main"); err != nil {
		t.Fatal(err)
	}
	once.Ask("DELETE "+work, nil).Refused(409, "CONFLICT", "moved or loaded")
	v.With("Idempotency-Key", "new").Do("DELETE "+work, nil)
	v.Do("PUT "+work, shared).Has("created", "true")
}

func TestDeletionTakesEveryFormOfKey(t *testing.T) {
	t.Parallel()
	testnet.Bubble(t, testDeletionTakesEveryFormOfKey)
}

func testDeletionTakesEveryFormOfKey(t *testing.T) {
	_, v := single(t)
	const uuid = "3f2b8c1e9d7a4b6c8e5f0a1b2c3d4e5f"
	for _, key := range []string{uuid, "3f2b8c1e-9d7a-4b6c-8e5f-0a1b2c3d4e5f", "perdure-auto:1:a", "0123456789abcdef0123456789abcdef", "q83vEjRWeJCrze8SNFZ4+/Cr"} {
		v.Do("PUT "+work, nil).Has("created", "true")
		v.With("Idempotency-Key", key).Do("DELETE "+work+"?timeout=8000ms", nil)
	}
}
