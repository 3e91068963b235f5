// Package monitoring tests the metrics of real servers, and the alerts and dashboards in deploy.
//
// The tests that need Prometheus have the build tag prometheus. The section monitoring of
// .ci/run installs it and runs them:
//
//	go test -tags integration,prometheus ./integration/monitoring -programs DIRECTORY
package monitoring
