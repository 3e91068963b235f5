// Package disaster loses a site in a bad moment, and compares the words of the tools with a ledger.
//
// A drill brings the standby site into some state, and records the lag, the state and the plan. It then kills the
// active site, promotes the other one, and takes the way back of docs/operate/sites.md. In the end, each confirmed message must be
// in its store once, also behind a link and in a store that has moved. Then it does all that again.
//
// Package storm runs the drills in virtual time, and package chaos on processes. Those also have AMQP queues with limits and times to live.
package disaster
