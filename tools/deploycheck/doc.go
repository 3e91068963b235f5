// Package deploycheck has the tests of deploy/, of make release and of go install. They have the
// build tag deploy, and need Linux.
//
//	make deploy-check PROGRAM=./perdure   with a program that is built already
//	make release-check PROGRAM=./perdure  installs each file of a release, and from a Git URL
//	make chart-upgrade                    from the chart of 0.5.0, with the further tag chartupgrade
//	make deploy-all                       all of it, and builds as users do
//
// The tests use no container engine, node of Kubernetes or running systemd. They read the files of deploy/
// and do what those would do: they build the image's file system from the Containerfile, and run
// the commands in it as the image's user, each in a network namespace of its own. All that happens
// inside namespaces of the test, which end with it. They have no network, so the script run first
// makes the release and a Debian root. The tests that install from Git use the last commit.
//
// The tests of the manual's container and of Kubernetes run the image of make images, under runc.
// A real API server checks the chart's objects, and the type kubelet starts the pods that they describe.
//
// A test that the machine does not allow prints NOT RUN with the reason. Under make deploy-all it
// fails.
package deploycheck
