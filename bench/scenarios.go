package bench

// scenarios returns all scenarios by name. It is a function, because scenarios refer to
// each other.
func scenarios() map[string]scenario {
	return map[string]scenario{
		"everyday":  {about: "Publish single messages on many connections, and handle each", times: true, takes: true, run: everyday},
		"http":      {about: "Put the same load on the HTTP data API and on gRPC", times: true, takes: true, own: true, run: protocols},
		"publish":   {about: "Publish equal messages as fast as they are confirmed", run: publish},
		"stream":    {about: "Publish and consume together, closed loop", times: true, takes: true, run: stream},
		"latency":   {about: "Publish and consume at a fixed rate, open loop", times: true, takes: true, run: latency},
		"drain":     {about: "Consume and acknowledge a backlog", takes: true, run: drain},
		"subscribe": {about: "Consume and acknowledge a backlog", takes: true, run: drain},
		"fanout":    {about: "Publish to durables that all consume everything", times: true, takes: true, run: fanout},
		"match":     {about: "Publish to durables that partition the messages by a field or by subject", own: true, run: match},
		"rare":      {about: "Consume and acknowledge one of many subjects in a backlog", own: true, run: rare},
		"map":       {about: "Read or write the keys of a map", run: mapCalls},
		"clusters":  {about: "Publish to several clusters at once", run: clusters},
		"idle":      {about: "Do nothing, with several clusters", own: true, run: idle},
		"backlog":   {about: "Publish while many messages are pending", run: backlog},
		"backup":    {about: "Publish at a rate, with and without a running backup", run: backup},
		"fairness":  {about: "Publish small messages one by one beside a load of others", run: fairness},
		"failover":  {about: "Kill the leader under load", times: true, own: true, run: failover},
		"recover":   {about: "Restart all servers, and let a follower catch up, without and with load", own: true, run: recovery},
		"rejoin":    {about: "Take the disk of a follower away under load, until it votes again", takes: true, own: true, run: rejoin},
		"resize":    {about: "Add, remove and replace members of a cluster under load", takes: true, own: true, run: resize},
		"replicate": {about: "Publish, and see how far followers are behind", run: replicate},
	}
}
