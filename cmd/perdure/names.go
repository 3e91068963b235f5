package main

// names says what arguments and flags name, where their usage line or their own name does not.
// Shells complete these kinds of names; see [cli.Program.CompleteNames].
var names = map[string]string{
	"cluster load":    "CLUSTER FILE",
	"cluster restore": "CLUSTER FILE",

	"cluster force-quorum --missing": "SERVICE-LIST",
	"cluster load --from-server":     "SERVER",
	"cluster load --store":           "SAVED-STORE",
	"cluster restore --from-server":  "SERVER",
	"cluster restore --store":        "SAVED-STORE",

	"amqp move":               "QUEUE QUEUE",
	"amqp policy delete":      "POLICY",
	"amqp policy queue-type":  "TYPE",
	"amqp policy set":         "POLICY TEXT TEXT",
	"amqp publish --exchange": "TEXT",
	"amqp publish --headers":  "TEXT",
	"amqp publish --property": "TEXT",

	"bench compare": "FILE FILE",

	"amqp delayed browse": "TEXT", // both complete their exchange themselves
	"amqp delayed purge":  "TEXT",

	"context create": "TEXT",
	"context use":    "ANY-CONTEXT",

	// The argument is the store with the letters. --durable is a durable of the store in --store.
	"deadletter ls":           "LETTERS",
	"deadletter purge":        "LETTERS TEXT...",
	"deadletter redrive":      "LETTERS TEXT...",
	"deadletter redrive --to": "ENDPOINT",

	"dev kill":    "DEV-TARGET",
	"dev pause":   "DEV-TARGET",
	"dev restart": "DEV-TARGET",
	"dev resume":  "DEV-SERVER",

	"durable create": "STORE TEXT",

	"cluster recover --without": "DURABLE",
	"site lost --without":       "DURABLE",

	"endpoint create":                   "TEXT",
	"endpoint create --default-durable": "DURABLE",

	"init --backup-to":       "TEXT",
	"init --balancer":        "TEXT",
	"init --byte-limit":      "TEXT",
	"init --realm":           "TEXT",
	"init --trusted-proxies": "TEXT",
	"init --plain-logins":    "TEXT",

	"realm core":                   "SERVER-LIST",
	"realm force-quorum --missing": "SERVER-LIST",

	"server drain --to": "SERVER",
	"server replace":    "SERVER SERVER",

	"state diff":             "FILE FILE",
	"state export --durable": "SAVED-DURABLE",
	"state export --store":   "SAVED-STORE",
	"state salvage --store":  "TEXT",

	"table serve --last-values": "DURABLE",

	"tls issue": "TEXT",

	"user passwd": "PASSWORD-USER",
	"user delete": "PASSWORD-USER",
}
