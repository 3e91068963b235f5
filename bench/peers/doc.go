// Command peers compares perdure with other systems: the same loads, in turns, on the
// same machine, with the closest available durability.
//
// Each system is three server processes on loopback: perdure's servers run the perdure
// program. Those of NATS JetStream and etcd run this program, which contains their
// server code. The peers are dependencies of this module only, and not of perdure.
// RabbitMQ is a peer where it is installed.
//
// On both sides, short trials choose the fastest of several ways to publish and of
// several windows. README.md describes the comparisons.
//
// It guarantees that no server outlives it. It does not judge the ratios.
package main
