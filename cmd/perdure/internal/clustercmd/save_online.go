package clustercmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/perdure/perdure/client"
	"github.com/perdure/perdure/client/admin"
	"github.com/perdure/perdure/cmd/perdure/internal/cli"
	"github.com/perdure/perdure/cmd/perdure/internal/statecli"
)

func clusterBackupCommand(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup {CLUSTER | --all}",
		Short: "Copy a cluster while clients continue",
		Long: "The leader, or each service that --service names, writes a file with its state at one entry of\n" +
			"the cluster's log. Clients continue, and the copy leaves them most of the processors. The\n" +
			"file goes into the state directory of the server as CLUSTER.SERVICE.state, and the previous one\n" +
			"becomes .backup. With --file the file is written on this machine instead. Use perdure cluster\n" +
			"restore to load it.\n\n" +
			"A majority confirms that the file has every confirmed message. Without a majority, name a service\n" +
			"with --service: the command saves what that service has, and ends with 3.\n\n" +
			"--all copies the clusters one after the other. perdure backup also copies the realm\n" +
			"definition, and writes all files on this machine.",
		Example: "  perdure cluster backup main\n" +
			"  perdure cluster backup --all\n" +
			"  perdure cluster backup main --file main.state\n" +
			"  perdure cluster backup main --store default --file default.state -o json",
	}
	o := saveOptions{online: true}
	o.flags(cmd, "the service that writes it; repeatable (default the leader)")
	runSave(p, cmd, &o, backUpThere)
	return cmd
}

// backUpThere asks the leader, or the services of --service, to write their state on their own
// servers while clients continue.
func backUpThere(ctx context.Context, p *cli.Program, c *client.Client, cluster string, o *saveOptions) ([]SavedFile, error) {
	services := o.services
	if len(services) == 0 {
		services = []string{""} // an empty name means the leader
	}
	meter := statecli.NewMeter(p, "saved")
	defer meter.End()
	files := []SavedFile{}
	err := inTurn(ctx, services, func(service string) error {
		saved, err := admin.New(c).SaveCluster(ctx, cluster, admin.SaveRequest{Service: service, Stores: o.stores, Online: true, Progress: meter.Of(service)})
		if err == nil {
			var file SavedFile
			file, err = newSavedFile(saved)
			files = append(files, file)
		}
		if err != nil && service != "" {
			return fmt.Errorf("service %s: %w", service, err)
		}
		return err
	})
	return files, err
}
