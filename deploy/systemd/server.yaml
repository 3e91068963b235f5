# /etc/perdure/server.yaml: a realm of one server, which only this machine can reach.
# "man perdure-server" lists all keys.
#
# For several machines, do not start with this file: the server would found a realm of its own.
# "perdure tls init --servers ..." writes a file and certificates for each of them.
name: s1
data: /var/lib/perdure
core: s1=127.0.0.1:7401
listen_client: 127.0.0.1:7400
listen_peer: 127.0.0.1:7401
listen_ops: 127.0.0.1:7402
# listen_http: 127.0.0.1:7403 # the data API
log_level: info
log_format: text
