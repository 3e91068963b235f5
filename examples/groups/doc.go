// Command groups shows fault-tolerant groups that share work, as the engines of TIBCO BusinessConnect
// do. In a checkout:
//
//	go run ./examples/groups
//
// It starts three servers and six engines, each a process. The groups M1, M2 and M3 have an active
// engine and a standby each. Then it kills engines and the leader, and checks that each job is completed
// once, by the group that began it.
//
// engine.go is the part to copy into a program of your own. realm.yaml is its definition.
package main
