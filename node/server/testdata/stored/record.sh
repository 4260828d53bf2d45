#!/usr/bin/env bash
# record.sh BINARY COMMIT [PART...] lets the binary of a release write the files that stored*_test.go open:
#
#   COMMIT/          a single node with counters, usage and operators' records
#   COMMIT-region/   a node whose other region is away
#   COMMIT-roster/   one of three nodes that have crashed together
#   COMMIT-billing/  a node with a table from a URL, a changed billing day and a running request
#   COMMIT-columns/  a node with a changed column, and a gap of one customer
#   COMMIT-history/  a node with earlier pushes, a rollback, and temporary changes on top of permanent ones
#   COMMIT-known/    a node with spacings, the limits that checks have sent, and assumed costs
#   COMMIT-backup/   what stint backup has saved of that node while it ran
#   COMMIT-aside/    the directory that a node has set aside when it joined a cluster after a trial
#   COMMIT-apart/    one of two nodes that have each taken a push while the other was away
#   COMMIT-teams/    a node with the pushes of several teams, overrides of each extent, blocks and denials
#   COMMIT-upgraded/ a node with a push of one policy, after pushes of 0.11.0 that have replaced all
#   COMMIT-default/  the default data directory of a node without a secret
#
# A PART is the suffix of a directory, or "single" for the first. The default is all. "known" also writes the backup.
# It does not write COMMIT-overruled/: see stored_aside_test.go.
#
# It prints what the tests need to know. It runs until the quarter of an hour has ended, so that the
# usage has one.
set -euo pipefail
stint=$(realpath "$1") commit=$2 out=$(realpath "$(dirname "$0")")
port=7900 eu=7910 us=7920 ap=7940 provider=7930 # the test knows the provider's
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill; wait; rm -r "$work"' EXIT
cd "$work"
export STINT_DRAIN=0 STINT_PATIENCE=5 STINT_AUTHOR=ann
printf 'a secret of these tests alone' > secret

# serve DATA PORT FLAG... starts a node, and leaves its process ID in $node.
serve() {
  "$stint" serve --name n0 --first --secret-file secret --data "$1" --port "$2" "${@:3}" 2>> "$1.log" &
  node=$!
  "$stint" health --wait 60s --admin "127.0.0.1:$(($2 + 3))" > /dev/null
}
stop() { kill "$1" && wait "$1"; }
# keep DATA DIRECTORY compresses the files of a node that has stopped.
keep() {
  local file
  rm -rf "${out:?}/$2"
  while read -r file; do
    mkdir -p "$(dirname "$out/$2/$file")"
    gzip -9n < "$1/$file" > "$out/$2/$file.gz"
  done < <(find "$1" -type f -size +0 ! -name '*.lock' -printf '%P\n')
  echo "$2 was stored at $(date -u +%FT%TZ)"
}
check() { curl -fsS -o /dev/null "127.0.0.1:$port/v1/check" -d "{\"checks\":[{$1}]}"; }
spend() { check "\"key\":\"$1\",\"limits\":[\"$2\"]${3:+,$3}"; }
request() { check "\"attributes\":{\"method\":\"GET\",\"path\":\"/\",\"$1\":\"$2\"}"; }
operate() { "$stint" "$@" --admin "127.0.0.1:$((port + 3))"; }

# start_provider serves an issuer's keys, and later a table.
start_provider() {
  mkdir provider
  echo '{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"k1","x":"kYx5dlw7-h0unU7zsxOLGDGZ2ianBozKtRxniTnoHTc"}]}' > provider/keys.json
  python3 -m http.server --bind 127.0.0.1 --directory provider "$provider" &> /dev/null &
  curl -fs -o /dev/null --retry 30 --retry-connrefused "127.0.0.1:$provider/keys.json"
}

