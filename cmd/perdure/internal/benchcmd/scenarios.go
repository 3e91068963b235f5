package benchcmd

import "github.com/perdure/perdure/bench"

// benchVerb describes the command of a scenario.
type benchVerb struct {
	name     string
	aliases  []string
	flags    []string // flags that only some scenarios have
	lacks    []string // common flags that would do nothing here
	timeless bool     // the scenario measures no times of messages
	size     int      // the default of --size if it is not 128
	clients  int      // the default of --publishers and --workers if it is not 1 and 0
	servers  int      // the default of --servers if it is not 3
	counts   bool     // the load ends after --count messages, unless a duration is given
	long     string
	example  string
}

// benchVerbs are all scenarios that have a command.
var benchVerbs = []benchVerb{{
	name: "everyday", flags: []string{"workers", "queues", "clusters", "rate", "prefetch", "backlog"}, lacks: []string{"window", "batch"},
	size: bench.EverydaySize, clients: bench.EverydayClients,
	long: "Each publisher and each worker has a connection. A publisher sends one message at a time, and\n" +
		"waits for its confirmation. The workers share a durable, and handle and acknowledge each message.\n" +
		"The rate counts handled messages, and the times to receive end in the handler. Publishers wait\n" +
		"while more than --backlog messages, 5,000 unless given, are not handled.",
	example: "  perdure bench everyday --durability async,sync\n" +
		"  perdure bench everyday --publishers 256 --workers 64 --rate 2000\n" +
		"  perdure bench everyday --queues 100 --publishers 100 --workers 100\n" +
		"  perdure bench everyday --clusters 1,2\n" +
		"  perdure bench everyday --round-trip 0,1ms --runs 3",
}, {
	name: "http", flags: []string{"protocol", "atomic-batches", "workers", "prefetch", "backlog"}, lacks: []string{"window", "batch"},
	clients: bench.HTTPClients,
	long: "The load is that of everyday, in batches and in single messages. Each publisher and each worker\n" +
		"has a connection, and a worker holds at most --prefetch messages. With grpc, they connect to the\n" +
		"leader, and a worker has a stream. With http, they are dealt to all servers, and a worker\n" +
		"acknowledges the messages of each receive with the next one. With http-keys, each publish also has\n" +
		"an Idempotency-Key. share_of_grpc is the rate of a load, divided by its rate with grpc.",
	example: "  perdure bench http\n" +
		"  perdure bench http --atomic-batch 0 --prefetch 1 --runs 3\n" +
		"  perdure bench http --protocol grpc,http,http-keys --tls on",
}, {
	name: "publish", flags: []string{"count", "atomic-batch", "wait-each"}, counts: true,
	long: "Before the measurement the command publishes 5 % of --count, at least one message, to warm up. A\n" +
		"running cluster stores these messages, too. With --duration the load runs for that time, and not\n" +
		"for --count messages.",
	example: "  perdure bench publish\n" +
		"  perdure bench publish --durability async --size 128 --count 2000000 -o json\n" +
		"  perdure bench publish --wait-each --count 5000\n" +
		"  perdure bench publish --size 128,1024,16384 --publishers 4 --duration 5s --runs 3 --report publish.html\n" +
		"  perdure bench publish --connect 127.0.0.1:7400 --endpoint default",
}, {
	name: "stream", flags: []string{"wait-each", "workers", "durables", "prefetch", "backlog"},
	long: "Publishers wait while more than --backlog messages, 100,000 unless given, are not consumed and\n" +
		"acknowledged. The rate counts acknowledged messages.",
	example: "  perdure bench stream --size 128 --publishers 4\n" +
		"  perdure bench stream --workers 4 -o json",
}, {
	name: "latency", flags: []string{"rate", "workers", "durables", "prefetch"},
	long: "Open loop: the load publishes at --rate, even while servers stall. The time of a message begins\n" +
		"when it was due, so a stall counts for every message that waited.",
	example: "  perdure bench latency --rate 20000 --hgrm latency.hgrm\n" +
		"  perdure bench latency --rate 1000 --durability sync --report latency.html",
}, {
	name: "subscribe", timeless: true, aliases: []string{"drain"}, flags: []string{"workers", "durables", "prefetch", "backlog"},
	lacks: []string{"warmup", "duration"},
	long: "Publishes a backlog of --backlog messages, a million or 256 MiB unless given. Then it\n" +
		"subscribes, and measures until every acknowledgement is confirmed. With --workers, several\n" +
		"subscribers share a durable.",
	example: "  perdure bench subscribe --durables 1,4\n" +
		"  perdure bench subscribe --workers 1,4,16 --runs 3",
}, {
	name: "fanout", flags: []string{"durables", "prefetch", "backlog"},
	long:    "A closed loop, as in stream: every durable has a subscriber that acknowledges all messages.",
	example: "  perdure bench fanout --durables 1,8,64",
}, {
	name: "map", timeless: true, flags: []string{"workers", "atomic-batch"}, lacks: []string{"window", "batch"},
	long: "Fills a map with 100,000 keys. Then --workers goroutines, 64 unless given, each get one key after the\n" +
		"other, or put --atomic-batch values at once. They share the connections of --publishers clients.",
	example: "  perdure bench map\n" +
		"  perdure bench map --atomic-batch 100 --durability async",
}, {
	name: "match", flags: []string{"matchers", "by", "atomic-batch"},
	long: "Each message has a field with one of --matchers values, and each durable wants one of them. With\n" +
		"--by subject, the values are subjects, and each durable has a pattern. No subscriber is connected.",
	example: "  perdure bench match --matchers 1,10,100,1000\n" +
		"  perdure bench match --matchers 10000 --by value,subject --runs 3",
}, {
	name: "rare", timeless: true, flags: []string{"matchers", "prefetch", "backlog"}, lacks: []string{"warmup", "duration"},
	long: "Publishes a backlog of --backlog messages, a million or 256 MiB unless given. Their --matchers\n" +
		"subjects take turns, and each has a durable with a pattern. Then it connects, subscribes to one\n" +
		"durable, and measures until every acknowledgement is confirmed.",
	example: "  perdure bench rare --matchers 1,1000,10000",
}, {
	name: "clusters", flags: []string{"clusters"},
	long:    "Each cluster has publishers of its own, and a member on every server. No subscriber is connected.",
	example: "  perdure bench clusters --clusters 1,16,64",
}, {
	name: "idle", timeless: true, flags: []string{"clusters"}, lacks: []string{"size", "publishers", "window", "batch"},
	long: "Measures how much of a processor an idle server with --clusters clusters uses. New clusters\n" +
		"first get 20 ms each, at most 20 s, and then --warmup, to become idle.",
	example: "  perdure bench idle --clusters 1000",
}, {
	name: "backlog", flags: []string{"backlog"},
	long: "Publishes --backlog messages that stay pending, and then measures how fast more can be\n" +
		"published. The backlog takes more than three times its bytes on the disk.",
	example: "  perdure bench backlog --backlog 0,1000000,10000000",
}, {
	name: "backup", flags: []string{"rate", "backlog"},
	long: "Publishes --backlog messages that stay pending, a million or 256 MiB unless given. Then it\n" +
		"publishes at --rate, in turns without and with backups. If that rate is too high to be reached,\n" +
		"the result shows what backups cost at full speed.",
	example: "  perdure bench backup --size 128,1024 --duration 30s\n" +
		"  perdure bench backup --rate 10000000 --backlog 2000000",
}, {
	name: "fairness",
	long: "Publishers send messages of --size bytes as fast as they are confirmed. Another publisher sends\n" +
		"128 bytes at a time, and waits for each confirmation. The times are those of the small messages,\n" +
		"and all other figures are those of the load.",
	example: "  perdure bench fairness --publishers 1,4,16 --size 8000000",
}, {
	name: "failover", flags: []string{"clusters", "kills", "fast"}, lacks: []string{"window", "batch", "duration"},
	long: "Publishes messages one by one, and consumes them. --kills times, it kills the leading server\n" +
		"with SIGKILL and restarts it. A gap is the time from the last confirmation before a kill to the\n" +
		"first one after it. At the end the command counts messages that were lost, stored twice or\n" +
		"redelivered.",
	example: "  perdure bench failover --kills 20\n" +
		"  perdure bench failover --kills 20 --fast --durability sync",
}, {
	name: "recover", timeless: true, flags: []string{"backlog"}, lacks: []string{"warmup", "duration"},
	long: "Publishes --backlog messages, kills all servers, and measures how long they take to be ready\n" +
		"again. Then it kills a follower, publishes as many messages again, and measures how fast the\n" +
		"follower catches up. Last, it pauses a follower for as many messages, and lets it catch up while\n" +
		"the publishers continue. Each server needs disk space for three backlogs, and for up to three\n" +
		"more.",
	example: "  perdure bench recover --backlog 1000000\n" +
		"  perdure bench recover --size 16384 --backlog 131072",
}, {
	name: "rejoin", flags: []string{"rate", "backlog", "kill-leader"}, lacks: []string{"duration"},
	long: "Publishes --backlog messages that stay pending, a million or 256 MiB unless given. Then it\n" +
		"publishes at --rate and consumes. It kills a follower, removes its data, and starts it again. It\n" +
		"measures how long the follower takes until it votes again, and how many messages are confirmed\n" +
		"in each window of 5 s until then. Each server needs disk space for the backlog and the load, and\n" +
		"the follower may need it twice.",
	example: "  perdure bench rejoin\n" +
		"  perdure bench rejoin --rate 50000 --backlog 40000000",
}, {
	name: "resize", flags: []string{"rate", "backlog"}, lacks: []string{"duration"}, servers: 5,
	long: "Publishes --backlog messages that stay pending, a million or 256 MiB unless given. Then it\n" +
		"publishes at --rate and consumes. The cluster begins with a member on all --servers but two. It\n" +
		"gets members on these two as well, and loses them again. Then each member's server in turn is\n" +
		"replaced by an empty one. An error that a client does not hide ends the run. The command\n" +
		"measures how many messages are confirmed in each second.",
	example: "  perdure bench resize\n" +
		"  perdure bench resize --rate 50000 --backlog 8000000",
}, {
	name: "replicate",
	long: "Publishes messages as fast as they are confirmed, and measures how far followers are behind\n" +
		"their leader. Then it pauses a follower while it publishes more, and measures how fast the\n" +
		"follower catches up.",
	example: "  perdure bench replicate --servers 1,3,5 --durability memory,async,sync",
}}

// benchLong returns the part of the help that all scenarios share.
func benchLong(name string) string {
	text := "The command starts servers on this machine, each a process with files in --data, and removes the\n" +
		"files at the end. A flag with several values, such as --size 128,1024, makes one load of each\n" +
		"value. With --runs the command runs each load several times, in turns and on new servers, and\n" +
		"prints the medians.\n\n"
	if !bench.NeedsServers(name) {
		text += "With --connect it uses an endpoint of a running cluster, and cannot measure what its servers\n" +
			"use. It ignores PERDURE_CONNECT, which other commands read.\n\n"
	}
	return text + "The window of a publisher holds the batches that are sent and not yet confirmed."
}
