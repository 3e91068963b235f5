package httpapi

import (
	"context"
	"encoding/hex"
	"slices"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/httpjson"
	"github.com/perdure/perdure/realm"
)

func suspendCluster(ctx context.Context, c *call) (*admin.Suspension, error) {
	return c.admin.SuspendCluster(ctx, c.name("cluster"))
}

func resumeCluster(ctx context.Context, c *call) (nothing, error) {
	return nothing{}, c.admin.ResumeCluster(ctx, c.name("cluster"))
}

func leadCluster(ctx context.Context, c *call) (*admin.Leadership, error) {
	return c.admin.LeadCluster(ctx, c.name("cluster"), c.Text("service"))
}

func verifyCluster(ctx context.Context, c *call) (*admin.Verification, error) {
	return c.admin.VerifyCluster(ctx, c.name("cluster"), func(v *admin.Verification) {
		read, _ := v.Bytes()
		c.lines.set(progress{Cluster: c.name("cluster"), Bytes: read})
	})
}

// savedFile is a state file on a server.
type savedFile struct {
	Cluster string `json:"cluster"`
	Server  string `json:"server"`
	Service string `json:"service"`
	File    string `json:"file"`
	Bytes   uint64 `json:"bytes"`
	SHA256  string `json:"sha256"`
	Doubt   string `json:"doubt,omitempty"` // why the file may lack confirmed messages
}

type savedFiles struct {
	Files []savedFile `json:"files"`
}

func saveCluster(ctx context.Context, c *call) (*savedFiles, error) {
	defined, err := c.definition(ctx)
	if err != nil {
		return nil, err
	}
	parts, err := partsToSave(defined.Split(), c.name("cluster"), httpjson.Value[[]string](c.Params, "stores"))
	if err != nil {
		return nil, err
	}
	files := []savedFile{}
	for _, part := range parts {
		saved, err := c.admin.SaveCluster(ctx, part.name, admin.SaveRequest{
			Service: c.Text("service"), Stores: part.stores, Online: c.Flag("online"),
			Progress: func(p admin.StateProgress) { c.lines.set(progress{part.name, p.Bytes, p.Messages, p.TotalMessages}) },
		})
		if err != nil {
			return nil, after(httpjson.Doubtful(err), &savedFiles{files}, len(files) > 0)
		}
		files = append(files, savedFile{part.name, saved.Server, saved.Service, saved.File, saved.Bytes, hex.EncodeToString(saved.SHA256), saved.Doubt})
	}
	return &savedFiles{files}, nil
}

// partToSave is a storage class of a cluster, which has a state file of its own.
type partToSave struct {
	name   string
	stores []string // empty: all
}

// partsToSave divides the chosen stores among the parts of a cluster. Without stores, it returns all parts.
func partsToSave(split *realm.Realm, cluster string, stores []string) (list []partToSave, err error) {
	parts := split.Parts(cluster)
	if len(parts) < 2 {
		return []partToSave{{cluster, stores}}, nil
	}
	missing := slices.Clone(stores)
	for _, part := range parts {
		p := partToSave{name: split.Request(part)}
		for _, s := range part.Stores {
			if slices.Contains(stores, s.Name) {
				p.stores = append(p.stores, s.Name)
				missing = slices.DeleteFunc(missing, func(name string) bool { return name == s.Name })
			}
		}
		if len(stores) == 0 || len(p.stores) > 0 {
			list = append(list, p)
		}
	}
	if len(missing) > 0 {
		return nil, httpjson.Failuref("NO_SUCH_STORE", "cluster %s has no store %.300q", cluster, missing[0])
	}
	return list, nil
}