record_region() {
  printf 'the hash key of all regions' > hash-key
  "$stint" token regions region --out region.token > tokens 2> /dev/null
  "$stint" token shop check --out shop.token >> tokens 2> /dev/null
  "$stint" token ann admin --out admin.token >> tokens 2> /dev/null
  openssl req -x509 -newkey ed25519 -nodes -subj /CN=node -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem 2> /dev/null
  cat > api.yaml << END
name: api
jwt: [{ issuer: "https://id.example.com/", audience: api, jwks_url: "http://127.0.0.1:$provider/keys.json" }]
attributes: { user: { claim: sub } }
rules: { all: { key: [user], limits: 3/1d } }
END
  local flags=(--policy api.yaml --hash-key-file hash-key --token-file tokens --tls-cert cert.pem --tls-key key.pem
    --region-token-file region.token --region-ca cert.pem --regions "eu=https://127.0.0.1:$eu,us=https://127.0.0.1:$us")
  spend_at() { "$stint" check "$2" 100/1d --hits "$3" --addr "127.0.0.1:$1" --token-from shop.token --tls-ca cert.pem > /dev/null; }
  operate_eu() { "$stint" "$@" --admin "127.0.0.1:$((eu + 3))" --token-from admin.token --tls-ca cert.pem > /dev/null; }
  serve us "$us" --region us "${flags[@]}"
  local other=$node
  # A third region joins, and is retired.
  serve ap "$ap" --region ap "${flags[@]}"
  local third=$node
  serve eu "$eu" --region eu "${flags[@]}" --regions "ap=https://127.0.0.1:$ap"
  sleep 5
  stop "$third"
  stop "$node"
  serve eu "$eu" --region eu "${flags[@]}"
  operate_eu region retire ap
  operate_eu region join us
  spend_at "$us" received 7
  sleep 10
  stop "$other"
  spend_at "$eu" sent 20 # its block goes out, and is never acknowledged
  for i in {1..20}; do
    sleep 0.3
    spend_at "$eu" queued "$((i % 2 + 1))"
  done
  stop "$node"
  keep eu "$commit-region"
}

record_roster() {
  local i nodes
  serve n0 "$port" --join "127.0.0.1:$((port + 12))" # the test knows it
  nodes=("$node")
  for i in 1 2; do
    serve "n$i" "$((port + 10 * i))" --name "n$i" --first=false --join "127.0.0.1:$((port + 2))"
    nodes+=("$node")
  done
  sleep 15 # until each has a seat
  kill -KILL "${nodes[@]}"
  wait "${nodes[@]}" 2> /dev/null || true
  keep n0 "$commit-roster"
}

record_billing() {
  cat > chat.yaml << END
name: chat
tables: { customers: { url: "http://127.0.0.1:$provider/customers.csv" } }
attributes:
  api_key: { header: X-Api-Key, secret: true }
  day: { table: customers, by: api_key, column: day }
key: [api_key]
rules:
  tokens: { limits: 1000/month fixed_window, renews_on: day, cost: { default: 100, answer: { header: X-Cost } } }
END
  printf 'api_key,day\nsk-live-1,15\nsk-live-2,7\n' > provider/customers.csv
  serve billing "$port" --policy chat.yaml --leave-timeout 4s
  for _ in 1 2 3; do request api_key sk-live-1; done
  sleep 12 # until they are booked
  sed -i s/,15/,20/ provider/customers.csv
  operate table refresh customers > /dev/null
  curl -fsS "127.0.0.1:$port/v1/begin" -d '{"requests":[{"method":"GET","path":"/","headers":{"X-Api-Key":"sk-live-2"}}]}' |
    grep -o '"ticket":"[^"]*"'
  stop "$node"
  keep billing "$commit-billing"
}

record_columns() {
  cat > subscriptions.yaml << END
name: api
tables: { customers: { url: "http://127.0.0.1:$provider/subscriptions.csv" } }
attributes:
  customer: { header: X-Customer }
  subscription: { table: customers, by: customer, column: subscription }
key: [customer]
rules: { calls: { limits: 1000/month fixed_window } }
END
  printf 'customer,subscription\nacme,old\nglobex,only\n' > provider/subscriptions.csv
  serve columns "$port" --policy subscriptions.yaml
  for customer in acme acme acme globex; do request customer "$customer"; done
  sleep 12 # until they are booked
  sed -i s/,old/,new/ provider/subscriptions.csv
  operate table refresh customers > /dev/null
  for _ in 1 2; do request customer acme; done
  curl -fsS "127.0.0.1:$port/v1/undecided" \
    -d '{"outages":[{"id":"9f2c41d0","requests":9,"first_age_ms":8000,"last_age_ms":100,"policy":"api","rule":"calls","key":"customer=globex"}]}'
  sleep 12
  stop "$node"
  keep columns "$commit-columns"
}

