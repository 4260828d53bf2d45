#!/bin/sh
# The job in the billing guide of 0.7.0.
bill_estimates=false
status=0
stint usage --billing last --column subscription --json --strict > usage.json || status=$?
jq -r 'if .in_memory then error("a restart may have lost usage: start all nodes with --data") else . end
  | [.periods[].entries[]]
  | (.[] | select(.complete | not) | "held back: \(.key) under \(.rule), by the gaps \(.gaps // error("upgrade the node"))"),
    (map((.parts // [.])[] | select(.columns.subscription | not) | .hits) | add
      | select(. > 0) | "not billed: \(.) hits without a subscription")' usage.json >&2 || exit 1
jq -c --argjson estimates "$bill_estimates" '.periods[] | (.to | fromdate - 1) as $time
  | .entries[] | select(.complete) | .rule as $rule
  | (.parts // [.]) | map(select(.columns.subscription)
    | {transaction_id: .id, external_subscription_id: .columns.subscription, code: $rule, timestamp: $time,
       properties: {hits: (if $estimates then .hits else .hits - (.estimated_hits // 0) end)}})
  | select(length > 0) | {events: .}' usage.json > events.json || exit 1
while read -r batch; do
  response=$(curl -sS --max-time 30 -w ' %{http_code}' "$LAGO_URL/api/v1/events/batch" \
    -H "Authorization: Bearer $LAGO_API_KEY" -H 'Content-Type: application/json' -d "$batch")
  case $response in
    *' 2'??) ;;
    *'"transaction_id":["value_already_exist"]'*' 422') ;;     # an earlier run has sent it
    *) echo "Lago has not taken $batch: $response" >&2; status=1 ;;
  esac
done < events.json
exit $status
