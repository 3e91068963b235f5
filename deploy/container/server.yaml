# The defaults of the image. Variables and flags override them, and a mounted file replaces them.
# A server also needs a name, the core servers, and either certificates or PERDURE_INSECURE=true.
data: /var/lib/perdure
listen_client: 0.0.0.0:7400
listen_peer: 0.0.0.0:7401
listen_ops: 127.0.0.1:7402
# listen_http: 0.0.0.0:7403 # the data API
