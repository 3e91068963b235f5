package health_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/client/health"
	"github.com/perdure/perdure/perduretest"
)

// A program waits until a cluster is healthy. Then it asks whether anything in the realm needs attention.
func Example() {
	t := &perduretest.Example{}
	defer t.End()
	c := perduretest.Start(t).Connect(t)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()

	report, err := health.Check(ctx, c, health.Options{Clusters: []string{"main"}, Wait: true})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("healthy:", report.Healthy)

	if _, err := admin.New(c).SuspendCluster(ctx, "main"); err != nil {
		log.Fatal(err)
	}
	e, err := health.Examine(ctx, c)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("healthy:", e.Healthy)
	// Output:
	// healthy: true
	// healthy: false
}

// Judge explains a status that the program has already.
func ExampleJudge() {
	status := &client.Status{
		Servers: []client.ServerStatus{{Name: "s1", Up: true}, {Name: "s2", Up: true}, {Name: "s3"}},
		Clusters: []client.ClusterStatus{{Name: "main", Leader: "s1", Services: []client.ServiceStatus{
			{Name: "main-1", Server: "s1", State: "leader"},
			{Name: "main-2", Server: "s2", State: "follower"},
			{Name: "main-3", Server: "s3", State: "unknown"},
		}}},
	}
	for _, cluster := range health.Judge(status).Clusters {
		fmt.Printf("%s: %v\n", cluster.Name, &cluster)
		for _, problem := range cluster.Problems {
			fmt.Println(problem)
		}
	}
	// Output:
	// main: needs attention, led by s1, 2 of 3 services vote and are up to date
	// service main-3 on server s3 does not run, or cannot be reached; start server s3
}
