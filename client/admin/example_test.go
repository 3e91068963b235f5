package admin_test

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/perduretest"
)

func dev() (ctx context.Context, c *client.Client, stop func()) {
	t := &perduretest.Example{}
	return context.Background(), perduretest.Start(t).Connect(t), t.End
}

func orPanic(err error) {
	if err != nil {
		panic(err)
	}
}

// An operator saves a cluster, and later returns it to that state.
func ExampleClient_SaveCluster() {
	ctx, c, stop := dev()
	defer stop()
	operator := admin.New(c)
	stock, err := c.Map(ctx, "default", "stock")
	orPanic(err)
	_, err = stock.Put(ctx, "tin", []byte("7"))
	orPanic(err)

	var file bytes.Buffer
	_, err = operator.SuspendCluster(ctx, "main")
	orPanic(err)
	_, err = operator.SaveCluster(ctx, "main", admin.SaveRequest{Out: func() (io.Writer, error) {
		file.Reset()
		return &file, nil
	}})
	orPanic(err)
	orPanic(operator.ResumeCluster(ctx, "main"))
	orPanic(stock.Delete(ctx, "tin"))

	_, err = operator.SuspendCluster(ctx, "main")
	orPanic(err)
	_, err = operator.LoadCluster(ctx, "main", admin.LoadRequest{Replace: true, Open: func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(file.Bytes())), nil
	}})
	orPanic(err)
	orPanic(operator.ResumeCluster(ctx, "main"))
	e, err := stock.Get(ctx, "tin")
	orPanic(err)
	fmt.Printf("%s tins\n", e.Value)
	// Output: 7 tins
}
