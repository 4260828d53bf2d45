#!/bin/sh
# The job in the billing guide of 0.6.0.
stint usage --billing last --column subscription --json --strict > usage.json || exit
jq -c '.periods[] | (.to | fromdate - 1) as $time | .entries[] | select(.columns.subscription) | {event: {
  transaction_id: .id, external_subscription_id: .columns.subscription,
  code: .rule, timestamp: $time, properties: {hits: .hits}}}' usage.json > events.json || exit
status=0
while read -r event; do
  response=$(curl -sS --max-time 30 -w ' %{http_code}' "$LAGO_URL/api/v1/events" \
    -H "Authorization: Bearer $LAGO_API_KEY" -H 'Content-Type: application/json' -d "$event")
  case $response in
    *' 2'??) ;;
    *'"transaction_id":["value_already_exist"]'*' 422') ;;     # an earlier run has sent it
    *) echo "Lago has not taken $event: $response" >&2; status=1 ;;
  esac
done < events.json
exit $status
