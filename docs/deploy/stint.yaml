# /etc/stint/stint.yaml: node settings, identical on every host. Keys are `stint serve` flags.
bind: 0.0.0.0
join: [192.0.2.1, 192.0.2.2, 192.0.2.3]  # list all hosts, including this one
policy: /etc/stint/policy.yaml
# Require a token from callers and operators. See `stint token --help`.
token-file: /etc/stint/tokens

# For `stint proxy`, set these two, and put COMMAND=proxy into /etc/stint/environment.
# backend: http://127.0.0.1:3000
# listen: ":8080"
