#!/bin/sh
# Responds with the SHA-256 hash of the query string.
printf 'Content-Type: text/plain\r\n\r\n'
printf %s "$QUERY_STRING" | sha256sum | cut -d ' ' -f 1
