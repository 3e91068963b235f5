package httpapi

import (
	"context"
	"encoding/hex"

	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/gateway/httpjson"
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
	parts, err := c.admin.PartsToSave(ctx, c.name("cluster"), httpjson.Value[[]string](c.Params, "stores"))
	if err != nil {
		return nil, err
	}
	files := []savedFile{}
	for _, part := range parts {
		saved, err := c.admin.SaveCluster(ctx, part.Name, admin.SaveRequest{
			Service: c.Text("service"), Stores: part.Stores, Online: c.Flag("online"),
			Progress: func(p admin.StateProgress) { c.lines.set(progress{part.Name, p.Bytes, p.Messages, p.TotalMessages}) },
		})
		if err != nil {
			return nil, after(httpjson.Doubtful(err), &savedFiles{files}, len(files) > 0)
		}
		files = append(files, savedFile{part.Name, saved.Server, saved.Service, saved.File, saved.Bytes, hex.EncodeToString(saved.SHA256), saved.Doubt})
	}
	return &savedFiles{files}, nil
}