record_history() {
  local limit user
  serve history "$port"
  printf 'api_key,plan\nsk-live-1,pro\n' > pro.csv
  for limit in 1 2 3; do
    cat > prices.yaml << END
name: shop
tables: { plans: pro.csv }
attributes:
  user: { header: X-User }
  api_key: { header: X-Api-Key, secret: true }
  plan: { table: plans, by: api_key, column: plan }
rules:
  users: { key: [user], limits: $limit/30d }
  pro: { when: { plan: pro }, key: [api_key], limits: $((limit + 5))/30d }
END
    operate policy push prices.yaml --reason "price list $limit" > /dev/null
  done
  operate policy rollback --reason "too generous" --author bob > /dev/null
  for user in acme globex; do
    operate override set "user=$user" 4/30d > /dev/null
    operate override set "user=$user" 8/30d --for 1h > /dev/null
  done
  operate block user=eve --reason fraud > /dev/null
  operate block user=eve --for 1h --reason flood > /dev/null
  stop "$node"
  keep history "$commit-history"
}

record_known() {
  local i model
  cat > models.yaml << END
name: ai
tables: { prices: models.csv }
attributes:
  customer: { header: X-Customer }
  model: { query: model }
  price: { table: prices, by: model, column: price }
key: [customer]
rules:
  tokens: { limits: 10000/30d, cost: { default: 100, answer: { header: X-Cost } } }
  images: { limits: 10000/30d, cost: { expr: "int(price.orValue(\"50\"))" } }
END
  printf 'model,price\nsmall,2\n' > models.csv
  serve known "$port"
  operate policy push models.yaml > /dev/null
  for model in small large large; do
    curl -fsS -o /dev/null "127.0.0.1:$port/v1/auth" -H 'X-Forwarded-Method: GET' -H "X-Forwarded-Uri: /?model=$model" -H 'X-Customer: acme'
  done
  spend '\u0001code\u001flogin\u001fkey=ann' 3/1d '"hits":3'
  spend rate:bob 4/2d '"hits":4'
  for i in 1 2 3; do
    spend "paced-$i" 120/30d '"hits":120'
    spend "paced-$i" 120/30d # only a counter that denies stores its spacing
  done
  operate block customer=eve --reason fraud > /dev/null
  sleep 12 # until they are booked
  mkdir backup
  operate backup backup/n0.tar > /dev/null
  stop "$node"
  keep known "$commit-known"
  keep backup "$commit-backup"
}

# push_limit LIMIT PORT pushes a policy that allows each user so many requests.
push_limit() {
  cat > limit.yaml << END
name: shop
attributes: { user: { header: X-User } }
rules: { users: { key: [user], limits: $1/30d } }
END
  port=$2 operate policy push limit.yaml --reason "limit $1" > /dev/null
}

record_aside() {
  local other=$((port + 10)) cluster=()
  serve tried "$port"
  push_limit 3 "$port"
  operate block user=eve --reason trial > /dev/null
  for _ in 1 2; do request user ann; done
  stop "$node"
  serve production "$other" --name n1
  cluster+=("$node")
  # To a single node, the other would yield only its rules, and keep its blocks and its usage.
  serve production2 "$((other + 10))" --name n2 --first=false --join "127.0.0.1:$((other + 2))"
  cluster+=("$node")
  for _ in {1..30}; do port=$other spend served 100/1d; done
  sleep 12 # until they are booked
  serve tried "$port" --first=false --join "127.0.0.1:$((other + 2))"
  stop "$node"
  for node in "${cluster[@]}"; do stop "$node"; done
  keep tried/set-aside-* "$commit-aside"
}

record_apart() {
  local other=$((port + 10)) second
  local flags=(--first=false --join "127.0.0.1:$((port + 2)),127.0.0.1:$((other + 2))" --join-wait 1s)
  serve apart0 "$port" "${flags[@]}"
  local first=$node
  serve apart1 "$other" --name n1 "${flags[@]}"
  stop "$node"
  push_limit 2 "$port"
  stop "$first"
  serve apart1 "$other" --name n1 "${flags[@]}"
  second=$node
  push_limit 4 "$other"
  serve apart0 "$port" "${flags[@]}"
  sleep 15 # until the overruled push is in the history
  stop "$second"
  stop "$node"
  keep apart0 "$commit-apart"
}

