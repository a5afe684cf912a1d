#!/bin/sh
# Responds with 16 random bytes in hexadecimal.
printf 'Content-Type: text/plain\r\n\r\n'
head -c 16 /dev/urandom | xxd -p
