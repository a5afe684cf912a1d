#!/bin/sh
# Hashes random data. A hash that starts with 0 is a coin.
while sleep "$PAUSE"; do
  data=$(timeout 5 wget -qO- http://rng:8080/) || continue
  hash=$(timeout 5 wget -qO- "http://hasher:8080/?$data") || continue
  {
    echo "INCR hashes"
    echo "SET worker:$(hostname) $PAUSE EX 5"
    case $hash in 0*) echo "HSET wallet $hash $data" ;; esac
  } | redis-cli -h redis > /dev/null
done