# write_policy NAME LIMIT writes a policy that allows each user so many requests.
write_policy() {
  cat > "$1.yaml" << END
name: $1
attributes: { user: { header: X-User } }
rules: { users: { key: [user], limits: $2/30d } }
END
}

# push_cms LIMIT KEY... pushes a policy that allows each user so many requests, and each listed API key five more.
push_cms() {
  { echo api_key,plan && printf '%s,pro\n' "${@:2}"; } > cms-keys.csv
  cat > cms.yaml << END
name: cms
tables: { keys: cms-keys.csv }
attributes:
  user: { header: X-User }
  api_key: { header: X-Api-Key }
  plan: { table: keys, by: api_key, column: plan }
rules:
  users: { key: [user], limits: $1/30d }
  pro: { when: { plan: pro }, key: [api_key], limits: $(($1 + 5))/30d }
  unknown: { when: { plan: { not: pro } }, key: [api_key], limits: 1/30d }
END
  operate policy push cms.yaml --author bob --reason "cms $1" > /dev/null
}

# request_to POLICY ATTRIBUTE VALUE sends a check that names a policy.
request_to() { check "\"policy\":\"$1\",\"attributes\":{\"method\":\"GET\",\"path\":\"/\",\"$2\":\"$3\"}"; }

record_teams() {
  mkdir own
  (cd own && write_policy shop 2 && write_policy legacy 1)
  serve teams "$port" --policy own/shop.yaml --policy own/legacy.yaml
  write_policy shop 3
  operate policy push shop.yaml --reason "sale" > /dev/null
  push_cms 1 sk-live-1 sk-live-2 sk-live-3
  write_policy blog 4
  operate policy push blog.yaml --author cat --reason "new blog" > /dev/null
  push_cms 2 sk-live-1 sk-live-2 sk-live-3
  push_cms 3 sk-live-1 sk-live-3 sk-live-4
  push_cms 4 sk-live-1 sk-live-3 sk-live-4
  operate policy rollback cms --author bob --reason "too generous" > /dev/null
  write_policy news 5
  operate policy push news.yaml --remove blog --author cat --reason "renamed" > /dev/null
  write_policy wiki 6
  cat > search.yaml << END
name: search
attributes: { user: { header: X-User } }
key: [user]
rules:
  all: { limits: [3/1d, 7/30d] }
  export: { match: /export, limits: 1/1d }
END
  operate policy push wiki.yaml search.yaml --author dan --reason "two at once" > /dev/null
  operate policy remove legacy --reason "retired" > /dev/null
  operate policy push --own-files shop --reason "back to git" > /dev/null

  operate override set user=same-window 9/1d --policy search > /dev/null
  operate override set user=replace-all 9/1h --policy search --replace-all > /dev/null
  operate override set user=only-limit 8/1h --policy news > /dev/null
  operate override set user=everywhere 1/30d --reason "a trial" > /dev/null
  operate override set api_key=sk-live-3 2/30d --policy cms --author bob > /dev/null
  operate block user=eve --reason fraud > /dev/null
  operate block api_key=sk-live-4 --author bob --reason leaked > /dev/null

  for _ in {1..5}; do request_to cms user ann; done
  for _ in {1..8}; do request_to news user ann; done
  request_to shop user eve
  sleep 12 # until they are booked
  stop "$node"
  keep teams "$commit-teams"
}

