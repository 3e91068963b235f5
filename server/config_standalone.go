package server

import (
	"cmp"
	"strings"
)

// The image has the setting standalone. It acts only without a name and core servers, which every earlier configuration has.
// Such a server listens on all addresses without TLS. So it starts only if its realm has or gets security, or with setup_open.

// containerLine is the command of docs/operate/container.md.
const containerLine = `docker run -d --name perdure -v perdure:/var/lib/perdure \
  -e PERDURE_SETUP_USER=admin -e PERDURE_SETUP_PASSWORD="$PASSWORD" -e PERDURE_PLAIN_LOGINS=0.0.0.0/0 \
  -p 127.0.0.1:7400:7400 -p 127.0.0.1:7402:7402 -p 127.0.0.1:7403:7403 \
  -p 127.0.0.1:5672:5672 -p 127.0.0.1:15672:15672 perdure`

// noFirstUser is the error of a new standalone server without settings.
type noFirstUser struct{}

func (noFirstUser) Error() string {
	return "a new server needs a first user; with only PERDURE_SETUP_OPEN=true, everyone who can connect may do everything; " +
		"one of several servers needs PERDURE_NAME and PERDURE_CORE"
}

// Example returns lines for the command to print as they are.
func (noFirstUser) Example() string {
	return "Set PASSWORD to at least 8 characters, and run:\n\n" + containerLine + "\n"
}

// nowhere is the address that the server tells clients. It cannot know its published port, and any real address may belong to another realm
// or user on the client's machine. No one can listen on port 0, so a client stays with the address that it was given.
const nowhere = "127.0.0.1:0"

// standAlone completes the configuration of a realm's only server. It uses no address of the machine, so the data can move to another one.
func (l *layers) standAlone(c *Config) {
	c.alone, c.ListenPeer = true, defaults.ListenPeer // see ownPeers
	c.Name, c.Core = "s1", "s1="+c.ListenPeer
	c.ListenClient = l.everywhere("listen_client", c.ListenClient)
	c.ListenOps = l.everywhere("listen_ops", c.ListenOps)
	c.ListenHTTP = cmp.Or(c.ListenHTTP, "0.0.0.0:7403")
	c.ListenAMQP = cmp.Or(c.ListenAMQP, "0.0.0.0:5672")
	c.ListenAMQPAPI = cmp.Or(c.ListenAMQPAPI, "0.0.0.0:15672")
	c.AdvertiseClient = cmp.Or(c.AdvertiseClient, nowhere)
	c.Insecure = c.Insecure || c.TLSCert == ""
	if l.sources["open_admin_api"] == "" {
		c.OpenAdminAPI = c.SetupOpen // to a container, its host is another machine
	}
	l.checkStandalone(c)
}

// everywhere turns the default address of a listener into all addresses, unless a setting has given it.
func (l *layers) everywhere(key, address string) string {
	if l.sources[key] == "" {
		return strings.Replace(address, "127.0.0.1", "0.0.0.0", 1)
	}
	return address
}

func (l *layers) checkStandalone(c *Config) {
	switch v := c.storedView(); {
	case v != nil && len(v.Servers) > 1:
		l.bad("%s belongs to a realm with several servers; set PERDURE_NAME and PERDURE_CORE", c.Data)
	case c.SetupOpen:
	case isOpen(v):
		l.bad("the realm in %s has no security, and a first user applies only to a new realm; set only PERDURE_SETUP_OPEN=true, or use an empty volume", c.Data)
	case !c.setsUp() && !v.IsSetUp():
		l.errs = append(l.errs, noFirstUser{})
	case c.PlainLogins == "" && c.TLSCert == "":
		l.bad("no program outside the container could log in; set PERDURE_PLAIN_LOGINS to the networks that may send passwords without TLS, " +
			"such as 0.0.0.0/0 if the ports are published on 127.0.0.1, or set PERDURE_TLS_CERT and PERDURE_TLS_KEY")
	}
}
