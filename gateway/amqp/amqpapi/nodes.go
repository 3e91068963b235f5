package amqpapi

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"slices"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/server/inproc"
)

// nodeName returns the name of a server as a node. Tools split it at the @.
func nodeName(server string) string { return "perdure@" + server }

// processes returns those of all servers, by name. A server that does not answer has nil.
func (c *call) processes() (map[string]*client.ProcessStatus, error) {
	own, err := c.client()
	if err != nil {
		return nil, err
	}
	return own.Admin().Processes(c.ctx)
}

// vitals returns those of the servers that answer, by name.
func (c *call) vitals(processes map[string]*client.ProcessStatus) (map[string]inproc.Vitals, error) {
	all := map[string]inproc.Vitals{}
	for server, p := range processes {
		if p == nil || !c.wants("node", nodeName(server)) {
			continue
		}
		ctx, cancel := context.WithTimeout(c.ctx, serverTime)
		answers, _, err := admin.New(c.own).AskGateway(ctx, inproc.VitalsGateway, server, nil)
		cancel()
		if err != nil {
			return nil, failedf("the alarms of server %s are unknown: %s; try again", server, httpjson.Plain(err))
		}
		var v inproc.Vitals
		if len(answers) > 0 && json.Unmarshal(answers[0].Answer, &v) == nil {
			all[server] = v
		}
	}
	return all, nil
}

func (c *call) ownVitals() (v inproc.Vitals, _ error) {
	text, err := c.host.Ask(c.ctx, inproc.VitalsGateway, nil)
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	return v, err
}

// nodes describes the server of the path, or else all.
func (c *call) nodes() (all []object, _ error) {
	processes, err := c.processes()
	if err != nil {
		return nil, err
	}
	vitals, err := c.vitals(processes)
	if err != nil {
		return nil, err
	}
	for _, server := range slices.Sorted(maps.Keys(processes)) {
		if !c.wants("node", nodeName(server)) {
			continue
		}
		p := processes[server]
		row := object{{"name", nodeName(server)}, {"type", "disc"}, {"running", p != nil}, {"partitions", []string{}}}
		if p != nil {
			row = append(row, member{"uptime", p.Uptime.Milliseconds()}, member{"mem_used", p.MemoryBytes}, member{"mem_limit", optional(p.MemoryLimitBytes)})
		}
		if p != nil && p.DiskBytes > 0 {
			row = append(row, member{"disk_free", p.DiskFreeBytes})
		}
		if v, known := vitals[server]; known {
			row = append(row, member{"mem_alarm", v.MemoryAlarm}, member{"disk_free_alarm", v.DiskAlarm},
				member{"fd_used", optional(v.Files)}, member{"fd_total", optional(min(v.MostFiles, math.MaxInt32))})
		}
		all = append(all, row)
	}
	return all, nil
}

func listNodes(c *call) (any, error) {
	all, err := c.nodes()
	if err != nil {
		return nil, err
	}
	return list(c, "node", all, asIs)
}

func nodeMemory(c *call) (any, error) {
	all, err := c.nodes()
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, errNotFound
	}
	used := all[0].at("mem_used")
	if used == nil {
		return nil, failedf("%s does not answer", c.names["node"])
	}
	return object{{"memory", object{{"total", object{{"rss", used}}}}}}, nil
}
