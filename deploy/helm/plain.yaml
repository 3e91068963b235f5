# The values of the plain manifests in deploy/kubernetes. They must suit an existing installation.

# It has no Secret with a password.
setup: {enabled: false}
listen: {amqpAPI: false}
service: {onlyReadyPods: false}