record_upgraded() {
  cp -r "$out/1e7d7152-history" upgraded
  gunzip upgraded/*.gz
  serve upgraded "$port"
  write_policy news 5
  operate policy push news.yaml --author cat --reason "a second team" > /dev/null
  stop "$node"
  keep upgraded "$commit-upgraded"
}

record_default() {
  local key
  mkdir project
  cat > project/api.yaml << END
name: api
attributes: { api_key: { header: X-Api-Key } }
rules: { calls: { key: [api_key], limits: 3/30d } }
END
  STATE_DIRECTORY='' XDG_STATE_HOME=$work/state "$stint" serve --name n0 --port "$port" --policy project/api.yaml 2> default.log &
  node=$!
  operate health --wait 60s > /dev/null
  operate override set api_key=sk-live-3 7/30d > /dev/null
  operate block api_key=sk-live-4 > /dev/null
  for key in 1 1 1 1 2; do request api_key "sk-live-$key"; done
  sleep 12 # until they are booked
  stop "$node"
  keep state/stint/project-*-"$port" "$commit-default"
}

record_counters() {
  local key limit
  while read -r key limit; do
    spend "$key" "$limit" "\"hits\":${limit%%/*}"
  done << END
sliding-few 3/1d
sliding-many 300/30d
sliding-most 70000/1h
fixed-few 5/360d fixed_window
fixed-many 5000/360d fixed_window
calendar 12/month fixed_window
bucket-few 2/366d token_bucket
bucket-many 4000/366d token_bucket
first-hit 3/1d first_hit_window
zoned 3/month fixed_window time_zone=Asia/Shanghai
END
  spend left 10/1d '"hits":4'
  for _ in 1 2 3; do spend locked '1/1s lockout=3d'; done
  for value in ann bob; do spend logins '2/1d distinct' "\"value\":\"$value\""; done
  spend exports '1 concurrent max=1d' '"reserve":true,"id":"april"'
  spend tokens 1000/1d '"reserve":true,"id":"chat","hits":800'
  spend refunded 10/1d '"hits":10'
  spend refunded 10/1d '"hits":-3,"id":"refund"'
  check '"key":"paused","pause_ms":3600000'
  for _ in 1 2 3; do spend attempts '2/30d lockout=1h+reset'; done
}

record_operator_data() {
  cat > shop.yaml << END
name: shop
tables: { plans: plans.csv, keys: keys.csv }
attributes:
  user: { header: X-User }
  plan: { table: plans, by: user, column: plan }
  api_key: { header: X-Api-Key, secret: true }
  day: { table: keys, by: api_key, column: day }
key: [user]
notify: [{ url: "http://127.0.0.1:$provider/hook", at: [denied] }]
rules:
  free: { when: { plan: free }, limits: 2/30d }
  pro: { when: { plan: pro }, limits: 5/30d }
  monthly: { key: [api_key], limits: 3/month fixed_window, renews_on: day }
END
  printf 'user,plan\n7,free\n8,pro\n9,pro\n10,pro\n' > plans.csv
  printf 'api_key,day\n# a comment, which a push drops\nsk-live-1,15\n' > keys.csv
  operate policy push shop.yaml > /dev/null
  sleep 2 # until the webhook's triggers are active
  for user in 7 7 7 8 8; do request user "$user"; done
  for _ in 1 2; do request api_key sk-live-1; done
  operate block user=13 --reason "guesses passwords" --author bob > /dev/null
  operate block ip=203.0.113.0/24 --author bob > /dev/null
  operate override set user=9 50/1m --rule pro --keep-others > /dev/null
  operate override set user=10 unlimited --for 30d > /dev/null
  operate override set rate:ann 7/30d --direct > /dev/null
  operate shadow start --rule free --for 1h > /dev/null
  echo "valid link:   $(operate customer link user=7 | grep -o 'link=.*')"
  echo "revoked link: $(operate customer link user=8 | grep -o 'link=.*')"
  operate customer revoke user=8 > /dev/null
}

# record_gap crashes the node while it has requests, and accepts the gap in its usage.
record_gap() {
  serve single "$port" "$@"
  for _ in {1..14}; do
    spend before-the-crash 100/1m
    sleep 0.5
  done
  kill -KILL "$node"
  wait "$node" 2> /dev/null || true
  serve single "$port" "$@"
  sleep 6 # until the gap has its final end
  operate usage accept "$(operate usage --json | grep -o -m1 'n0@[0-9-]*' | head -1)" --reason "kernel panic" > /dev/null
}

record_single() {
  record_gap --notify-private --customer-pages https://limits.example.com
  local began quarter
  began=$(date +%s)
  record_counters
  record_operator_data
  quarter=$((began / 900 * 900))
  ((quarter + 900 > $(date +%s))) || { echo "the requests fell into two quarters of an hour: run this again" >&2 && exit 1; }
  echo "the quarter began at $(date -u -d "@$quarter" +%FT%TZ); waiting for its end"
  sleep $((quarter + 900 + 30 - $(date +%s)))
  stop "$node"
  keep single "$commit"
}

parts=("${@:3}")
((${#parts[@]} > 0)) || parts=(region roster billing columns history known aside apart teams upgraded default single)
start_provider
for part in "${parts[@]}"; do "record_$part"; done
