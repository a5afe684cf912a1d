#!/bin/sh
# Shows the totals, and the workers that computed a hash in the last five seconds.
redis() { redis-cli -h redis "$@"; }
workers=$(redis KEYS 'worker:*' | sort)
printf 'Content-Type: text/html\r\n\r\n'
cat <<HTML
<!doctype html>
<meta http-equiv="refresh" content="1">
<title>DockerCoins</title>
<h1>DockerCoins</h1>
<pre>
Hashes: $(redis GET hashes)
Coins: $(redis HLEN wallet)
Workers: $(echo "$workers" | wc -w)

$(for key in $workers; do echo "${key#worker:} pauses for $(redis GET "$key") s"; done)
</pre>
HTML
