package chaos

// changeCore gives the realm other core servers.
var changeCore = fault{name: "core", kind: operation, routine: true, notSites: true, do: func(u *turn) error {
	servers := names(shuffled(u.rng, u.fleet.Nodes)[:pick(u.rng, []int{3, 3, 5})])
	u.say("%v", servers)
	_, err := u.admin.ChangeCoreServers(u.call(), servers)
	return err
}}
