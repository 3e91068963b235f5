package amqpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/perdure/perdure/gateway/amqp"
	"github.com/perdure/perdure/gateway/amqp/amqptool"
	"github.com/perdure/perdure/gateway/amqp/rabbit"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
	"github.com/perdure/perdure/server/meter"
)

func exportDefinitions(c *call) (any, error) {
	hosts, err := c.hosts()
	if err != nil {
		return nil, err
	}
	own, err := c.clientFor(hosts...)
	if err != nil {
		return nil, err
	}
	d, err := amqptool.Export(c.ctx, own, c.host.Definition(), c.vhost.Name)
	if err != nil {
		return nil, err
	}
	parts := map[string]json.RawMessage{"parameters": []byte("[]")} // clients expect the list, also if it is empty
	if err := json.Unmarshal(appendJSON(nil, d), &parts); err != nil {
		return nil, err
	}
	file := append(identity(), member{"rabbit_version", dialect})
	if c.has("vhost") {
		delete(parts, "vhosts")
		file = append(file, member{"original_vhost_name", c.vhost.Name}, member{"metadata", c.metadataOf(hosts[0])})
	}
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		var part any = parts[name]
		if c.has("vhost") {
			part = withoutHost(parts[name])
		}
		file = append(file, member{name, part})
	}
	return file, nil
}

// withoutHost takes the virtual host from the entries of a list, so that the file fits any other one.
func withoutHost(part json.RawMessage) any {
	var entries []map[string]json.RawMessage
	if json.Unmarshal(part, &entries) != nil { // it has warnings
		return part
	}
	for _, entry := range entries {
		delete(entry, "vhost")
	}
	return entries
}

// importDefinitions begins only if it can take the whole file. Tools do not show what a successful answer says.
func importDefinitions(c *call) (any, error) {
	file, err := c.readDefinitions()
	if err != nil {
		return nil, err
	}
	hosts := make([]realm.VirtualHost, len(file.Hosts))
	work := make([][]amqp.Definition, len(file.Hosts))
	for i, h := range file.Hosts {
		hosts[i], err = amqptool.FindHost(c.host.Definition(), h.Name)
		if err != nil {
			return nil, leftOut("virtual host", h.Name, "the realm definition does not list it")
		}
		work[i], err = c.planImport(hosts[i], h)
		if err != nil {
			return nil, err
		}
	}
	for i, v := range hosts {
		if len(work[i]) == 0 {
			continue
		}
		err := amqp.Import(c.ctx, c.own, v, work[i], func() {})
		if _, waits := errors.AsType[*amqp.WaitingError](err); err != nil && !waits { // the row of a queue shows that it waits
			return nil, refusef(http.StatusGatewayTimeout, "the import has stopped in virtual host %q: %s; repeat it to finish it", v.Name, httpjson.Plain(err))
		}
	}
	return http.StatusNoContent, nil
}

func (c *call) readDefinitions() (*rabbit.Broker, error) {
	if strings.HasPrefix(strings.ToLower(c.r.Header.Get("Content-Type")), "multipart/") {
		return nil, invalidf("the request is a form; send the file itself as the body, for example with curl --data-binary @definitions.json")
	}
	data, err := c.readAll(maxDefinitions)
	if err != nil {
		return nil, err
	}
	const objectBytes, valueBytes = 256, 32
	weight := objectBytes*bytes.Count(data, []byte("{")) + valueBytes*(bytes.Count(data, []byte(","))+bytes.Count(data, []byte("[")))
	if weight > meter.MostBytes/2 {
		return nil, refusef(http.StatusRequestEntityTooLarge, "the file has too many entries for one request; use perdure amqp import")
	}
	if err := c.hold(weight); err != nil {
		return nil, err
	}
	file, err := rabbit.Read(data, c.vhost.Name)
	if err != nil {
		return nil, invalidf("%v", err)
	}
	omitted := file.LeftOut
	for _, h := range file.Hosts {
		omitted = append(omitted, h.LeftOut...)
	}
	if c.host.Definition().Security == nil { // each login of the file works
		omitted = slices.DeleteFunc(omitted, rabbit.Omission.OfLogins)
	}
	if len(omitted) > 0 {
		return nil, leftOut(omitted[0].Kind, omitted[0].Name, omitted[0].Why)
	}
	return file, nil
}

// planImport returns the definitions that a virtual host lacks.
func (c *call) planImport(v realm.VirtualHost, from *rabbit.Host) (work []amqp.Definition, _ error) {
	h, err := c.current(v.Name)
	if err != nil {
		return nil, err
	}
	own, err := c.clientFor(h)
	if err != nil {
		return nil, err
	}
	verdicts, err := amqp.PlanImport(c.ctx, own, v, from.Definitions)
	if err != nil {
		return nil, err
	}
	for i, d := range from.Definitions {
		if verdicts[i].Refusal != "" {
			return nil, leftOut(d.Kind, d.Name, verdicts[i].Refusal)
		}
		if verdicts[i].Overdue != nil {
			return nil, verdicts[i].Overdue
		}
		if verdicts[i].Creates || verdicts[i].Changes {
			work = append(work, d)
		}
	}
	return work, nil
}

func leftOut(kind, name, why string) error {
	return invalidf("nothing was imported, because of the %s %.255q: %s; perdure amqp import lists all such entries, and takes the others", kind, name, why)
}
