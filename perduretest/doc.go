// Package perduretest runs Perdure in tests: real servers, in the process of the
// test, and real clients, over loopback or a network in memory.
//
//	func TestOrders(t *testing.T) {
//		cluster := perduretest.Start(t) // or StartCluster(t, 3)
//		c := cluster.Connect(t)
//		p, err := c.Publisher(t.Context(), "default")
//		...
//	}
//
// The cluster has an endpoint default, and a durable of the same name that keeps the
// published messages. Subscribers create further durables by naming them
// ([client.Durable]). As in perdure dev, they can also open maps, and send dead letters to the store
// dead-letters. [Cluster.Delivery] makes a message for the test of a handler. [Realm] and [Cluster.Apply] apply another definition, for the
// servers s1, s2 and so on. The clients, servers and files end with the test. A test that
// failed shows the last lines of the servers' logs. Tests may run in parallel, each with
// a cluster of its own.
//
// # Virtual time
//
// With [MemoryNetwork], servers and clients run in a [testing/synctest] bubble. Its clock jumps ahead
// whenever all goroutines wait. So a test need not wait for a delay or a timeout, and a busy machine ends no timeout.
//
//	synctest.Test(t, func(t *testing.T) {
//		cluster := perduretest.Start(t, perduretest.MemoryNetwork())
//		c := cluster.Connect(t)
//		...
//		time.Sleep(time.Hour)
//	})
//
// Start and use the cluster in the same bubble. A client that you build yourself needs [Cluster.Dial].
// The option also works outside a bubble, on the real clock. docs/develop/testing.md has an example and the limits.
//
// # Kill and Restart
//
// The default cluster is async. Its files are in /dev/shm if a gigabyte is free there,
// and else in the test's temporary directory. So a killed server returns at its address
// with every message that it confirmed. With durability memory it returns empty, and copies
// what the others have; if all servers are down at once, the messages are lost.
//
// [Cluster.Kill] looks like kill -9 to clients and other servers: all connections of the
// server break at once, and it does not hand over leadership. There are two differences.
// Requests that the server had received may still reach its log, as if it had been killed
// a moment later. While the server is down, its address closes connections at once
// instead of refusing them, so that no other process gets the port.
//
// # What it does not do
//
// [Cluster.Partition] breaks connections; a real network may also keep silent. The package
// does not imitate power cuts, full disks or slow disks. A server that cannot write its
// log ends its process, which is that of the test.
package perduretest
